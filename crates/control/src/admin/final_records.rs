//! Takes back the final records that edges and data directories of a replaced cluster still have.

use std::collections::HashSet;
use std::path::PathBuf;

use prost::Message;
use tidegate_admin::api::RecoveredRecords;
use tidegate_admin::{AdminError, Result};
use tidegate_proto::v1::{
    Command, EditKey, FinalFact, FinalRecord, Key, Person, RecordErasures, ReturnRecords, RevokeKeys, SetPersonDisabled, UsageErasure,
    command,
};
use tidegate_proto::{FeatureLevel, Kind};

use super::Admin;
use super::request::Consistency;
use crate::cluster::record_file;
use crate::log::state::State;

impl Admin {
    /// Takes back the records in those of these data directories that are on this machine, and in those that were restored from them.
    pub async fn recover_records(&self, mut directories: Vec<PathBuf>) -> Result<RecoveredRecords> {
        // It may have the name of one that was lost. Its records are given back at each start.
        let own = std::path::absolute(&self.standing()?.directory).unwrap_or_default();
        let mut seen = HashSet::from([own.clone()]);
        let mut recovered = RecoveredRecords::default();
        while let Some(directory) = directories.pop() {
            if !seen.insert(directory.clone()) {
                continue;
            }
            let state = self.parts.published.load();
            let path = directory.clone();
            let own = own.clone();
            let read = move || {
                let records = record_file::read(&path).ok()?;
                // An empty file may be of this cluster too.
                let is_ours = records.iter().any(|record| state.has_signed(record));
                let successors = record_file::successors(&path);
                if (is_ours || records.is_empty()) && !successors.contains(&own) {
                    // The directory may be read-only.
                    let _ = record_file::add_successor(&path, &own);
                }
                Some((records, is_ours, successors))
            };
            let Ok(Some((records, is_ours, successors))) = tidegate_runtime::spawn_blocking(read).await else { continue };
            if is_ours {
                recovered.directories.push(directory.display().to_string());
            }
            recovered.records += self.take_back(records).await?;
            directories.extend(successors);
        }
        Ok(recovered)
    }

    /// Applies the records that the state lacks, and returns their number. When it returns, this node has applied them.
    pub(crate) async fn take_back(&self, records: Vec<FinalRecord>) -> Result<usize> {
        let state = self.read(Consistency::default()).await?;
        if state.feature_level() < FeatureLevel::V8 {
            return self.take_away_again(&state, record_file::newest(records)).await;
        }
        let lacking = record_file::newest(records.into_iter().filter(|record| state.lacks(record)).collect());
        let count = lacking.len();
        let (erasures, others): (Vec<_>, Vec<_>) = lacking.into_iter().partition(|record| record.fact() == FinalFact::EndUserErased);
        self.return_all(&others).await?;

        // A record that is stored is not taken again, so its totals go first.
        if !erasures.is_empty()
            && let Some(usage) = &self.parts.usage
        {
            let erasures: Vec<_> = erasures.iter().filter_map(|record| UsageErasure::decode(record.value.clone()).ok()).collect();
            usage.erase(erasures.clone()).await?;
            self.parts.requests.erase(erasures).await?;
        }
        self.return_all(&erasures).await?;
        Ok(count)
    }

    /// Keeps a restore from undoing the erasure of an end user.
    pub(super) async fn record_erasures(&self, erasures: Vec<UsageErasure>) -> Result<()> {
        if self.parts.published.load().feature_level() >= FeatureLevel::V8 {
            self.submit_as_restore(command::Body::RecordErasures(RecordErasures { erasures })).await?;
        }
        Ok(())
    }

    async fn return_all(&self, records: &[FinalRecord]) -> Result<()> {
        for chunk in records.chunks(AT_ONCE) {
            let mut records = chunk.to_vec();
            while !records.is_empty() {
                let count = records.len();
                self.submit_as_restore(command::Body::ReturnRecords(ReturnRecords { records: records.clone() })).await?;
                let state = self.parts.published.load();
                records.retain(|record| state.lacks(record));
                if records.len() == count {
                    return Err(AdminError::unavailable("behind", "this node has not applied the returned records yet"));
                }
            }
        }
        Ok(())
    }

    /// For a backup from before feature level 8, which has no key to check a record with. So only what takes access away is believed, and only for a
    /// day after the restore.
    async fn take_away_again(&self, state: &State, records: Vec<FinalRecord>) -> Result<usize> {
        let inherited = state.cluster().inherited_revision;
        let is_just_restored = match state.audit().restores().last() {
            Some(restore) => self.parts.clock.unix_millis() < restore.end + BELIEVED_FOR_MS,
            // The restore is about to be audited.
            None => !state.cluster().predecessors.is_empty() && state.revision() == inherited,
        };
        if !is_just_restored {
            return Ok(0);
        }
        let mut count = 0;
        for record in records {
            if let Some(body) = taking_away(&self.parts.published.load(), record, inherited) {
                self.submit_as_restore(body).await?;
                count += 1;
            }
        }
        Ok(count)
    }

    async fn submit_as_restore(&self, body: command::Body) -> Result<()> {
        let reason = "decided after the restored backup was made".to_owned();
        self.parts.proposer.submit(Command { actor: "system/restore".to_owned(), reason, body: Some(body), ..Command::default() }).await?;
        Ok(())
    }
}

/// The command that revokes or disables what the record does, unless an administrator has changed that after the revision `inherited`.
fn taking_away(state: &State, record: FinalRecord, inherited: u64) -> Option<command::Body> {
    let is_unchanged = |kind| state.get(kind, &record.target).map(|resource| resource.revision <= inherited);
    match record.fact() {
        FinalFact::KeyRevoked if is_unchanged(Kind::Key).is_some() => {
            Some(command::Body::RevokeKeys(RevokeKeys { public_ids: vec![record.target], kill_streams: false }))
        }
        FinalFact::KeyDisabled if is_unchanged(Kind::Key)? => {
            let said = Key::decode(record.value).ok().filter(|said| said.disabled)?;
            let stored = Key::decode(state.get(Kind::Key, &record.target)?.body.clone()).ok()?;
            // Disabling its person disables it, and lets a later `enable` undo that.
            let follows_person = said.disabled_with_person && !stored.person.is_empty();
            let edit = EditKey { public_id: record.target, disabled: Some(true), ..EditKey::default() };
            (!stored.disabled && !follows_person).then_some(command::Body::EditKey(edit))
        }
        FinalFact::PersonDisabled if is_unchanged(Kind::Person) != Some(false) => {
            let is_disabled = Person::decode(record.value).ok()?.disabled;
            let set = SetPersonDisabled { person: record.target, disabled: true, ..SetPersonDisabled::default() };
            is_disabled.then_some(command::Body::SetPersonDisabled(set))
        }
        _ => None,
    }
}

const AT_ONCE: usize = 200;
const BELIEVED_FOR_MS: u64 = 24 * 3_600_000;
