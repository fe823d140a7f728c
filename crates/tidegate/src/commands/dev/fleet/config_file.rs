//! The simulated fleet as a file that `tidegate apply` takes.

use std::fmt::Write as _;

use tidegate_wire::AuthScheme;

use super::{MODELS, SIM_KEY, Simulated, upstream_name};

/// Variable in which the file expects the providers' key, and the key.
pub(in crate::commands::dev) const CREDENTIAL: (&str, &str) = ("SIMULATED_KEY", SIM_KEY);

/// Providers, models and endpoints over the running fleet, as YAML.
pub(in crate::commands::dev) fn declared(fleet: &[Simulated]) -> String {
    // Writing to a String cannot fail.
    let mut text = String::from("providers:\n");
    for Simulated { vendor, handle } in fleet {
        let info = vendor.provider(handle.addr()).info;
        let auth = match &info.auth {
            AuthScheme::Bearer => "bearer".to_owned(),
            AuthScheme::Header(name) => format!("header:{name}"),
            AuthScheme::Query(name) => format!("query:{name}"),
            AuthScheme::None => "none".to_owned(),
        };
        let _ = writeln!(
            text,
            "  {}: {{ name: {}, dialect: {}, base_url: \"{}\", auth: \"{auth}\", credentials: [\"env:{}\"] }}",
            vendor.slug,
            vendor.name,
            vendor.dialect.as_str(),
            info.base_url,
            CREDENTIAL.0
        );
    }
    text.push_str("models:\n");
    for model in &MODELS {
        let _ = writeln!(text, "  {}: {{ name: {}, output_modalities: [{}] }}", model.slug, model.name, model.gives);
    }
    text.push_str("endpoints:\n");
    for Simulated { vendor, .. } in fleet {
        for model in MODELS.iter().filter(|model| vendor.models.contains(&model.slug)) {
            let _ = writeln!(
                text,
                "  - {{ provider: {}, model: {}, upstream_model: {}, prices: {{ prompt: {}, completion: {} }}, context_length: {} }}",
                vendor.slug,
                model.slug,
                upstream_name(model.slug),
                vendor.price(model.prompt),
                vendor.price(model.completion),
                model.context
            );
        }
    }
    text
}
