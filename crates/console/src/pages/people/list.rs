//! The people of a scope who pass the search, in the order of their ids and a few at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_admin::Result;
use tidegate_admin::api::PersonView;

use super::{Row, hide_keys, usage_ids};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::pages::key_use::{KeyUse, Use};
use crate::pages::spenders;
use crate::params::Link;

/// Merges the stored people with those whom only usage knows.
pub(super) struct People {
    /// The keys and tokens of those who have lately spent something, and have not been read yet.
    spenders: BTreeMap<String, Vec<Arc<str>>>,
    read: BTreeMap<String, Candidate>,
    /// The id after which more people may be stored.
    after: Option<String>,
    read_size: usize,
}

/// Somebody who is listed if they belong to the scope, or have spent something in it within 30 days.
pub(super) struct Candidate {
    person: PersonView,
    belongs: bool,
    pub(super) usage_ids: Vec<Arc<str>>,
}

impl People {
    pub(super) async fn after(cx: &Context<'_>, catalog: &Catalog, id: &str) -> Self {
        let mut spenders = cx.optional("Usage", spenders::recent_keys(cx, catalog).await).unwrap_or_default();
        spenders.retain(|person, _| **person > *id);
        Self { spenders, read: BTreeMap::new(), after: Some(id.to_owned()), read_size: FIRST_READ }
    }

    /// Empty at the end.
    pub(super) async fn next(&mut self, cx: &Context<'_>, count: usize) -> Result<Vec<Candidate>> {
        while self.read.len() < count
            && let Some(after) = self.after.take()
        {
            self.read_more(cx, after).await?;
        }
        Ok(std::iter::from_fn(|| self.read.pop_first()).take(count).map(|(_, candidate)| candidate).collect())
    }

    async fn read_more(&mut self, cx: &Context<'_>, after: String) -> Result<()> {
        let search = cx.query.get("q").unwrap_or_default();
        if cx.data.has_admin() {
            let catalog = cx.catalog()?;
            let list = cx.read_people(Link::default().with("search", search).with("after", after).with("limit", self.read_size)).await?;
            self.read_size = LATER_READS;
            if list.more {
                self.after = list.people.last().map(|person| person.id.clone());
            }
            for person in list.people {
                let mut ids = self.spenders.remove(&person.id).unwrap_or_default();
                // Usage knows them only by a pseudonym.
                if person.spec.erased {
                    ids.extend(usage_ids(&person, &catalog).into_iter().map(Arc::from));
                }
                let belongs = cx.scope.is_mesh() || !person.spec.workspaces.is_empty();
                if belongs || !ids.is_empty() {
                    self.read.insert(person.id.clone(), Candidate { person, belongs, usage_ids: ids });
                }
            }
        }

        // Those who only use tokens may have no record.
        let later = self.after.as_ref().map(|last| self.spenders.split_off(last)).unwrap_or_default();
        let search = search.to_lowercase();
        for (id, usage_ids) in std::mem::replace(&mut self.spenders, later) {
            if id.to_lowercase().contains(&search) {
                self.read.insert(id.clone(), Candidate { person: PersonView { id, ..PersonView::default() }, belongs: false, usage_ids });
            }
        }
        Ok(())
    }
}

impl Candidate {
    pub(super) fn into_row(mut self, cx: &Context<'_>, used: Option<&KeyUse>) -> Option<Row> {
        self.usage_ids.sort();
        self.usage_ids.dedup();
        let used = used.map(|used| self.usage_ids.iter().map(|id| used.of(id)).fold(Use::default(), Use::and));
        if !self.belongs && !used.is_some_and(Use::is_recent) {
            return None;
        }
        hide_keys(&mut self.person, cx);
        Some(Row {
            person: self.person,
            last_used: used.map(Use::last),
            charged_30d_usd: used.map(|used| used.month.to_string()),
            budget: None,
            used,
        })
    }
}

/// Fills a page, unless the scope has few of all people.
const FIRST_READ: usize = 200;
/// Each read walks all keys, and holds about 3 KB for each person.
const LATER_READS: usize = 4_000;
