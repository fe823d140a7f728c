use std::cell::RefCell;
use std::path::PathBuf;

use prost::Message;
use secrecy::ExposeSecret;
use tidegate_proto::Problem;
use tidegate_proto::v1::{Resource, ResourceId};

use super::*;
use crate::MeshConfig;
use crate::replicated::{CompileOptions, EdgeOptions, Proposal, check_resources, compile_resources};

fn destination_of(spec: &Value) -> Destination {
    let found = inspect(Kind::Provider, spec.to_string().as_bytes()).destination;
    assert_eq!(found.digest.len(), 32, "{spec}");
    found
}

#[test]
fn each_setting_of_the_destination_changes_its_digest_and_no_other_does() {
    let identity = |more: &str| json!({ "identity": { "type": "aws-keys", more: "a" } });
    let mut moving = vec![
        json!({}),
        json!({ "server": {} }),
        json!({ "server": { "replicas": ["a:1"] } }),
        json!({ "dialect": "gemini" }),
        json!({ "tls": { "extra_roots": ["a"] } }),
        json!({ "tls": { "only_extra_roots": true } }),
        json!({ "tls": { "cert": "a" } }),
        json!({ "tls": { "key": "a" } }),
        json!({ "allow_plain_http": true }),
        json!({ "allow_private_addresses": true }),
        json!({ "auth": "header:a" }),
        json!({ "auth": "query:a" }),
        json!({ "service": "mcp" }),
        json!({ "service": "webhook" }),
        json!({ "headers": { "a": "b" } }),
        json!({ "headers": { "a": { "secret": "sealed" } } }),
        json!({ "headers": { "a": { "from": "client" } } }),
        json!({ "headers": { "a": { "from": "person" } } }),
        json!({ "identity": { "type": "aws-keys" } }),
        json!({ "identity": { "type": "aws-pod-identity" } }),
    ];
    let grant =
        |key, path| json!({ "pass_through": { "workspace": "a", "keys": [key], "routes": [{ "methods": ["GET"], "path": path }] } });
    moving.extend([grant("a", "/a"), grant("b", "/a"), grant("a", "/b")]);
    moving.extend(["https://a.test", "https://b.test"].map(|url| json!({ "token_exchange": { "url": url, "client_id": "a" } })));
    let texts = ["inherits", "base_url", "region", "project", "resource", "chat_path", "embeddings_path", "rerank_path", "proxy"];
    moving.extend(texts.map(|name| json!({ name: "a" })));
    moving.extend(["access_key_id", "assume_role", "external_id", "tenant_id", "client_id"].map(identity));
    moving.extend(["scope", "token_url", "audience", "federation_rule_id", "organization_id", "workspace_id"].map(identity));
    moving.extend(["identity_provider_id", "service_account_id"].map(identity));
    let digests: BTreeSet<_> = moving.iter().map(|spec| destination_of(spec).digest).collect();
    assert_eq!(digests.len(), moving.len());

    let tuned = json!({
        "name": "A", "connect_timeout": "1s", "credentials": ["none"], "quirks": { "user": false }, "allow_plain_http": false, "headers": {},
        "server": { "replicas": ["b:1", "a:1"], "slots": 4 },
    });
    assert_eq!(destination_of(&tuned), destination_of(&json!({ "server": { "replicas": ["a:1", "b:1"] } })));
}

/// Edges would disable every sealed credential of a cluster whose stored digests this binary computes differently.
#[test]
fn the_digest_of_a_destination_never_changes() {
    let spec = json!({
        "base_url": "https://a.test/v1", "auth": "header:k", "headers": { "a": "b" }, "dialect": "openai-chat", "service": "mcp",
        "server": { "replicas": ["a:1"] }, "tls": { "extra_roots": ["ca"] }, "identity": { "type": "aws-keys" },
    });
    let hashed = concat!(
        r#"[["auth","header:k"],["base_url","https://a.test/v1"],["dialect","openai-chat"],["headers",[["a","b"]]],"#,
        r#"["identity.type","aws-keys"],["server",true],["server.replicas",["a:1"]],["service","mcp"],["tls.extra_roots",["ca"]]]"#,
    );
    assert_eq!(destination_of(&spec).digest[..], blake3::derive_key("tidegate 2026 destination of a credential", hashed.as_bytes()));
}

/// Quirks are not part of the destination. That is right as long as none of them is a path, a host or a header.
#[test]
fn the_free_texts_of_quirks_are_only_names_of_fields() {
    let schema = json!(schemars::schema_for!(tidegate_wire_core::Corrections));
    let fields = schema["properties"].as_object().unwrap().iter();
    let is_text = |field: &Value| [&field["type"], &field["items"]["type"]].iter().any(|kind| kind.to_string().contains("string"));
    let texts: BTreeSet<&str> = fields.filter(|(_, field)| is_text(field)).map(|(name, _)| name.as_str()).collect();
    let known = BTreeSet::from(["accepts", "accepts_without_reasoning", "also_rejects", "message_rejects", "rejects"]);
    assert_eq!(texts, known, "if a new quirk can change where a request goes, add it to `destination`");
}

#[test]
fn every_replicated_setting_that_names_a_file_or_a_secret_is_known() {
    let mut found = BTreeSet::new();
    let mut unread = vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src/resource"))];
    while let Some(path) = unread.pop() {
        if path.is_dir() {
            unread.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let module = path.file_stem().unwrap().to_str().unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        let fields =
            text.lines().filter_map(|line| line.trim().strip_prefix("pub ")?.split_once(": ")).filter(|(name, _)| !name.contains('('));
        let naming = fields.filter(|(_, kind)| kind.contains("PathBuf") || kind.contains("SecretRef"));
        found.extend(naming.map(|(name, _)| format!("{module}.{name}")));
    }
    let known = ["credential.secret_ref", "issuer.ca", "tls.cert", "tls.extra_roots", "tls.key"];
    assert_eq!(Vec::from_iter(found), known, "report a new one in `inspect`, and read it with `Validator::secret` or `Validator::ca_file`");
}

fn resource(kind: Kind, name: &str, body: impl Into<bytes::Bytes>) -> Resource {
    Resource { id: Some(ResourceId { kind: kind.to_string(), name: name.to_owned() }), body: body.into(), revision: 1 }
}

/// The provider `p` with one endpoint.
fn mesh_of(provider: &Value) -> Vec<Resource> {
    let endpoint = json!({ "provider": "p", "model": "a/b", "context_length": 10, "prices": { "prompt": 1, "completion": 1 } });
    vec![
        resource(Kind::Provider, "p", provider.to_string()),
        resource(Kind::Model, "a/b", "{}"),
        resource(Kind::Endpoint, "a/b@p", endpoint.to_string()),
    ]
}

/// What an edge makes of them, and its warnings.
fn on_edge(resources: &[Resource], allowed_files: Option<&[PathBuf]>) -> Result<(MeshConfig, String), Vec<Problem>> {
    let warnings = RefCell::new(String::new());
    let edge = EdgeOptions {
        allowed_files,
        skips_undecryptable: false,
        allows_any_certificate: false,
        warn: &|warning| warnings.borrow_mut().push_str(&warning),
    };
    let open = |_: &str, _: &str| Ok("opened".into());
    let options = CompileOptions { revision: 1, region: Some("eu"), open: Some(&open), pepper: None, edge: Some(edge) };
    let mesh = compile_resources(resources.iter(), options, |_| Ok(()))?;
    Ok((mesh, warnings.into_inner()))
}

fn secrets(mesh: &MeshConfig) -> Vec<&str> {
    mesh.providers[0].credentials.iter().filter_map(|credential| Some(credential.secret.as_ref()?.expose_secret())).collect()
}

#[test]
fn an_edge_reads_only_allowed_files_and_loses_only_the_credential() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    std::fs::create_dir(at("llm")).unwrap();
    for (name, text) in [("llm/key", "allowed"), ("llm/lines", "a\nb"), ("llm-other", "private")] {
        std::fs::write(at(name), text).unwrap();
    }
    for (link, target) in [("llm/inside", "key"), ("llm/outside", "../llm-other"), ("llm/up", ".."), ("mount", "llm")] {
        std::os::unix::fs::symlink(target, at(link)).unwrap();
    }
    let allowed = [at("llm"), at("mount")];
    for (name, allowed, expected) in [
        ("llm/key", Some(&allowed[..]), Ok("allowed")),
        ("llm/inside", Some(&allowed), Ok("allowed")),
        ("mount/inside", Some(&allowed), Ok("allowed")),
        ("llm/outside", Some(&allowed), Err("not in `control.allowed_files`")),
        ("llm/up/llm-other", Some(&allowed), Err("not in `control.allowed_files`")),
        ("llm/key", None, Err("not in `control.allowed_files`")),
        ("llm-other", Some(&allowed), Err("not in `control.allowed_files`")),
        ("llm/../llm-other", Some(&allowed), Err("not in `control.allowed_files`")),
        ("llm/absent", Some(&allowed), Err("does not exist")),
        ("llm/lines", Some(&allowed), Err("characters that no key has")),
    ] {
        let file = format!("file:{}", at(name).display());
        for (credentials, others) in [(json!([file]), &[][..]), (json!([file, "sealed"]), &["opened"])] {
            let (mesh, warnings) =
                on_edge(&mesh_of(&json!({ "base_url": "http://localhost:1", "credentials": credentials })), allowed).unwrap();
            assert_eq!(secrets(&mesh), [expected.ok().as_slice(), others].concat(), "{name}");
            assert!(expected.err().map_or(warnings.is_empty(), |reason| warnings.contains(reason)), "{name}: {warnings}");
            assert_eq!(mesh.endpoints[0].drained, secrets(&mesh).is_empty(), "{name}");
        }
    }
}

#[test]
fn an_identity_whose_secret_is_disabled_is_not_used() {
    let spec = json!({ "inherits": "azure", "resource": "r", "identity": { "type": "azure-client-secret" }, "credentials": ["file:/a"] });
    let (mesh, warnings) = on_edge(&mesh_of(&spec), None).unwrap();
    assert!(mesh.providers[0].identity.is_none() && mesh.endpoints[0].drained && warnings.contains("disabled"), "{warnings}");
}

#[test]
fn a_control_node_reads_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("empty");
    std::fs::write(&path, "").unwrap();
    // Whoever read one of these would report it.
    let credential = format!("file:{}", path.display());
    let tls = json!({ "extra_roots": [path, "/absent"], "only_extra_roots": true });
    let resources = mesh_of(&json!({ "base_url": "https://a.test", "credentials": [credential], "tls": tls }));
    check_resources(&Proposal { resources, ..Default::default() }, |_| Ok(()), |_, _, _| Ok(())).unwrap();
}

#[test]
fn a_list_of_allowed_files_also_holds_for_cas() {
    let issuer = json!({ "issuer": "https://id.test", "audiences": ["a"], "mappings": [{}], "ca": "/ca/root.pem" });
    let issuer = [resource(Kind::Issuer, "i", issuer.to_string())];
    for allowed in [None, Some(&["/ca".into()][..])] {
        assert_eq!(on_edge(&issuer, allowed).unwrap().0.issuers[0].ca, Some("/ca/root.pem".into()));
    }
    let provider = mesh_of(&json!({ "base_url": "https://a.test", "credentials": ["none"], "tls": { "extra_roots": ["/ca/root.pem"] } }));
    for resources in [&issuer[..], &provider] {
        assert!(on_edge(resources, Some(&[])).unwrap_err()[0].message.contains("control.allowed_files"));
    }
}

#[test]
fn an_edge_sends_a_sealed_credential_only_where_it_is_bound() {
    let spec = |url: &str| json!({ "base_url": url, "credentials": [{ "name": "main", "secret": "sealed" }] });
    let here = spec("http://localhost:1");
    let there = spec("http://localhost:2");
    for (bound, is_sent) in [(vec![], true), (vec![&here], true), (vec![&there, &here], true), (vec![&there], false)] {
        let destinations = bound.into_iter().map(destination_of).collect();
        let sealed = SealedCredential { provider: "p".into(), credential: "main".into(), destinations, ..Default::default() };
        let resources = [mesh_of(&here), vec![resource(Kind::Credential, "p/main", sealed.encode_to_vec())]].concat();
        let (mesh, warnings) = on_edge(&resources, None).unwrap();
        assert_eq!((secrets(&mesh) == ["opened"], warnings.is_empty()), (is_sent, is_sent), "{warnings}");
    }
}

#[test]
fn an_edge_reads_no_variable() {
    let (mesh, warnings) = on_edge(&mesh_of(&json!({ "base_url": "http://localhost:1", "credentials": ["env:PATH"] })), None).unwrap();
    assert_eq!(secrets(&mesh), ["not-set"]);
    assert!(warnings.contains("do not read `env:PATH`"), "{warnings}");
}

#[test]
fn the_secret_of_a_header_is_guarded_like_a_credential() {
    let with =
        |secret: &str| json!({ "base_url": "http://localhost:1", "credentials": ["none"], "headers": { "X-Key": { "secret": secret } } });
    let inspected = |secret| inspect(Kind::Provider, with(secret).to_string().as_bytes());
    assert_eq!(inspected("sealed").sealed, ["header:x-key".to_owned()].into());
    assert_eq!(inspected("file:/run/key").host_secrets, ["the secret at `file:/run/key`".to_owned()].into());

    let (mesh, _) = on_edge(&mesh_of(&with("sealed")), None).unwrap();
    assert_eq!(mesh.providers[0].resolved_headers.secret[0].1.expose_secret(), "opened");
    assert!(!mesh.endpoints[0].drained);

    let elsewhere = SealedCredential {
        provider: "p".to_owned(),
        credential: "header:x-key".to_owned(),
        destinations: vec![destination_of(&json!({ "base_url": "http://localhost:2" }))],
        ..SealedCredential::default()
    };
    let mut moved = mesh_of(&with("sealed"));
    moved.push(resource(Kind::Credential, "p/header:x-key", elsewhere.encode_to_vec()));
    for (resources, reason) in [(moved, "another destination"), (mesh_of(&with("file:/run/key")), "allowed_files")] {
        let (mesh, warnings) = on_edge(&resources, None).unwrap();
        assert!(warnings.contains(reason), "{warnings}");
        assert!(mesh.providers[0].resolved_headers.secret.is_empty());
        assert!(mesh.endpoints[0].drained, "the provider would reject every request");
    }
}

#[test]
fn an_edge_presents_only_an_allowed_certificate_and_loses_only_its_provider() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("client.pem");
    let pair = rcgen::generate_simple_self_signed(["gateway.test".to_owned()]).unwrap();
    std::fs::write(&file, pair.cert.pem() + &pair.signing_key.serialize_pem()).unwrap();
    let allowed = [directory.path().to_owned()];
    for (file, allowed, problem) in [
        (file.clone(), Some(&allowed[..]), None),
        (file.clone(), None, Some("not in `control.allowed_files`")),
        (file.with_file_name("absent.pem"), Some(&allowed), Some("absent.pem")),
    ] {
        let provider = json!({ "base_url": "https://a.test", "credentials": ["none"], "tls": { "cert": file, "key": file } });
        assert_eq!(inspect(Kind::Provider, provider.to_string().as_bytes()).host_secrets.len(), 1, "it needs `secret-admin`");
        let (mesh, warnings) = on_edge(&mesh_of(&provider), allowed).unwrap();
        assert!(problem.map_or(warnings.is_empty(), |problem| warnings.contains(problem)), "{warnings}");
        assert_eq!(mesh.providers[0].tls.certificate().is_some(), problem.is_none());
        assert_eq!(mesh.endpoints[0].drained, problem.is_some());
    }
}
