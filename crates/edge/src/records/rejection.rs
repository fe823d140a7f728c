//! The record of a model request that was rejected before any attempt. It is only for the list of requests.

use std::net::IpAddr;

use tidegate_admin::read::{FailureCause, RequestOutcome, RequestSummary};
use tidegate_history::requests::{Class, shorten};
use tidegate_proto::v1::GenerationRecord;

use super::errors;
use super::finished::api_type;
use super::remarks::PendingRemarks;
use crate::active_config::auth::Principal;
use crate::context::Arrived;
use crate::error::{EdgeError, Fault};
use crate::spend::ledger::Ledger;

/// Each option is `None` if the request was rejected before that was known.
pub(crate) struct Rejection<'a> {
    pub(crate) arrived: &'a Arrived,
    pub(crate) principal: Option<&'a Principal>,
    /// As the client has written it.
    pub(crate) model: Option<&'a str>,
    pub(crate) user: Option<&'a str>,
    pub(crate) error: &'a EdgeError,
    pub(crate) fault: &'a Fault,
    pub(crate) cause: Option<FailureCause>,
}

impl Rejection<'_> {
    /// Writes it to the journal.
    pub(crate) fn record(&self, ledger: &Ledger, remarks: &PendingRemarks, now_ms: u64) {
        let class = if self.principal.is_some() { Class::Rejected } else { Class::Anonymous };
        let remarks = remarks.take(&self.arrived.id).unwrap_or_default();
        ledger.reject(class, self.arrived.created_ms, || GenerationRecord {
            guardrail_actions: remarks.guardrail_actions.into_iter().map(str::to_owned).collect(),
            generation_us: Some(now_ms.saturating_sub(self.arrived.created_ms) * 1_000),
            ..self.to_record()
        });
    }

    fn to_record(&self) -> GenerationRecord {
        let arrived = self.arrived;
        let account = self.principal.map(Principal::account);
        let mut record = GenerationRecord {
            id: arrived.id.to_string(),
            created_ms: arrived.created_ms,
            region: arrived.region.to_string(),
            model: RequestSummary::shortened(self.model.unwrap_or_default()),
            key: self.principal.map(|principal| principal.counted_as().to_string()).unwrap_or_default(),
            organisation: account.as_ref().and_then(|account| account.organisation.as_deref().map(str::to_owned)),
            workspace: account.as_ref().and_then(|account| account.workspace.as_deref().map(str::to_owned)),
            external_user: self.user.map(str::to_owned),
            api: arrived.api.as_str().to_owned(),
            api_type: api_type(arrived.api).as_str().to_owned(),
            client_address: match arrived.client.recorded() {
                Some(IpAddr::V4(address)) => address.octets().to_vec().into(),
                Some(IpAddr::V6(address)) => address.octets().to_vec().into(),
                None => Default::default(),
            },
            ending: RequestOutcome::Rejected.as_str().to_owned(),
            status: self.fault.status.into(),
            error_type: self.fault.label().to_owned(),
            error_message: errors::storable(self.error, self.fault),
            failure_cause: self.cause.map_or("", |cause| FailureCause::LABELS[cause as usize]).to_owned(),
            ..GenerationRecord::default()
        };
        shorten(&mut record);
        record
    }
}
