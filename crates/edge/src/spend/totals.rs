//! Where usage totals are read from: control nodes, the region's ledger, or that of this edge.

use std::sync::Arc;

use tidegate_admin::read::UsageScope;
use tidegate_journal::region::{RegionLedger, owner_of};
use tidegate_journal::totals::OwnTotals;
use tidegate_journal::usage::Import;
use tidegate_ledger::{Facet, Facets, Filter, Generation, Period, Row};
use tidegate_proto::v1::{RollupPeriod, UsageQuestion};
use tidegate_quota::StoreError;
use tidegate_runtime::Clock;

use crate::active_config::auth::Principal;
use crate::spend::mesh_totals::MeshTotals;

/// The totals cannot be read at the moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TotalsUnavailable;

/// What a client has used.
pub(crate) struct Totals {
    /// For each question. They may be split more finely than was asked.
    pub(crate) rows: Vec<Vec<Row>>,
    /// Whose requests they count.
    pub(crate) scope: UsageScope,
}

/// The totals that an edge has without control nodes.
pub(crate) enum TotalsSource {
    /// One edge by itself: everything it served.
    Local(Arc<OwnTotals>, Clock),
    /// Every edge of the region, a moment later.
    Region(Arc<RegionLedger>),
}

impl TotalsSource {
    /// The region's ledger, where there is one.
    pub(crate) fn region(&self) -> Option<&RegionLedger> {
        match self {
            Self::Local(..) => None,
            Self::Region(region) => Some(region),
        }
    }

    /// The rows for each question about a client, by day or since the beginning: those of the mesh if control nodes respond, otherwise those that this
    /// source has.
    pub(crate) async fn read(
        &self,
        mesh: Option<&MeshTotals>,
        principal: &Principal,
        questions: &[UsageQuestion],
    ) -> Result<Totals, TotalsUnavailable> {
        // Until an import is done, Redis has more than control nodes.
        if let Some(mesh) = mesh.filter(|mesh| mesh.unsent().import() != Import::Due) {
            match mesh.for_principal(questions).await {
                Ok(rows) => return Ok(Totals { rows, scope: UsageScope::Mesh }),
                Err(status) => tracing::debug!(error = status.message(), "the usage totals of the mesh cannot be read"),
            }
        }
        let mut rows = Vec::new();
        for question in questions {
            let filter = question.filter();
            let is_total = question.period() == RollupPeriod::Total;
            let total = |totals| vec![Row { period: Period::Total, facets: Facets::default(), totals }];
            rows.push(match self {
                Self::Local(own, clock) => own_rows(own, question, *clock)?,
                Self::Region(region) if is_total => total(region.total(&owner(principal), &filter).await.map_err(unavailable)?),
                Self::Region(region) => region.days(&owner(principal), &filter).await.map_err(unavailable)?,
            });
        }
        Ok(Totals { rows, scope: if self.region().is_some() { UsageScope::Region } else { UsageScope::Edge } })
    }

    /// What the client has used in these hours, by model; for a person, with all their keys and tokens. It is never less than the whole mesh
    /// where control nodes have the totals.
    pub(crate) async fn hours(
        &self,
        mesh: Option<&MeshTotals>,
        principal: &Principal,
        hours: &[u32],
    ) -> Result<Vec<Row>, TotalsUnavailable> {
        let account = principal.account();
        let own = [(account.organisation.clone(), Arc::clone(principal.counted_as()))];
        let spenders = account.person.as_ref().map_or(&own[..], |person| &person.spenders);
        let filter = |key: &str, hour: u32| Filter { key: Some(key.to_owned()), from: hour, until: hour + 1, ..Filter::default() };
        let wanted: Vec<_> =
            spenders.iter().flat_map(|(owner, key)| hours.iter().map(move |hour| (owner, key, filter(key, *hour)))).collect();
        if let Some(mesh) = mesh {
            let questions: Vec<_> =
                wanted.iter().map(|(.., filter)| UsageQuestion::new(RollupPeriod::Hour, filter, &[Facet::Model])).collect();
            return mesh.for_principal(&questions).await.map(|rows| rows.concat()).map_err(|_| TotalsUnavailable);
        }
        let mut rows = Vec::new();
        for (organisation, key, filter) in wanted {
            let hour = Period::Hour(filter.from);
            let found = match self {
                Self::Local(own, clock) => {
                    own_rows(own, &UsageQuestion::new(RollupPeriod::Hour, &filter, &[Facet::Key, Facet::Model]), *clock)?
                }
                Self::Region(region) => region.between(&owner_of(organisation.as_ref(), key), hour, hour).await.map_err(unavailable)?,
            };
            rows.extend(found.into_iter().filter(|row| filter.wants(row)));
        }
        Ok(rows)
    }

    /// A generation that another edge of the region served.
    pub(crate) async fn generation(&self, id: &str) -> Result<Option<Generation>, TotalsUnavailable> {
        match self {
            Self::Local(..) => Ok(None),
            Self::Region(region) => region.generation(id).await.map_err(unavailable),
        }
    }
}

fn own_rows(own: &OwnTotals, question: &UsageQuestion, clock: Clock) -> Result<Vec<Row>, TotalsUnavailable> {
    own.query(&question.into(), clock.unix_millis()).map_err(|error| {
        tracing::warn!(%error, "cannot read this edge's usage totals");
        TotalsUnavailable
    })
}

fn owner(principal: &Principal) -> String {
    owner_of(principal.account().organisation.as_ref(), principal.counted_as())
}

fn unavailable(error: StoreError) -> TotalsUnavailable {
    tracing::debug!(%error, "the region's ledger did not respond");
    TotalsUnavailable
}
