//! What organizations have purchased: top-ups, which nothing takes back, and the `credits` of their configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use serde_json::Value;
use serde_json::value::RawValue;
use tidegate_ledger::Money;
use tidegate_proto::v1::{CreditEntry, CreditsSection, Rejected, RejectionCode, TopUp};
use tidegate_proto::{FeatureLevel, Kind};
use tidegate_spec::replicated::TopUps;

use super::draft::{Draft, reject};
use super::managers::ManagerChanges;
use super::resources::Reach;
use super::{Id, State};

/// Every change of what organizations have purchased.
#[derive(Debug, Clone, Default)]
pub struct CreditEntries {
    /// By organization and log index.
    entries: OrdMap<(Arc<str>, u64), Arc<CreditEntry>>,
    /// Top-ups, by organization and the caller's ID.
    by_id: OrdMap<(Arc<str>, Box<str>), Arc<CreditEntry>>,
    last_index: u64,
}

impl CreditEntries {
    /// Oldest first.
    pub fn of(&self, organisation: &str) -> impl DoubleEndedIterator<Item = &CreditEntry> {
        let name = Arc::<str>::from(organisation);
        self.entries.range((Arc::clone(&name), 0)..=(name, u64::MAX)).map(|(_, entry)| &**entry)
    }

    /// The top-up with the caller's `id`.
    pub fn get(&self, organisation: &str, id: &str) -> Option<&CreditEntry> {
        self.by_id.get(&(Arc::from(organisation), Box::from(id))).map(|entry| &**entry)
    }

    /// The ID under which a payment is or will be stored: without the spaces around it, unless an older release has stored it with some.
    pub fn spelling_of<'a>(&'a self, organisation: &str, id: &'a str) -> &'a str {
        let trimmed = id.trim();
        let known = self.get(organisation, id).or_else(|| self.of(organisation).find(|entry| entry.id.trim() == trimmed));
        known.map_or(trimmed, |entry| &entry.id)
    }

    /// The log index of the newest entry; 0 without any.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn to_section(&self) -> CreditsSection {
        CreditsSection { entries: self.entries.values().map(|entry| CreditEntry::clone(entry)).collect() }
    }

    pub(super) fn from_section(section: CreditsSection) -> Self {
        let mut all = Self::default();
        section.entries.into_iter().for_each(|entry| all.push(entry));
        all
    }

    fn push(&mut self, entry: CreditEntry) {
        let organisation = Arc::<str>::from(&*entry.organisation);
        let entry = Arc::new(entry);
        self.last_index = self.last_index.max(entry.index);
        if !entry.id.is_empty() {
            self.by_id.insert((Arc::clone(&organisation), Box::from(&*entry.id)), Arc::clone(&entry));
        }
        self.entries.insert((organisation, entry.index), entry);
    }
}

impl State {
    /// Top-ups, and changes of configured credits.
    pub fn credit_entries(&self) -> &CreditEntries {
        &self.credit_entries
    }

    /// The micro-dollars that an organization has purchased in all; `None` if it has never been prepaid.
    pub fn purchased(&self, organisation: &str) -> Option<i64> {
        let configured = self.get(Kind::Organisation, organisation).and_then(|resource| configured(&resource.body));
        let top_ups = self.top_ups(organisation).map(|top_ups| top_ups.micro_dollars);
        configured.into_iter().chain(top_ups).reduce(i64::saturating_add)
    }

    /// Whether an organization's next top-up adds to credits that it has. Otherwise they begin with it.
    pub fn is_prepaid(&self, organisation: &str) -> bool {
        self.top_ups(organisation).map_or_else(|| self.purchased(organisation).is_some(), |top_ups| !top_ups.has_ended)
    }

    pub(crate) fn top_ups(&self, organisation: &str) -> Option<TopUps> {
        self.get(Kind::TopUps, organisation).map(|resource| TopUps::read(&resource.body))
    }

    /// Makes changes that go back to an earlier configuration leave credits as they are, with the managers of their organizations.
    /// Returns whether that altered them.
    pub fn keep_credits(&self, changes: &mut BTreeMap<Id, Option<Bytes>>, managers: &mut ManagerChanges) -> bool {
        let mut is_altered = false;
        changes.retain(|id, wanted| {
            let Some(now) = self.newest().get(id).filter(|_| id.kind() == Some(Kind::Organisation)) else { return true };
            let is_lost = match wanted {
                Some(wanted) => configured(wanted) != configured(&now.body),
                None => self.purchased(id.name()).is_some(),
            };
            if is_lost {
                *wanted = Some(wanted.as_ref().and_then(|wanted| with_credits_of(wanted, &now.body)).unwrap_or_else(|| now.body.clone()));
                managers.remove(id);
                is_altered = true;
            }
            wanted.as_ref() != Some(&now.body)
        });
        is_altered
    }
}

pub(super) fn top_up(draft: &mut Draft<'_>, asked: &TopUp) -> Result<(), Rejected> {
    let TopUp { organisation, id, micro_dollars, note, charged_micro_dollars, ends_prepayment } = asked;
    if id.is_empty() || id.len() > TEXT_BYTES || note.len() > TEXT_BYTES {
        return Err(reject(RejectionCode::Malformed, format!("`id` must have 1 to {TEXT_BYTES} bytes, and `note` at most {TEXT_BYTES}")));
    }
    match draft.state.credit_entries.get(organisation, id).map(|earlier| earlier.micro_dollars) {
        Some(earlier) if earlier == *micro_dollars => return Ok(()),
        Some(earlier) => {
            let message = format!("`{organisation}` has an entry `{id}` of ${} already: give another payment another ID", usd(earlier));
            return Err(reject(RejectionCode::Exists, message));
        }
        None => {}
    }
    if draft.state.get(Kind::Organisation, organisation).is_none() {
        return Err(reject(RejectionCode::NotFound, format!("there is no organization `{organisation}`: create it first")));
    }
    let purchased = draft.state.purchased(organisation).unwrap_or(0);
    if *micro_dollars < 0 && purchased.saturating_add(*micro_dollars) < 0 {
        return Err(reject(RejectionCode::Limit, format!("`{organisation}` has purchased ${}: refund that at most", usd(purchased))));
    }
    if purchased.saturating_add(*micro_dollars) > MOST_PURCHASED {
        return Err(reject(RejectionCode::Limit, format!("an organization can purchase at most ${} in all", usd(MOST_PURCHASED))));
    }
    if draft.state.credit_entries.by_id.len() >= MOST_TOP_UPS {
        return Err(reject(
            RejectionCode::Limit,
            format!("more than {MOST_TOP_UPS} top-ups: raise `credits` in the configuration instead"),
        ));
    }
    if *ends_prepayment {
        check_may_end(&draft.state, organisation)?;
    }
    let entry = CreditEntry {
        charged_micro_dollars: *charged_micro_dollars,
        ends_prepayment: *ends_prepayment,
        ..new_entry(draft, organisation, id, *micro_dollars, note)
    };
    add_top_up(draft, entry);
    Ok(())
}

fn check_may_end(state: &State, organisation: &str) -> Result<(), Rejected> {
    if state.get(Kind::Organisation, organisation).is_some_and(|resource| configured(&resource.body).is_some()) {
        return Err(reject(RejectionCode::Limit, format!("`{organisation}` has `credits` in its configuration: remove them first")));
    }
    if !state.is_prepaid(organisation) {
        return Err(reject(RejectionCode::Limit, format!("`{organisation}` is not prepaid")));
    }
    Ok(())
}

/// Adds a top-up that a restore has lost, unless it was sent again. If its organization was lost too, the money waits for that.
///
/// Returns false if it needs another command, because an organization has one entry for each log index.
pub(super) fn take_back(draft: &mut Draft<'_>, entry: CreditEntry) -> bool {
    let entries = &draft.state.credit_entries;
    if entries.get(&entry.organisation, &entry.id).is_some() {
        return true;
    }
    if entries.of(&entry.organisation).next_back().is_some_and(|newest| newest.index == draft.index) {
        return false;
    }
    add_top_up(draft, CreditEntry { index: draft.index, ..entry });
    true
}

fn add_top_up(draft: &mut Draft<'_>, mut entry: CreditEntry) {
    let id = Id::new(Kind::TopUps, &entry.organisation);
    let before = draft.body(&id).map(|body| TopUps::read(body));
    let was_prepaid = before.map_or_else(|| draft.state.is_prepaid(&entry.organisation), |before| !before.has_ended);
    let has_ended = entry.ends_prepayment || (before.is_some() && !was_prepaid && entry.micro_dollars < 0);
    // Another entry may have begun or ended it meanwhile.
    if was_prepaid != has_ended {
        entry.charged_micro_dollars = 0;
    }
    let before = before.unwrap_or_default();
    let sum = TopUps {
        micro_dollars: before.micro_dollars.saturating_add(entry.micro_dollars),
        invoiced_micro_dollars: before.invoiced_micro_dollars.saturating_add(invoiced_by(&entry)),
        has_ended,
    };
    draft.put(&id, Some(serde_json::to_vec(&sum).unwrap_or_default().into()), Reach::All);
    draft.state.credit_entries.push(entry);
}

/// What an entry adds to [`TopUps::invoiced_micro_dollars`].
pub(crate) fn invoiced_by(entry: &CreditEntry) -> i64 {
    let charged = entry.charged_micro_dollars.cast_signed();
    if entry.ends_prepayment { -charged } else { charged }
}

/// Call it before an organization gets the new `body`. A statement needs the time of each change of its `credits`.
pub(super) fn note_configured(draft: &mut Draft<'_>, id: &Id, body: Option<&Bytes>) {
    // Replay: 0.6.0 made these entries only once it was finalized, and every node must get the same ones from the same log.
    if id.kind() == Some(Kind::Organisation) && draft.state.feature_level >= FeatureLevel::V7 {
        let [before, after] = [draft.body(id), body].map(|body| body.and_then(|body| configured(body)).unwrap_or(0));
        if before != after {
            let reason = draft.reason();
            let entry = new_entry(draft, id.name(), "", after - before, &reason[..reason.floor_char_boundary(TEXT_BYTES)]);
            draft.state.credit_entries.push(entry);
        }
    }
}

fn new_entry(draft: &Draft<'_>, organisation: &str, id: &str, micro_dollars: i64, note: &str) -> CreditEntry {
    CreditEntry {
        organisation: organisation.to_owned(),
        id: id.to_owned(),
        micro_dollars,
        note: note.to_owned(),
        actor: draft.actor().to_owned(),
        time_ms: draft.now_ms,
        index: draft.index,
        ..CreditEntry::default()
    }
}

/// The `credits` in the body of an organization, in micro-dollars.
fn configured(body: &[u8]) -> Option<i64> {
    let fields = fields(body)?;
    let text = fields.get("credits")?.get();
    let text = if let Ok(Value::String(text)) = serde_json::from_str(text) { text } else { text.to_owned() };
    Money::parse_usd(&text).ok().map(|credits| credits.micro_dollars_rounded_up().max(0))
}

fn with_credits_of(body: &[u8], other: &[u8]) -> Option<Bytes> {
    let mut own = fields(body)?;
    own.remove("credits");
    own.extend(fields(other)?.remove_entry("credits"));
    serde_json::to_vec(&own).ok().map(Bytes::from)
}

fn fields(body: &[u8]) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_slice(body).ok()
}

pub(crate) fn usd(micro_dollars: i64) -> Money {
    Money::from_picodollars(i128::from(micro_dollars) * 1_000_000)
}

/// Of an entry's ID and its note.
const TEXT_BYTES: usize = 200;
const MOST_TOP_UPS: usize = 1_000_000;
/// A billion dollars. Redis counts exactly up to nine times as much.
const MOST_PURCHASED: i64 = 1_000_000_000_000_000;
