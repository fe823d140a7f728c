//! Checks request fields that would make a provider store or move data against the effective policy. Routing enforces the rest of that
//! policy.

use tidegate_spec::residency::first_violated;
use tidegate_wire::RequestError;

use crate::error::EdgeError;
use crate::pipeline::phase::ModelRequest;
use crate::pipeline::stored::not_stored;

pub(super) fn check(ModelRequest { policy, call, state, filter, deferral, .. }: &mut ModelRequest<'_>) -> Result<(), EdgeError> {
    let preferences = policy.preferences();
    if deferral.is_some() && call.stream() {
        return Err(RequestError::invalid("stream", "a request in a batch cannot be streamed, even if its preset enables streaming").into());
    }
    if preferences.zdr {
        if deferral.is_some() {
            return Err(
                RequestError::invalid("provider", "a batch keeps its requests and results, so zero data retention cannot apply").into()
            );
        }
        if let Some(pending) = filter.as_mut().and_then(|filter| filter.store.as_mut()) {
            pending.forbid(ZDR)?;
        }
        // Servers with lenient parsers take `"true"` and `1` too.
        if call.setting("store").is_some_and(|store| store != "false") {
            return Err(not_stored(ZDR).into());
        }
    }
    if !preferences.data_regions.is_empty()
        && let Some(asked) = call.setting("inference_geo")
    {
        let asked: String = tidegate_json::from_str(asked).unwrap_or_default();
        if let Some(region) = first_violated(&asked, &preferences.data_regions, &state.config.defaults.jurisdictions) {
            let message =
                format!("`{asked:.64}` is not within the data region `{region}` that applies to this request. Leave `inference_geo` out");
            return Err(RequestError::invalid("inference_geo", message).into());
        }
    }
    Ok(())
}

const ZDR: &str = "zero data retention applies";
