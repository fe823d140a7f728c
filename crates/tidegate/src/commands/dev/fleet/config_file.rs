//! The simulated fleet as a file that `tidegate apply` takes.

use std::fmt::Write as _;

use serde_json::json;
use tidegate_ledger::Rate;
use tidegate_routing::ParameterSet;
use tidegate_wire::AuthScheme;

use super::{MODELS, SIM_KEY, Simulated};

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
        for model in vendor.models() {
            let endpoint = vendor.endpoint(model);
            let [prompt, completion, cache_read] =
                [endpoint.prices.prompt, endpoint.prices.completion, endpoint.prices.cache_read.unwrap_or_default()]
                    .map(Rate::usd_per_million);
            let mut entry = json!({
                "provider": vendor.slug,
                "model": model.slug,
                "upstream_model": endpoint.upstream_model,
                "prices": { "prompt": prompt, "completion": completion, "cache_read": cache_read },
                "context_length": model.context,
                "inputs": endpoint.inputs.names().collect::<Vec<_>>(),
                "quantization": endpoint.quantization.as_str(),
                "data_policy": endpoint.data,
            });
            for (unit, rate) in &endpoint.prices.units {
                entry["prices"]["units"][&**unit] = rate.usd_per_unit().into();
            }
            if endpoint.parameters != ParameterSet::all() {
                entry["parameters"] = endpoint.parameters.names().collect();
            }
            let _ = writeln!(text, "  - {entry}");
        }
    }
    text
}
