//! The record of a model request that was rejected before any attempt. It is only for the list of requests.

use std::net::IpAddr;

use tidegate_admin::read::{FailureCause, RequestOutcome, RequestSummary};
use tidegate_history::requests::{Class, shorten};
use tidegate_proto::v1::GenerationRecord;

use super::finished::api_type;
use crate::active_config::auth::Principal;
use crate::context::Arrived;
use crate::error::Fault;
use crate::shared::Shared;

/// Each option is `None` if the request was rejected before that was known.
pub(crate) struct Rejection<'a> {
    pub(crate) arrived: &'a Arrived,
    pub(crate) principal: Option<&'a Principal>,
    /// As the client has written it.
    pub(crate) model: Option<&'a str>,
    pub(crate) user: Option<&'a str>,
    pub(crate) fault: &'a Fault,
    /// What may be stored of the message that the client got.
    pub(crate) message: Option<&'a str>,
    pub(crate) cause: Option<FailureCause>,
}

impl Rejection<'_> {
    /// Writes it to the journal.
    pub(crate) fn record(&self, shared: &Shared) {
        let class = if self.principal.is_some() { Class::Rejected } else { Class::Anonymous };
        let remarks = self.principal.and_then(|_| shared.records.remarks.take(&self.arrived.id)).unwrap_or_default();
        shared.spend.ledger.reject(class, self.arrived.created_ms, || GenerationRecord {
            guardrail_actions: remarks.guardrail_actions.into_iter().map(str::to_owned).collect(),
            generation_us: Some(shared.clock.unix_millis().saturating_sub(self.arrived.created_ms) * 1_000),
            ..self.to_record()
        });
    }

    fn to_record(&self) -> GenerationRecord {
        let arrived = self.arrived;
        let account = self.principal.map(Principal::account);
        let message = self.message.unwrap_or_default();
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
            error_message: message.to_owned(),
            failure_cause: self.cause.map_or("", |cause| FailureCause::LABELS[cause as usize]).to_owned(),
            ..GenerationRecord::default()
        };
        shorten(&mut record);
        if record.external_user.is_none() {
            record.error_message = without_user(message);
        }
        record
    }
}

/// The message of a limit names its end user. An erasure finds that name only in a record that has the user.
fn without_user(message: &str) -> String {
    match message.split_once("the user `") {
        Some((before, rest)) => format!("{before}the user{}", rest.split_once('`').map_or("", |(_, after)| after)),
        None => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_a_user_is_removed_from_a_message() {
        assert_eq!(without_user("The limit of the user `ann` in `lab` is used up."), "The limit of the user in `lab` is used up.");
        assert_eq!(without_user("The limit of `lab` is used up."), "The limit of `lab` is used up.");
    }
}
