//! The built-in providers that need nothing but a provider credential.

use tidegate_catalog::{Listing, Listings};
use tidegate_config::Environment;
use tidegate_control::admin::OfferedProvider;
use tidegate_runtime::text_file::without_mark;
use tidegate_wire::{ProviderCatalog, ProviderInfo};

/// Those whose address is complete, and whose models the catalog has.
pub(in crate::commands) fn offered(environment: &Environment) -> Vec<OfferedProvider> {
    ProviderCatalog::shipped().iter().filter(|info| !info.base_url.contains('{')).filter_map(|info| offer(info, environment)).collect()
}

fn offer(info: &ProviderInfo, environment: &Environment) -> Option<OfferedProvider> {
    // OpenRouter's endpoints are derived from those of the vendors.
    let vendor = if info.slug == "openrouter" { "openai" } else { &info.slug };
    let listings: Vec<&Listing> = Listings::shipped().lines.iter().filter(|listing| listing.provider == vendor).collect();
    if listings.is_empty() {
        return None;
    }
    let value = |name: &String| environment.get(name).map(|text| without_mark(text).trim()).filter(|text| !text.is_empty());
    let variable = info.key_env.iter().find(|name| value(name).is_some()).or(info.key_env.first())?;
    Some(OfferedProvider {
        slug: info.slug.clone(),
        name: info.name.clone(),
        variable: variable.clone(),
        secret: value(variable).map(Into::into),
        example_model: example_model(vendor, &listings).map(str::to_owned),
    })
}

/// A chat model that has no retirement date: the cheapest reviewed one, or else the newest.
fn example_model<'a>(provider: &str, listings: &[&'a Listing]) -> Option<&'a str> {
    let current = || listings.iter().copied().filter(|listing| listing.output.is_none() && listing.retires.is_none());
    let reviewed = tidegate_catalog::reviewed().filter(|(of, _)| *of == provider);
    let price = |listing: &Listing| listing.prices()["completion"].as_str().and_then(|price| price.parse().ok()).unwrap_or(f64::MAX);
    let cheapest =
        reviewed.filter_map(|(_, model)| current().find(|listing| listing.model == model)).min_by(|a, b| price(a).total_cmp(&price(b)));
    cheapest.or_else(|| current().max_by_key(|listing| &listing.created)).map(|listing| listing.model.as_str())
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn the_variable_that_is_set_is_offered_and_a_blank_one_is_not() {
        let mut environment = Environment::default();
        environment.set("GOOGLE_API_KEY", " g-1\n".to_owned());
        environment.set("OPENAI_API_KEY", " ".to_owned());
        // Its address needs a resource name.
        environment.set("AZURE_API_KEY", "a-1".to_owned());
        let offers = offered(&environment);
        let set = offers.iter().filter_map(|offer| Some((&*offer.slug, &*offer.variable, offer.secret.as_ref()?.expose_secret())));
        assert_eq!(set.collect::<Vec<_>>(), [("google-ai-studio", "GOOGLE_API_KEY", "g-1")]);
        for slug in ["openai", "anthropic", "openrouter", "groq"] {
            assert!(offers.iter().any(|offer| offer.slug == slug && offer.example_model.is_some()), "{slug}");
        }
    }
}
