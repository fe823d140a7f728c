//! The credentials and secret headers of a provider in a `PUT`, in the form in which `tidegate apply` stores them.

use std::collections::BTreeMap;

use secrecy::SecretString;
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Result};
use tidegate_proto::{Kind, Problem, header_secret};
use tidegate_spec::resource::provider::credential::is_lacking;

use crate::admin::change::SecretInput;
use crate::log::state::Id;

/// Gives each credential its name, and pairs the secrets with them.
pub(super) fn prepare(id: &Id, spec: &mut Value, mut secrets: BTreeMap<String, SecretString>) -> Result<Vec<SecretInput>> {
    let invalid = |path: &str, message: String, help: &str| {
        AdminError::invalid(vec![Problem { resource: Some(id.into()), path: path.to_owned(), message, help: vec![help.to_owned()] }])
    };
    if id.kind() != Some(Kind::Provider) {
        return if secrets.is_empty() { Ok(Vec::new()) } else { Err(AdminError::bad_request("only a provider has `secrets`")) };
    }
    let input = |name: String, secret| SecretInput { provider: id.name().to_owned(), credential: name, secret, reference: None };
    let mut inputs = Vec::new();
    for (header, value) in spec.get_mut("headers").and_then(Value::as_object_mut).into_iter().flatten() {
        if value.as_str().is_some_and(header_secret::is_reference) {
            *value = json!({ "secret": value.take() });
        }
        let name = header_secret::name(header);
        match value["secret"].as_str() {
            Some(SEALED) => inputs.push(input(name.clone(), secrets.remove(&name))),
            Some(reference) if reference.starts_with("env:") => {
                let help = format!("write `{{ secret: sealed }}`, and send the value in `secrets` as `{name}`");
                return Err(invalid("headers", format!("edges do not read `{reference}`"), &help));
            }
            _ => {}
        }
    }
    if spec["credentials"].is_null()
        && let Some(name) = secrets.keys().find(|name| header_secret::header(name).is_some())
    {
        return Err(invalid("headers", format!("no header uses the secret `{name}`"), "add it with `{ secret: sealed }`"));
    }
    if spec["credentials"].is_null() && !secrets.is_empty() {
        spec["credentials"] = secrets.keys().map(|name| json!({ "name": name, "secret": SEALED })).collect();
    }
    if is_lacking(id.name(), spec) {
        return Err(invalid(
            "credentials",
            "the provider has no credential".to_owned(),
            "send one in `secrets`, or set `credentials` to `[none]`",
        ));
    }
    for credential in spec.get_mut("credentials").and_then(Value::as_array_mut).into_iter().flatten() {
        if credential.is_string() {
            *credential = json!({ "secret": credential.take() });
        }
        let Some(reference) = credential["secret"].as_str().map(str::to_owned) else { continue };
        if reference.starts_with("env:") {
            let message = format!("edges do not read `{reference}`");
            return Err(invalid("credentials", message, "remove it, and send the value in `secrets`"));
        }
        if credential["name"].is_null() && (reference == SEALED || reference == "none") {
            credential["name"] = reference.as_str().into();
        }
        if let Some(name) = credential["name"].as_str().filter(|_| reference == SEALED) {
            inputs.push(input(name.to_owned(), secrets.remove(name)));
        }
    }
    match secrets.into_keys().next() {
        Some(name) => Err(invalid("credentials", format!("no credential uses the secret `{name}`"), "add it with `secret: sealed`")),
        None => Ok(inputs),
    }
}

const SEALED: &str = "sealed";
