//! `tidegate kek rewrap`: rewraps credentials that were encrypted for an older key-encryption key, so that the current key decrypts them.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::{Args, ValueHint};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use http::Method;
use serde_json::json;
use tidegate_admin::api::requests::{Rewrap, Rewrapped};
use tidegate_admin::api::{SealedKey, SealedKeyList, Written};
use tidegate_runtime::sealing::{Binding, Keyring, Sealed};

use crate::admin_client::{AdminClient, ControlPlane, Reason};
use crate::output::Output;

/// `tidegate kek rewrap`.
#[derive(Debug, Args)]
#[command(after_help = "\
Run this where the edges' key file is, because control nodes hold no private key. Only data keys are re-encrypted; secrets are neither
decrypted nor sent. To rotate the key of a mesh:

  1. tidegate kek new --out kek --id 2027-07 --rotate     and give edges the file
  2. tidegate kek public kek > kek.pub                    and give control nodes that
  3. tidegate kek rewrap --kek kek --reason 'yearly'
  4. once every edge has that revision (`tidegate edges`), take the old line out of both files

Examples:
  tidegate kek rewrap --kek kek --dry-run
  tidegate kek rewrap --kek kek --reason 'a laptop was lost'")]
pub(crate) struct KekRewrapArgs {
    /// The edges' key file: the current key first, and the older ones.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    kek: PathBuf,
    /// Show what would be re-encrypted.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &KekRewrapArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let keyring = Keyring::read(&args.kek)?;
    let current = keyring.current().context("the key file holds no key")?;
    let client = AdminClient::new(&args.plane)?;
    let SealedKeyList { mut revision, credentials: all } = client.get("/credentials/sealed")?.body;
    let (done, old): (Vec<_>, Vec<_>) = all.into_iter().partition(|wrapped| wrapped.kek == current.id());
    let rewrapped = old.iter().map(|wrapped| rewrap(&keyring, wrapped)).collect::<anyhow::Result<Vec<Rewrapped>>>()?;

    if !args.dry_run {
        let reason = args.reason.or(format!("tidegate kek rewrap to {}", current.id()));
        for part in rewrapped.chunks(AT_ONCE) {
            let body = Rewrap { credentials: part.to_vec(), reason: reason.clone() };
            revision = client.send_json::<Written>(Method::POST, "/credentials/rewrap", &body)?.revision;
        }
    }
    if args.plane.json {
        output.line(
            json!({ "rewrapped": old.len(), "already": done.len(), "kek": current.id(), "revision": revision, "dry_run": args.dry_run }),
        );
        return Ok(ExitCode::SUCCESS);
    }
    let verb = if args.dry_run { "would be" } else { "are" };
    output.line(format_args!(
        "{} data keys {verb} wrapped with `{}` (revision {revision}); {} were already",
        old.len(),
        current.id(),
        done.len()
    ));
    Ok(ExitCode::SUCCESS)
}

fn rewrap(keyring: &Keyring, wrapped: &SealedKey) -> anyhow::Result<Rewrapped> {
    let name = format!("{}/{}", wrapped.provider, wrapped.credential);
    let Ok(wrapped_dek) = HEXLOWER_PERMISSIVE.decode(wrapped.wrapped_dek.as_bytes()) else { bail!("the data key of `{name}` is not hex") };
    let place = Binding { cluster: &wrapped.cluster, credential: &name, version: wrapped.version };
    // Wrapping anew needs only the data key, so the rest can be empty.
    let sealed = Sealed { kek_id: wrapped.kek.clone(), wrapped_dek, nonce: Vec::new(), ciphertext: Vec::new() };
    let current = keyring.current().context("the key file holds no key")?;
    let anew = keyring.rewrap(place, &sealed, current.public()).with_context(|| format!("rewrap the data key of `{name}`"))?;
    Ok(Rewrapped {
        provider: wrapped.provider.clone(),
        credential: wrapped.credential.clone(),
        version: wrapped.version,
        from: wrapped.kek.clone(),
        wrapped_dek: HEXLOWER.encode(&anew.wrapped_dek),
        kek: anew.kek_id,
    })
}

/// Most data keys that one command (`RewrapCredentials`) takes.
const AT_ONCE: usize = 500;

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;
    use tidegate_runtime::sealing::Kek;

    use super::*;

    #[test]
    fn what_was_sealed_for_the_old_key_opens_with_the_new_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("kek");
        let old = Kek::generate("old").unwrap();
        let new = Kek::generate("new").unwrap();
        let place = Binding { cluster: "mesh-1", credential: "groq/main", version: 3 };
        let sealed = old.public().seal(place, &"sk-secret".into()).unwrap();
        std::fs::write(&path, format!("{}\n{}\n", new.to_line().expose_secret(), old.to_line().expose_secret())).unwrap();
        let wrapped = SealedKey {
            provider: "groq".to_owned(),
            credential: "main".to_owned(),
            version: 3,
            cluster: "mesh-1".to_owned(),
            kek: "old".to_owned(),
            wrapped_dek: HEXLOWER.encode(&sealed.wrapped_dek),
        };
        let anew = rewrap(&Keyring::read(&path).unwrap(), &wrapped).unwrap();
        assert_eq!((&*anew.from, &*anew.kek, anew.version), ("old", "new", 3));
        let wrapped_dek = HEXLOWER_PERMISSIVE.decode(anew.wrapped_dek.as_bytes()).unwrap();
        let moved = Sealed { kek_id: "new".to_owned(), wrapped_dek, ..sealed };
        assert_eq!(Keyring::of(new).open(place, &moved).unwrap().expose_secret(), "sk-secret");
    }
}
