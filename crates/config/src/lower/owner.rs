//! Organisations, workspaces, and limits.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_edge::config::{OrganisationConfig, OwnerPolicy, WorkspaceConfig};
use tidegate_ledger::{Fee, Money};
use tidegate_quota::{Dimension, Funding, Limit, Scope, StoreDown, TokenKind, Window, matches_pattern};

use super::{Lowering, Names, Place};
use crate::file::{self, Organisation, StoreDownName, Workspace};
use crate::scalar::{Decimal, Named};
use crate::suggest;

impl Lowering<'_> {
    pub(super) fn organisations(&mut self, raw: &Named<Organisation>, names: &Names, place: Place<'_>) -> Vec<OrganisationConfig> {
        let mut configs = Vec::with_capacity(raw.0.len());
        for (name, organisation) in &raw.0 {
            self.owner_name(name, "an organisation", place);
            let place = place.get(name);
            let (limits, credits) = self.organisation_limits(organisation, Some(names), place);
            let fee = Fee {
                markup_ppm: self.percent(organisation.fee.markup_percent.as_ref(), place.get("fee").get("markup_percent")),
                own_key_ppm: self.percent(organisation.fee.own_key_percent.as_ref(), place.get("fee").get("own_key_percent")),
            };
            let rules = self.rules(&organisation.rules, Some(names), place.get("rules"));
            let policy = self.owner_policy(&organisation.allowed_models, &organisation.preferences, names, place);
            configs.push(OrganisationConfig { name: name.clone(), fee, limits, credits, rules, policy });
        }
        configs
    }

    /// The limits of an organisation, that of its credits among them.
    pub(super) fn organisation_limits(
        &mut self,
        organisation: &Organisation,
        names: Option<&Names>,
        place: Place<'_>,
    ) -> (Vec<Limit>, Option<u64>) {
        let mut limits = self.owner_limits(&organisation.limits, Scope::Organisation, names, place.get("limits"));
        let credits = organisation.credits.as_ref().and_then(|credits| self.dollars(credits, place.get("credits")));
        if let Some(credits) = credits {
            if limits.iter().any(is_whole_total) {
                self.error(place.get("credits"), "credits beside a `spend_total` limit count the same", "keep one of them");
            }
            let total = Limit::new(Scope::Organisation, Dimension::Spend(Window::Total), credits);
            // Regions that share limits share the credits, too: no credit is lent twice.
            limits.push(Limit { funding: Funding::Prepaid, global: true, ..total });
        }
        (limits, credits)
    }

    pub(super) fn workspaces(
        &mut self,
        raw: &Named<Workspace>,
        organisations: &Named<Organisation>,
        names: &Names,
        place: Place<'_>,
    ) -> Vec<WorkspaceConfig> {
        let mut configs = Vec::with_capacity(raw.0.len());
        for (name, workspace) in &raw.0 {
            self.owner_name(name, "a workspace", place);
            let place = place.get(name);
            let known: Vec<&str> = organisations.0.iter().map(|(name, _)| name.as_str()).collect();
            if !known.contains(&workspace.organisation.as_str()) && !self.is_dangling("organisations", &workspace.organisation) {
                let help = match suggest::nearest(&workspace.organisation, known) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => "declare it under `organisations`".to_owned(),
                };
                self.error(place.get("organisation"), format!("no organisation `{}`", workspace.organisation), help);
            }
            let limits = self.owner_limits(&workspace.limits, Scope::Workspace, Some(names), place.get("limits"));
            let rules = self.rules(&workspace.rules, Some(names), place.get("rules"));
            let policy = self.owner_policy(&workspace.allowed_models, &workspace.preferences, names, place);
            configs.push(WorkspaceConfig { name: name.clone(), organisation: workspace.organisation.clone(), limits, rules, policy });
        }
        configs
    }

    fn owner_policy(&mut self, models: &[String], preferences: &file::Preferences, names: &Names, place: Place<'_>) -> OwnerPolicy {
        self.allowed_models(models, names, place.get("allowed_models"));
        OwnerPolicy { allowed_models: models.to_vec(), preferences: self.preferences(preferences, place.get("preferences")) }
    }

    /// A name that is unknown is an error. A pattern that matches nothing is a warning: it may be meant for models to come.
    pub(super) fn allowed_models(&mut self, entries: &[String], names: &Names, place: Place<'_>) {
        for (index, entry) in entries.iter().enumerate() {
            let classes = || names.classes.iter().map(|class| format!("auto/{class}")).filter(|_| entry.starts_with("auto/"));
            if !entry.contains('*') {
                self.known_model_or_class(entry, names, place.item(index));
            } else if !names.models.values().any(|slug| matches_pattern(entry, slug))
                && !classes().any(|class| matches_pattern(entry, &class))
                && !names.servers.iter().any(|server| server.may_discover(entry))
            {
                self.warning(place.item(index), format!("`{entry}` matches nothing yet"), "patterns match whole slugs, not aliases");
            }
        }
    }

    /// The limits of one scope. A wrong limit is reported and left out. Without `names`, models are not looked up.
    pub(super) fn owner_limits(&mut self, raw: &[file::Limit], scope: Scope, names: Option<&Names>, place: Place<'_>) -> Vec<Limit> {
        let mut limits = Vec::with_capacity(raw.len());
        for (index, limit) in raw.iter().enumerate() {
            limits.extend(self.owner_limit(limit, scope, names, place.item(index)));
        }
        limits
    }

    fn owner_limit(&mut self, raw: &file::Limit, scope: Scope, names: Option<&Names>, place: Place<'_>) -> Option<Limit> {
        let counts = [
            ("requests_per_minute", raw.requests_per_minute, Dimension::RequestsPerMinute),
            ("tokens_per_minute", raw.tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Both)),
            ("input_tokens_per_minute", raw.input_tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Input)),
            ("output_tokens_per_minute", raw.output_tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Output)),
            ("concurrent_requests", raw.concurrent_requests, Dimension::Concurrent),
            ("free_requests_per_day", raw.free_requests_per_day, Dimension::FreeRequestsPerDay),
        ];
        let money = [
            ("spend_per_day", &raw.spend_per_day, Dimension::Spend(Window::Day)),
            ("spend_per_week", &raw.spend_per_week, Dimension::Spend(Window::Week)),
            ("spend_per_month", &raw.spend_per_month, Dimension::Spend(Window::Month)),
            ("spend_total", &raw.spend_total, Dimension::Spend(Window::Total)),
        ];
        let mut given: Vec<(Dimension, Option<u64>)> = Vec::new();
        given.extend(counts.into_iter().filter_map(|(_, amount, dimension)| Some((dimension, Some(amount?)))));
        for (name, amount, dimension) in money {
            if let Some(amount) = amount {
                given.push((dimension, self.dollars(amount, place.get(name))));
            }
        }
        let [(dimension, amount)] = given[..] else {
            let message = if given.is_empty() { "a limit without an amount" } else { "a limit with more than one amount" };
            self.error(place, message, "give exactly one, such as `{requests_per_minute: 60}`; each limit is an item of its own");
            return None;
        };
        let model = raw.model.as_ref().map(|slug| match names {
            Some(names) => {
                self.known_model(slug, names, place.get("model"));
                names.models.get(slug).unwrap_or(slug).as_str().into()
            }
            None => slug.as_str().into(),
        });
        if let (Some(provider), Some(names)) = (&raw.provider, names) {
            self.known_provider(provider, names, place.get("provider"));
        }
        let model = self.group(model, &raw.models, names.map(|names| names.models.values().collect()), place.get("models"));
        let provider = raw.provider.as_deref().map(Into::into);
        let provider = self.group(provider, &raw.providers, names.map(|names| names.providers.iter().collect()), place.get("providers"));
        if let (Some(fallback), Some(names)) = (&raw.fallback, names) {
            self.known_model(fallback, names, place.get("fallback"));
        }
        let limit = Limit {
            model,
            provider,
            per_user: raw.per_user,
            of_person: false,
            fallback: raw.fallback.as_deref().map(Into::into),
            burst: raw.burst,
            shadow: raw.shadow,
            warn_at: raw.warn_at,
            global: raw.global,
            utc_offset_minutes: raw.utc_offset_minutes.unwrap_or(0),
            ..Limit::new(scope, dimension, amount?)
        };
        if raw.fallback.as_ref().is_some_and(|fallback| limit.provider.is_some() || limit.counts_model(fallback)) {
            let help = "give the limit `model` or `models` that leave the fallback out, and no provider";
            self.error(place.get("fallback"), "this fallback would never be used", help);
        }
        Some(limit)
    }

    /// What a limit counts: `one` name, or `patterns` as one text. Their order does not change the limit's counter.
    fn group(&mut self, one: Option<Arc<str>>, patterns: &[String], known: Option<Vec<&String>>, place: Place<'_>) -> Option<Arc<str>> {
        if patterns.is_empty() {
            return one;
        }
        if one.is_some() {
            self.error(place, "both one name and a list", "move the name into the list");
        }
        for (index, pattern) in patterns.iter().enumerate() {
            if pattern.contains(',') {
                self.error(place.item(index), "a pattern with a comma", "make each pattern an item of the list");
            } else if known.as_ref().is_some_and(|known| !known.iter().any(|slug| matches_pattern(pattern, slug))) {
                self.warning(place.item(index), format!("`{pattern}` matches nothing yet"), "patterns match whole slugs, not aliases");
            }
        }
        Some(patterns.iter().map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(",").into())
    }

    fn known_provider(&mut self, name: &str, names: &Names, place: Place<'_>) {
        if !names.providers.contains(name) && !self.is_dangling("providers", name) {
            let near = suggest::nearest(name, names.providers.iter().map(String::as_str));
            let help = near.map_or("declare it under `providers`".to_owned(), |near| format!("did you mean `{near}`?"));
            self.error(place, format!("no provider `{name}`"), help);
        }
    }

    /// US dollars as micro-dollars.
    fn dollars(&mut self, text: &Decimal, place: Place<'_>) -> Option<u64> {
        let micro = Money::parse_usd(&text.0).ok().filter(|amount| amount.picodollars() % 1_000_000 == 0);
        let micro = micro.and_then(|amount| u64::try_from(amount.picodollars() / 1_000_000).ok());
        if micro.is_none() {
            self.error(
                place,
                format!("`{}` is not an amount of US dollars", text.0),
                "write a number with at most six decimals, such as `12.50`",
            );
        }
        micro
    }

    /// Per cent as parts per million; 0 when absent.
    fn percent(&mut self, text: Option<&Decimal>, place: Place<'_>) -> u32 {
        let Some(text) = text else { return 0 };
        let scaled = Money::parse_usd(&text.0).ok().map(Money::picodollars).filter(|picodollars| picodollars % 100_000_000 == 0);
        let ppm = scaled.and_then(|picodollars| u32::try_from(picodollars / 100_000_000).ok()).filter(|ppm| *ppm <= MOST_PPM);
        if ppm.is_none() {
            self.error(place, format!("`{}` is not a percentage", text.0), "write 0 to 1000 with at most four decimals, such as `5.5`");
        }
        ppm.unwrap_or(0)
    }

    fn owner_name(&mut self, name: &str, what: &str, place: Place<'_>) {
        if name.is_empty() || name.len() > 100 || name.chars().any(char::is_control) {
            let help = "use 1 to 100 printable characters; it appears in records";
            self.error_of_key(place, name, format!("not a name for {what}"), help);
        }
    }
}

/// Whether the limit counts the same spending as credits.
fn is_whole_total(limit: &Limit) -> bool {
    limit.dimension == Dimension::Spend(Window::Total) && limit.model.is_none() && limit.provider.is_none() && !limit.per_user
}

impl StoreDownName {
    pub(super) fn lower(self) -> StoreDown {
        match self {
            Self::Local => StoreDown::Local,
            Self::Open => StoreDown::Open,
            Self::Closed => StoreDown::Closed,
        }
    }
}

/// A fee of ten times the price: more is a misplaced decimal point.
const MOST_PPM: u32 = 10_000_000;
