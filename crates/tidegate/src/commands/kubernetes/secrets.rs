//! `tidegate kubernetes secrets`: creates the certificates of a release, and the key that decrypts its provider credentials.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use secrecy::ExposeSecret;
use tidegate_runtime::Clock;
use tidegate_runtime::dev_ca::{LeafOptions, MeshCa};
use tidegate_runtime::mesh::{MeshName, Role};
use tidegate_runtime::sealing::{Kek, Keyring};
use tidegate_runtime::tls::{CertificateDescription, describe};

use super::Cluster;
use super::api::{ApiServer, CALL, Content};
use crate::output::Output;

/// `tidegate kubernetes secrets`.
#[derive(Debug, Args)]
#[command(after_help = "\
Creates NAME-authority, NAME-control-identity, NAME-edge-identity, NAME-admin-identity and NAME-sealing. Certificates are valid for 90
days and are renewed when 30 remain. Running processes reload them. The CA and the key-encryption key are never replaced. No CA is
removed from a `ca.crt`, so that a rotation can take its time.

Example:
  kubectl proxy &
  tidegate kubernetes secrets --api http://127.0.0.1:8001 --namespace llm --region eu")]
pub(crate) struct SecretsArgs {
    /// Trust domain of a new CA: the name of the mesh.
    #[arg(long, value_name = "DOMAIN", default_value = "tidegate.local")]
    trust: String,
    /// Region of the release.
    #[arg(long)]
    region: String,
    /// Host names that clients use to reach edges. They are added to the edge certificate.
    #[arg(long, value_name = "HOST")]
    edge_host: Vec<String>,
    /// Also create NAME-console, with the console's session key.
    #[arg(long)]
    console: bool,
    /// Take the CA from this Secret, and never create one.
    #[arg(long, value_name = "SECRET")]
    authority: Option<String>,
    /// Do not create NAME-sealing.
    #[arg(long)]
    no_sealing: bool,
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) fn run(args: &SecretsArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let server = ApiServer::of(&args.cluster, CALL)?;
    let now = Clock::start().unix_seconds();
    // Certificates are made as files, in a folder that nobody else can read and that is deleted when the command ends.
    let folder = tempfile::tempdir().context("create a directory for certificates")?;
    let ca = ensure_ca(&server, args, folder.path(), now, output)?;
    let trusted = read(&folder.path().join("ca.crt"))?;
    for (role, hosts) in [(Role::Control, &[][..]), (Role::Edge, &args.edge_host), (Role::Admin, &[])] {
        let member = format!("{}-{role}", args.cluster.name);
        let name = MeshName::new(ca.trust(), &args.region, role, &member)?;
        let secret = format!("{member}-identity");
        let mut before = server.secret(&secret)?;
        let old = before.as_ref().map(|before| before.content.clone()).unwrap_or_default();
        // Pods mount this key, so those of a renamed region wait for their new certificate.
        before.iter_mut().for_each(|before| before.forget("region."));
        let mut content = before.as_ref().map(|before| before.content.clone()).unwrap_or_default();
        content.insert(format!("region.{}", args.region), args.region.clone());
        content.insert("ca.crt".to_owned(), union(old.get("ca.crt").map_or("", String::as_str), &trusted));
        content.insert("issuer".to_owned(), fingerprint(&trusted));
        // Before 0.5.0, `ca.crt` was a copy of the issuer's.
        let issuer = old.get("issuer").cloned().or_else(|| old.get("ca.crt").map(|bundle| fingerprint(bundle)));
        if issuer.as_ref() != content.get("issuer") || !is_good(&old, &name, hosts, folder.path(), now) {
            let options = LeafOptions { dns: hosts.to_vec(), ips: Vec::new(), life: LIFE };
            let issued = ca.issue(&folder.path().join(&member), &name, &options, now)?;
            for (key, path) in [("tls.crt", &issued.files.pair.cert), ("tls.key", &issued.files.pair.key)] {
                content.insert(key.to_owned(), read(path)?);
            }
        }
        if content == old {
            continue;
        }
        server.put(&secret, before.as_ref(), &content)?;
        output.line(format_args!("{secret}  {name}"));
    }
    if !args.no_sealing {
        sealing(&server, &format!("{}-sealing", args.cluster.name), folder.path(), output)?;
    }
    if args.console {
        session_key(&server, &format!("{}-console", args.cluster.name), output)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The authority of the mesh: that of the Secret, or a new one.
fn ensure_ca(server: &ApiServer, args: &SecretsArgs, folder: &Path, now: u64, output: &mut Output) -> anyhow::Result<MeshCa> {
    let secret = args.authority.clone().unwrap_or_else(|| format!("{}-authority", args.cluster.name));
    if let Some(kept) = server.secret(&secret)? {
        for key in ["ca.crt", "ca.key"] {
            let text = kept.content.get(key).with_context(|| format!("the Secret `{secret}` has no `{key}`"))?;
            std::fs::write(folder.join(key), text).context("write the CA")?;
        }
        let ca = MeshCa::open(folder).with_context(|| format!("use the CA in the Secret `{secret}`"))?;
        if ca.trust() != args.trust {
            bail!("the CA in the Secret `{secret}` is of {}, not of {}: give `--trust {}`", ca.trust(), args.trust, ca.trust());
        }
        return Ok(ca);
    }
    if args.authority.is_some() {
        bail!(
            "the Secret `{secret}` with the CA of the mesh does not exist: apply the output of `tidegate kubernetes invite` in this namespace"
        );
    }
    let ca = MeshCa::create(folder, &args.trust, true, now)?;
    let mut content = Content::new();
    for key in ["ca.crt", "ca.key"] {
        content.insert(key.to_owned(), read(&folder.join(key))?);
    }
    server.put(&secret, None, &content)?;
    output.line(format_args!("{secret}  authority of {}", args.trust));
    Ok(ca)
}

/// Makes the key that seals providers' credentials. Without it nobody can open what it has sealed, so an existing key is never replaced.
fn sealing(server: &ApiServer, secret: &str, folder: &Path, output: &mut Output) -> anyhow::Result<()> {
    if server.secret(secret)?.is_some() {
        return Ok(());
    }
    let path = folder.join("kek");
    std::fs::write(&path, Kek::generate("kek-1")?.to_line().expose_secret()).context("write the sealing key")?;
    let content = Content::from([("kek".to_owned(), read(&path)?), ("kek.pub".to_owned(), Keyring::read(&path)?.public().to_text())]);
    server.put(secret, None, &content)?;
    output.line(format_args!("{secret}  `kek` for edges, `kek.pub` for control nodes"));
    Ok(())
}

/// Makes the key that encrypts the console's cookies. An existing key stays, because a new one would sign everybody out.
fn session_key(server: &ApiServer, secret: &str, output: &mut Output) -> anyhow::Result<()> {
    if server.secret(secret)?.is_none() {
        server.put(secret, None, &Content::from([("session-key".to_owned(), crate::console::new_session_key()?)]))?;
        output.line(format_args!("{secret}  session key of the console"));
    }
    Ok(())
}

/// Whether the certificate of a Secret can stay. One that cannot be read is replaced.
fn is_good(secret: &Content, name: &MeshName, hosts: &[String], folder: &Path, now: u64) -> bool {
    let path = folder.join("before.crt");
    let described = secret.get("tls.crt").and_then(|chain| std::fs::write(&path, chain).ok()).and_then(|()| describe(&path).ok());
    described.is_some_and(|chain| chain.first().is_some_and(|leaf| lasts(leaf, name, hosts, now)))
}

fn certificates(pem: &str) -> impl Iterator<Item = &str> {
    pem.split_inclusive("-----END CERTIFICATE-----").filter_map(|part| Some(&part[part.find("-----BEGIN CERTIFICATE-----")?..]))
}

/// Of the first certificate, whatever its line ends.
fn fingerprint(pem: &str) -> String {
    blake3::hash(certificates(pem).next().unwrap_or_default().split_whitespace().collect::<String>().as_bytes()).to_string()
}

fn union(bundle: &str, more: &str) -> String {
    let new = certificates(more).filter(|new| certificates(bundle).all(|old| fingerprint(old) != fingerprint(new)));
    certificates(bundle).chain(new).flat_map(|certificate| [certificate, "\n"]).collect()
}

/// Whether the leaf has this name, is for these hosts, and has a third of its life left.
fn lasts(leaf: &CertificateDescription, name: &MeshName, hosts: &[String], now: u64) -> bool {
    let now = i64::try_from(now).unwrap_or(i64::MAX);
    let life = leaf.not_after - leaf.not_before;
    let has_hosts = hosts.iter().all(|host| leaf.dns.contains(host)) && leaf.dns.iter().all(|host| hosts.contains(host));
    leaf.uris == [name.to_string()] && has_hosts && leaf.not_after - now > life / 3
}

fn read(path: &Path) -> anyhow::Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}

/// Life of a certificate: long enough that somebody notices when renewals fail for weeks.
const LIFE: Duration = Duration::from_secs(90 * 24 * 3_600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_in_its_last_third_or_when_its_names_change() {
        let name = MeshName::new("mesh.example", "eu", Role::Edge, "tidegate-edge").unwrap();
        let leaf = CertificateDescription {
            subject: String::new(),
            issuer: String::new(),
            is_ca: false,
            uris: vec![name.to_string()],
            dns: vec!["llm.example.org".to_owned()],
            ips: Vec::new(),
            not_before: 0,
            not_after: 90,
            not_before_text: String::new(),
            not_after_text: String::new(),
        };
        let other = MeshName::new("mesh.example", "us", Role::Edge, "tidegate-edge").unwrap();
        let host = |host: &str| vec![host.to_owned()];
        let table = [
            ("young", lasts(&leaf, &name, &host("llm.example.org"), 10), true),
            ("a host was removed", lasts(&leaf, &name, &[], 10), false),
            ("in its last third", lasts(&leaf, &name, &host("llm.example.org"), 61), false),
            ("over", lasts(&leaf, &name, &host("llm.example.org"), 1_000), false),
            ("a new host", lasts(&leaf, &name, &host("api.example.org"), 10), false),
            ("another region", lasts(&leaf, &other, &host("llm.example.org"), 10), false),
        ];
        for (what, is, should) in table {
            assert_eq!(is, should, "{what}");
        }
    }
}
