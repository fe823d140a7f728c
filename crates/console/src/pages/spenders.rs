//! The people behind the keys and tokens of usage, as far as the viewer may know them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use tidegate_admin::Result;
use tidegate_admin::read::Spender;
use tidegate_identity::PersonId;
use tidegate_ledger::Facet;

use super::statement::Month;
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, forbidden};
use crate::data::Slice;
use crate::params::Link;
use crate::reader::HIDDEN;

/// The people of a few keys.
#[derive(Default)]
pub(super) struct Spenders {
    by_key: BTreeMap<String, Spender>,
    /// The key that the viewer has signed in with.
    own_key: Option<String>,
}

impl Spenders {
    /// Whoever may not see other people's names gets all of them as one.
    pub(super) fn load<'k>(cx: &Context<'_>, keys: impl IntoIterator<Item = &'k str>) -> Self {
        let by_key = keys.into_iter().filter_map(|key| Some((key.to_owned(), cx.data.spender(key)?))).collect();
        Self { by_key, own_key: cx.scope.key.clone() }
    }

    pub(super) fn of(&self, key: &str) -> Option<&Spender> {
        self.by_key.get(key)
    }

    /// Whether it belongs to a person whom the viewer may not know.
    pub(super) fn hides(&self, key: &str) -> bool {
        self.of(key).is_some_and(|person| person.id == HIDDEN) && self.own_key.as_deref() != Some(key)
    }
}

/// The id of a key as it may be shown. That of tokens has the person's subject, which may be their address. A personal key's name is often theirs.
pub(super) fn shown_key<'a>(cx: &Context<'_>, key: &'a str, person: Option<&'a Spender>) -> &'a str {
    let Some(person) = person else { return key };
    let is_hidden = person.id == HIDDEN && cx.scope.key.as_deref() != Some(key);
    if is_hidden || (person.is_erased() && key.starts_with(PersonId::USAGE_PREFIX)) { &person.id } else { key }
}

/// The whole months that cover the last 30 days. Their sums by key are stored, and those of other ranges are not.
pub(super) fn recent_months(cx: &Context<'_>) -> Range<u32> {
    Month::containing(cx.now_ms.saturating_sub(29 * 86_400_000)).days().start..cx.today() + 1
}

/// By person, their keys and tokens that have usage in [`recent_months`].
pub(super) async fn recent_keys(cx: &Context<'_>, catalog: &Catalog) -> Result<BTreeMap<String, Vec<Arc<str>>>> {
    let mut all = BTreeMap::<String, Vec<Arc<str>>>::new();
    let mut add = |row: &tidegate_ledger::Row| {
        let key = &row.facets.key;
        let Some(spender) = cx.data.spender(key) else { return };
        // A standalone edge knows the holder of tokens only by their id.
        let person = if *spender.id == **key { catalog.holder_of(key) } else { PersonId::parse(&spender.id) };
        if let Some(person) = person {
            all.entry(person.to_string()).or_default().push(Arc::clone(key));
        }
    };
    cx.data.scan(&Slice::days(&[Facet::Key]), &recent_months(cx), &mut add).await?;
    Ok(all)
}

/// The parameter `key`. It must not reveal what the rows hide.
pub(super) fn key_parameter(cx: &Context<'_>) -> Result<Option<String>> {
    let key = cx.query.text("key");
    let reveals = |key: &str| {
        let people = Spenders::load(cx, [key]);
        people.hides(key) || (key.starts_with(PersonId::USAGE_PREFIX) && people.of(key).is_none_or(Spender::is_erased))
    };
    if key.as_deref().is_some_and(reveals) {
        return Err(forbidden("You may not see what this person has used."));
    }
    Ok(key)
}

/// Usage also finds keys by their name, which must not lead to a hidden one either.
pub(super) async fn check_key_name(cx: &Context<'_>, slice: &Slice, days: &Range<u32>) -> Result<()> {
    if slice.key().is_none() || cx.rights.has(Right::Names) {
        return Ok(());
    }
    let mut is_hidden = false;
    cx.data.scan(&slice.grouped_by(&[Facet::Key]), days, &mut |row| is_hidden |= *row.facets.key == *HIDDEN).await?;
    if is_hidden {
        return Err(forbidden("Another person has a key of this name. For a key of your own, use its ID."));
    }
    Ok(())
}

/// The page of a person whose name is shown.
pub(super) fn link(cx: &Context<'_>, person_id: &str) -> Option<Link> {
    PersonId::parse(person_id).map(|_| cx.link_to("/people", person_id))
}

/// The label of usage that is nobody's.
pub(super) const NOBODY: &str = "(service keys)";
