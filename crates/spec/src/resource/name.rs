//! Names: an installation's own words for models. Limits, lists of allowed models and records tell a name from its model.

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::Deserialize;

use super::ModelConfig;
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Date, Named};

/// A name that points at a model. It has that model's kind, prices and retirement date.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Name")]
pub struct NameConfig {
    /// The slug of its model.
    pub model: String,
    /// A later move to another model of the same kind.
    #[serde(default)]
    pub next: Option<NameMove>,

    /// Such as `company/fast`.
    #[serde(skip)]
    pub name: String,
}

/// Where a name points from a date on.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NameMove {
    /// The slug of the model.
    pub model: String,
    /// A day in UTC, such as `2027-03-01`, or an RFC 3339 timestamp.
    #[serde(with = "As::<Date>")]
    pub from: u64,
}

impl NameConfig {
    /// The slug of its model at `now`, in Unix seconds.
    pub fn model_at(&self, now: u64) -> &str {
        match &self.next {
            Some(next) if next.from <= now => &next.model,
            Some(_) | None => &self.model,
        }
    }
}

pub(crate) fn attach(names: &[NameConfig], models: &mut [ModelConfig], now: u64) {
    let mut by_model: HashMap<&str, Vec<String>> = HashMap::new();
    for name in names {
        by_model.entry(name.model_at(now)).or_default().push(name.name.clone());
    }
    for model in models {
        model.names = by_model.remove(model.slug.as_str()).unwrap_or_default();
        model.names.sort();
    }
}

impl Validator<'_> {
    /// `known` has the slugs and aliases.
    pub(crate) fn names(&mut self, raw: &Named<NameConfig>, models: &[ModelConfig], known: &Names, section: Place<'_>) -> Vec<NameConfig> {
        let mut configs = Vec::new();
        for (name, config) in &raw.0 {
            if name.is_empty() || name.contains(['*', ',', '@']) || name.starts_with("auto/") {
                self.error_of_key(section, name, format!("`{name}` cannot be a name"), "leave out `*`, `,`, `@` and the prefix `auto/`");
                continue;
            }
            if let Some(slug) = known.models.get(name) {
                let message =
                    if slug == name { format!("`{name}` is the slug of a model") } else { format!("`{name}` is an alias of `{slug}`") };
                self.error_of_key(section, name, message, "choose another name, or remove the alias");
                continue;
            }

            let place = section.get(name);
            let model = self.target(&config.model, raw, known, place.get("model"));
            let mut next = config.next.clone();
            if let Some(next) = &mut next {
                let place = place.get("next").get("model");
                next.model = self.target(&next.model, raw, known, place);
                self.same_kind(&model, &next.model, models, place);
            }
            configs.push(NameConfig { model, next, name: name.clone() });
        }
        configs
    }

    fn target(&mut self, written: &str, raw: &Named<NameConfig>, known: &Names, place: Place<'_>) -> String {
        if raw.0.iter().any(|(name, _)| name == written) {
            self.error(place, format!("`{written}` is a name"), "write the slug of a model");
        } else {
            self.known_model(written, known, place);
        }
        known.slug(written).to_owned()
    }

    /// The kind of a model that a server has yet to list is unknown.
    fn same_kind(&mut self, slug: &str, next: &str, models: &[ModelConfig], place: Place<'_>) {
        let kind_of = |slug: &str| {
            let outputs = &models.iter().find(|model| model.slug == slug)?.output_modalities;
            Some(if outputs.iter().any(|output| output == "text") { "text" } else { outputs.first()?.as_str() })
        };
        if let (Some(before), Some(after)) = (kind_of(slug), kind_of(next))
            && before != after
        {
            let message = format!("the output of `{slug}` is {before}, and that of `{next}` is {after}");
            self.error(place, message, "every client of the name would fail: choose a model of the same kind");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::parse;
    use crate::{Environment, MeshConfig, Secrets};

    fn with_names(names: &str) -> Result<MeshConfig, String> {
        let text = format!(
            "models: {{a/old: {{aliases: [legacy]}}, a/new: {{}}, a/vectors: {{output_modalities: [embeddings]}}}}\nnames: {names}"
        );
        let (config, report) = parse("test.yaml", text, &Environment::default(), Secrets::Required);
        config.map(|config| config.mesh).ok_or_else(|| report.render(false))
    }

    #[test]
    fn a_name_moves_on_its_date() {
        let mut mesh = with_names("{company/fast: {model: a/old, next: {model: a/new, from: 2100-01-01}}}").unwrap();
        let day = mesh.next_move_after(0).unwrap();
        for (now, expected) in [(day - 1, "a/old"), (day, "a/new")] {
            mesh.attach_names(now);
            let named: Vec<&str> = mesh.models.iter().filter(|model| model.names == ["company/fast"]).map(|model| &*model.slug).collect();
            assert_eq!(named, [expected]);
        }
        assert_eq!(mesh.next_move_after(day), None);
    }

    #[test]
    fn a_name_that_cannot_work_is_rejected() {
        for (names, expected) in [
            ("{x: {model: a/nwe}}", "did you mean `a/new`?"),
            ("{x: {model: a/old, next: {model: a/nwe, from: 2100-01-01}}}", "did you mean `a/new`?"),
            ("{x: {model: a/old, next: {model: a/vectors, from: 2100-01-01}}}", "choose a model of the same kind"),
            ("{x: {model: a/old, next: {model: a/new}}}", "`from`"),
            ("{x: {model: y}, y: {model: a/old}}", "`y` is a name"),
            ("{a/new: {model: a/old}}", "is the slug of a model"),
            ("{legacy: {model: a/new}}", "is an alias of `a/old`"),
            ("{auto/fast: {model: a/new}}", "cannot be a name"),
        ] {
            let report = with_names(names).unwrap_err();
            assert!(report.contains(expected), "{names}: {report}");
        }
    }
}
