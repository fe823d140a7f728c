//! The credentials of a provider in a `PUT`, in the form in which `tidegate apply` stores them.

use std::collections::BTreeMap;

use secrecy::SecretString;
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Result};
use tidegate_proto::{Kind, Problem};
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
    let mut inputs = Vec::new();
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
            inputs.push(SecretInput {
                provider: id.name().to_owned(),
                credential: name.to_owned(),
                secret: secrets.remove(name),
                reference: None,
            });
        }
    }
    match secrets.into_keys().next() {
        Some(name) => Err(invalid("credentials", format!("no credential uses the secret `{name}`"), "add it with `secret: sealed`")),
        None => Ok(inputs),
    }
}

const SEALED: &str = "sealed";
