//! Converts the state to and from the named sections of a snapshot.
//!
//! A section is one protobuf message. Sections that this build does not know are rejected: a state that is read in part is another state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use thiserror::Error;
use tidegate_health::mesh::AgreedHealth;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{
    AuditSection, ChangesSection, CreditsSection, FeatureLevelSection, GrantsSection, HealthSection, HistorySection, MembersSection,
    MetaSection, OwnershipSection, PricesSection, RefreshTokensSection, RequestsSection, ResourcesSection, RolloutsSection,
};

use super::directory::Directories;
use super::{Audit, BrokenChain, Changes, CreditEntries, Grants, History, Managers, Prices, Requests, Resources, Rollouts, State};

/// Number of the format of the sections together; goes up when an older build could not read a newer snapshot.
pub const FORMAT: u32 = 1;

/// Why sections are not a state.
#[derive(Debug, Error)]
pub enum SectionError {
    /// A section that has to be there is not.
    #[error("snapshot lacks the section `{0}`")]
    Missing(&'static str),
    /// Written by a newer build.
    #[error("snapshot has the section `{0}`, which this version does not know: use a newer version")]
    Unknown(String),
    /// Written by a newer build.
    #[error("snapshot has format {0}, this version reads up to {FORMAT}: use a newer version")]
    Format(u32),
    /// Written by a cluster that was finalized at a level that this build does not support.
    #[error("snapshot has feature level {0}, this version supports up to {newest}: use a newer version", newest = FeatureLevel::NEWEST)]
    FeatureLevel(FeatureLevel),
    /// Not the message it should be.
    #[error("section `{0}` of the snapshot cannot be read")]
    Decode(&'static str, #[source] prost::DecodeError),
    /// Readable, but not what was written.
    #[error("section `{0}` of the snapshot does not hold what its digest says")]
    Digest(&'static str),
    /// The audit log was tampered with.
    #[error("audit log of the snapshot")]
    Audit(#[from] BrokenChain),
}

impl SectionError {
    /// Name of the section.
    pub fn section(&self) -> &str {
        match self {
            SectionError::Missing(name) | SectionError::Decode(name, _) | SectionError::Digest(name) => name,
            SectionError::Unknown(name) => name,
            SectionError::Format(_) => META,
            SectionError::FeatureLevel(_) => FEATURE_LEVEL,
            SectionError::Audit(_) => AUDIT,
        }
    }
}

impl State {
    /// Every section, by name. Takes time with the size of the state: for a blocking thread.
    pub fn to_sections(&self) -> Vec<(String, Bytes)> {
        let section = |name: &str, message: &dyn Fn() -> Vec<u8>| (name.to_owned(), Bytes::from(message()));
        let (change_floor, change_records) = self.changes.to_wire();
        let mut sections = vec![
            section(META, &|| self.meta(change_floor.clone()).encode_to_vec()),
            section(RESOURCES, &|| {
                ResourcesSection { resources: self.resources().map(|resource| resource.as_ref().clone()).collect() }.encode_to_vec()
            }),
            section(ROLLOUTS, &|| self.rollouts_section().encode_to_vec()),
            section(HISTORY, &|| {
                HistorySection { revisions: self.history.revisions().map(|revision| revision.as_ref().clone()).collect() }.encode_to_vec()
            }),
            section(PRICES, &|| PricesSection { changes: self.prices.changes().cloned().collect() }.encode_to_vec()),
            section(AUDIT, &|| {
                AuditSection { entries: self.audit.entries().map(|entry| entry.as_ref().clone()).collect() }.encode_to_vec()
            }),
            section(REQUESTS, &|| {
                RequestsSection { requests: self.requests.iter().map(|request| request.as_ref().clone()).collect() }.encode_to_vec()
            }),
            section(MEMBERS, &|| MembersSection { members: self.members.values().cloned().collect() }.encode_to_vec()),
            section(CHANGES, &|| ChangesSection { records: change_records.clone() }.encode_to_vec()),
            section(HEALTH, &|| self.health.to_section().encode_to_vec()),
        ];
        if !self.grants.is_empty() {
            sections.push(section(GRANTS, &|| self.grants.to_section().encode_to_vec()));
        }
        if !self.directories.is_empty() {
            sections.push(section(DIRECTORIES, &|| self.directories.to_section().encode_to_vec()));
        }
        if !self.credit_entries.is_empty() {
            sections.push(section(CREDITS, &|| self.credit_entries.to_section().encode_to_vec()));
        }
        if !self.managers.is_empty() {
            sections.push(section(OWNERSHIP, &|| self.managers.to_section().encode_to_vec()));
        }
        if !self.refresh_tokens.is_empty() {
            sections.push(section(REFRESH_TOKENS, &|| {
                RefreshTokensSection { tokens: self.refresh_tokens().cloned().collect() }.encode_to_vec()
            }));
        }
        let cluster = Some(self.cluster().clone());
        let stored = FeatureLevelSection {
            level: self.feature_level.get(),
            cluster_uid: self.cluster_uid,
            cluster,
            record_key: self.record_key.clone(),
        };
        sections.push(section(FEATURE_LEVEL, &|| stored.encode_to_vec()));
        sections
    }

    /// The state that [`State::to_sections`] was called on.
    ///
    /// # Errors
    /// When a section is missing, unknown, unreadable or not what it says it is.
    pub fn from_sections(sections: Vec<(String, Bytes)>) -> Result<State, SectionError> {
        let mut sections: BTreeMap<String, Bytes> = sections.into_iter().collect();
        let meta: MetaSection = take(&mut sections, META)?;
        if meta.format > FORMAT {
            return Err(SectionError::Format(meta.format));
        }
        let stored: FeatureLevelSection = take_optional(&mut sections, FEATURE_LEVEL)?;
        let stored_level = FeatureLevel::new(stored.level).unwrap_or_default();
        if stored_level > FeatureLevel::NEWEST {
            return Err(SectionError::FeatureLevel(stored_level));
        }
        let resources: ResourcesSection = take(&mut sections, RESOURCES)?;
        let rollouts: RolloutsSection = take(&mut sections, ROLLOUTS)?;
        let history: HistorySection = take(&mut sections, HISTORY)?;
        let prices: PricesSection = take(&mut sections, PRICES)?;
        let audit: AuditSection = take(&mut sections, AUDIT)?;
        let requests: RequestsSection = take(&mut sections, REQUESTS)?;
        let members: MembersSection = take(&mut sections, MEMBERS)?;
        let changes: ChangesSection = take(&mut sections, CHANGES)?;
        let health: HealthSection = take(&mut sections, HEALTH)?;
        let grants: GrantsSection = take_optional(&mut sections, GRANTS)?;
        let directories = take_optional(&mut sections, DIRECTORIES)?;
        let credits: CreditsSection = take_optional(&mut sections, CREDITS)?;
        let ownership: OwnershipSection = take_optional(&mut sections, OWNERSHIP)?;
        let refresh_tokens: RefreshTokensSection = take_optional(&mut sections, REFRESH_TOKENS)?;
        if let Some(unknown) = sections.into_keys().next() {
            return Err(SectionError::Unknown(unknown));
        }
        let resources = Resources::restored(resources.resources, rollouts.differing, rollouts.settled);
        if meta.newest != resources.newest().digest().to_bytes().as_slice() {
            return Err(SectionError::Digest(RESOURCES));
        }
        if meta.settled != resources.settled().digest().to_bytes().as_slice() {
            return Err(SectionError::Digest(ROLLOUTS));
        }
        let mut completed = Requests::default();
        requests.requests.into_iter().for_each(|request| completed.push(request));
        Ok(State {
            applied: meta.applied,
            term: meta.term,
            revision: meta.revision,
            leader_time_ms: meta.leader_time_ms,
            feature_level: stored_level,
            cluster_uid: stored.cluster_uid,
            record_key: stored.record_key,
            cluster: Arc::new(stored.cluster.unwrap_or_default()),
            resources,
            managers: Managers::from_section(ownership),
            rollouts: Rollouts::restored(rollouts.rollouts),
            history: History::restored(history.revisions, meta.history_floor),
            prices: Prices::restored(prices.changes),
            audit: Audit::restored(audit.entries, meta.audit_anchor.to_vec(), meta.audit_dropped)?,
            requests: completed,
            members: members.members.into_iter().map(|member| (member.node_id, member)).collect(),
            changes: Changes::from_wire(&meta.change_floor.unwrap_or_default(), &changes.records).ok_or(SectionError::Digest(CHANGES))?,
            health: AgreedHealth::from_section(health).ok_or(SectionError::Digest(HEALTH))?,
            grants: Grants::from_section(grants).ok_or(SectionError::Digest(GRANTS))?,
            directories: Directories::from_section(directories),
            credit_entries: CreditEntries::from_section(credits),
            refresh_tokens: refresh_tokens.tokens.into_iter().map(|token| (token.person.clone(), token)).collect(),
        })
    }

    /// The feature level of the state in these sections, without reading the rest.
    pub(crate) fn level_in(sections: &[(String, Bytes)]) -> Result<FeatureLevel, SectionError> {
        let stored: FeatureLevelSection = take_optional(&mut sections.iter().cloned().collect(), FEATURE_LEVEL)?;
        Ok(FeatureLevel::new(stored.level).unwrap_or_default())
    }

    fn meta(&self, change_floor: tidegate_proto::v1::ChangeRecord) -> MetaSection {
        MetaSection {
            format: FORMAT,
            applied: self.applied,
            term: self.term,
            revision: self.revision,
            leader_time_ms: self.leader_time_ms,
            audit_anchor: self.audit.anchor().to_vec().into(),
            audit_dropped: self.audit.dropped(),
            history_floor: self.history.floor(),
            change_floor: Some(change_floor),
            newest: self.newest().digest().to_bytes().to_vec().into(),
            settled: self.settled().digest().to_bytes().to_vec().into(),
        }
    }

    fn rollouts_section(&self) -> RolloutsSection {
        let differing = self.resources.differing();
        RolloutsSection {
            rollouts: self.rollouts.iter().map(Arc::as_ref).cloned().collect(),
            differing: differing.iter().map(Into::into).collect(),
            settled: differing.iter().filter_map(|id| self.settled().get(id)).map(|resource| resource.as_ref().clone()).collect(),
        }
    }
}

fn take<M: Message + Default>(sections: &mut BTreeMap<String, Bytes>, name: &'static str) -> Result<M, SectionError> {
    let bytes = sections.remove(name).ok_or(SectionError::Missing(name))?;
    M::decode(bytes).map_err(|error| SectionError::Decode(name, error))
}

fn take_optional<M: Message + Default>(sections: &mut BTreeMap<String, Bytes>, name: &'static str) -> Result<M, SectionError> {
    if sections.contains_key(name) { take(sections, name) } else { Ok(M::default()) }
}

const META: &str = "meta";
const RESOURCES: &str = "resources";
const ROLLOUTS: &str = "rollouts";
const HISTORY: &str = "history";
const PRICES: &str = "prices";
const AUDIT: &str = "audit";
const REQUESTS: &str = "requests";
const MEMBERS: &str = "members_meta";
const CHANGES: &str = "changes";
const HEALTH: &str = "health";
const GRANTS: &str = "grants";
const DIRECTORIES: &str = "directories";
const CREDITS: &str = "credits";
const OWNERSHIP: &str = "ownership";
const FEATURE_LEVEL: &str = "feature_level";
const REFRESH_TOKENS: &str = "refresh_tokens";
