//! The guardrails of one request, from its body to the end of its response: built-in rules, external services, metrics and notes.

mod external;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tidegate_guardrails::{Action, Direction, Finding, Redactor, Scanner, StreamFilter};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_wire::{ErrorType, Texts};

use super::admit::Subject;
use crate::active_config::auth::Principal;
use crate::active_config::rules::Guardrails;
use crate::active_config::state::RoutingState;
use crate::context::Retention;
use crate::error::{EdgeError, Fault, QUOTE};
use crate::net::offload::offload;
use crate::shared::{Failed, security};
use crate::worker::Worker;

/// Dropping it reports its findings, however the request ends.
pub(crate) struct Guard {
    worker: Arc<Worker>,
    state: Arc<RoutingState>,
    principal: Arc<Principal>,
    id: Arc<str>,
    client: ClientAddress,
    model: Arc<str>,
    guardrails: Arc<Guardrails>,
    redactor: Redactor,
    /// Why a service has blocked. It may quote the text, so only the client gets it.
    reason: Option<String>,
    /// The number of findings whose actions the record of the request will have.
    remarked: usize,
}

impl Guard {
    /// `None` if the account has no guardrails.
    pub(crate) fn of(&Subject { worker, state, principal, account, id, client, model, .. }: &Subject<'_>) -> Option<Box<Self>> {
        let guardrails = account.rules.as_ref()?.guardrails.clone()?;
        let (kind, owner) = account.workspace.as_ref().map_or(("key", principal.counted_as()), |workspace| ("workspace", workspace));
        let redactor = Redactor::new(worker.shared.storage.derive(&[b"placeholders", kind.as_bytes(), owner.as_bytes()]));
        let worker = Arc::clone(worker);
        let state = Arc::clone(state);
        let principal = Arc::clone(principal);
        let model = model.cloned().unwrap_or_default();
        Some(Box::new(Self {
            worker,
            state,
            principal,
            id: Arc::clone(id),
            client,
            model,
            guardrails,
            redactor,
            reason: None,
            remarked: 0,
        }))
    }

    /// Rejects a request that must stay in a region which a service is not in. `on_error` has no say: a client could otherwise switch a
    /// guardrail off by naming a region.
    pub(crate) fn check_regions(&self, required: &[String]) -> Result<(), EdgeError> {
        self.guardrails.check_regions(required, &self.state.config.defaults.jurisdictions).map_err(|problem| EdgeError::Policy {
            error_type: ErrorType::PermissionDenied,
            reason: "guardrail_outside_region",
            message: format!("This request cannot be checked: {problem}."),
        })
    }

    /// Applies the built-in rules to a request. Services come after this, so that they see placeholders.
    pub(crate) async fn scan_request(&mut self, texts: &mut Texts) -> Result<(), EdgeError> {
        self.check_token_ids(texts)?;
        self.scan(texts, |guardrails| &guardrails.requests).await;
        self.conclude()
    }

    /// Edits a whole response. Services come first, so that they see placeholders.
    pub(crate) async fn check_response(&mut self, texts: &mut Texts) -> Result<(), EdgeError> {
        self.ask_services(texts, Direction::Response).await?;
        self.scan(texts, |guardrails| &guardrails.responses).await;
        self.conclude()
    }

    /// No guardrail can read token IDs. One that reports counts them, and any other rejects them.
    fn check_token_ids(&mut self, texts: &Texts) -> Result<(), EdgeError> {
        let Some(path) = texts.token_ids() else { return Ok(()) };
        for config in self.guardrails.configs.iter().filter(|config| config.scan.requests()) {
            let action = if config.action == Action::Report { Action::Report } else { Action::Block };
            self.redactor.found(&config.name, "token_ids", action, "");
        }
        let Some(Finding { guardrail, .. }) = self.redactor.blocked() else { return Ok(()) };
        let message = format!(
            "The guardrail `{guardrail}` blocked the request, because it cannot read the token IDs in `{path}`. Send text instead. \
             In LangChain's `OpenAIEmbeddings`, set `check_embedding_ctx_length=False`."
        );
        self.remark();
        Err(blocked(message))
    }

    /// Applies the built-in rules.
    async fn scan(&mut self, texts: &mut Texts, scanner: fn(&Guardrails) -> &Scanner) {
        if texts.document_len() < LONG_SCAN {
            return self.redactor.edit_all(scanner(&self.guardrails), texts);
        }
        let guardrails = Arc::clone(&self.guardrails);
        let mut redactor = self.redactor.clone();
        let mut taken = std::mem::take(texts);
        (self.redactor, *texts) = offload(taken.document_len(), move |is_abandoned| {
            redactor.edit_all_until(scanner(&guardrails), &mut taken, &is_abandoned);
            (redactor, taken)
        })
        .await;
    }

    /// Asks the external services that read this direction.
    pub(crate) async fn ask_services(&mut self, texts: &mut Texts, direction: Direction) -> Result<(), EdgeError> {
        let guardrails = Arc::clone(&self.guardrails);
        for config in guardrails
            .configs
            .iter()
            .filter(|config| if direction == Direction::Request { config.scan.requests() } else { config.scan.responses() })
        {
            let Some(check) = &config.external else { continue };
            let checked = tokio::time::timeout(check.timeout, external::ask(self, config, check, texts, direction)).await;
            if let Err(problem) = checked.unwrap_or_else(|_| Err(format!("no response within {:?}", check.timeout))) {
                let shared = &self.worker.shared;
                let result = if check.fails_open { "failed_open" } else { "failed_closed" };
                shared.metrics.policy("guardrail_service", &config.name, result);
                shared
                    .records
                    .notes
                    .add(&self.id, format!("guardrail {}: {result} for the {}: {problem}", config.name, direction.as_str()));
                if !check.fails_open {
                    let message = format!("The guardrail `{}` cannot check the {}. Try again shortly.", config.name, direction.as_str());
                    return Err(EdgeError::Policy { error_type: ErrorType::ProviderOverloaded, reason: "guardrail_unavailable", message });
                }
            }
            self.conclude()?;
        }
        Ok(())
    }

    /// Returns whether the response needs anything.
    pub(crate) fn turn_to_response(&mut self) -> bool {
        self.redactor.turn_to_response();
        self.redactor.has_masked() || self.guardrails.configs.iter().any(|config| config.scan.responses())
    }

    /// Whether the response has a value that its client must not get.
    pub(crate) fn has_filtered_response(&self) -> bool {
        self.redactor.findings().iter().any(|finding| finding.direction == Direction::Response && finding.action != Action::Report)
    }

    /// Whether a service reads responses. A stream is then held back until it is complete.
    pub(crate) fn needs_whole_response(&self) -> bool {
        self.guardrails.has_response_service()
    }

    /// Edits events of a stream, and appends those that are ready to `out`. `None` is the stream's end.
    pub(crate) async fn filter(&mut self, filter: &mut StreamFilter, chunk: Option<&Bytes>, out: &mut BytesMut) -> Result<(), EdgeError> {
        let bytes = chunk.map_or(filter.waiting_bytes(), Bytes::len);
        if bytes < LONG_SCAN {
            filter_events(filter, chunk, &self.guardrails.responses, &mut self.redactor, out)?;
            return self.conclude();
        }
        // Nothing reads the stand-in: the filter comes back, or the stream is dropped.
        let mut taken = std::mem::replace(
            filter,
            StreamFilter::new(tidegate_wire::Api::Chat, tidegate_wire::Framing::Events, tidegate_wire::ApiTexts::stream_texts),
        );
        let guardrails = Arc::clone(&self.guardrails);
        let mut redactor = self.redactor.clone();
        let chunk = chunk.cloned();
        let mut ready = out.split();
        let filtered;
        (filtered, *filter, self.redactor, *out) = Box::pin(offload(bytes, move |_| {
            (filter_events(&mut taken, chunk.as_ref(), &guardrails.responses, &mut redactor, &mut ready), taken, redactor, ready)
        }))
        .await;
        filtered.and_then(|()| self.conclude())
    }

    /// The error for a response that cannot be checked.
    pub(crate) fn unreadable() -> EdgeError {
        let message = "The provider's response is malformed or too large, so guardrails cannot check it.".to_owned();
        EdgeError::Policy { error_type: ErrorType::ProviderUnavailable, reason: "guardrail_unavailable", message }
    }

    /// Counts the error with which the response was withheld.
    pub(crate) fn count_failure(&self, error: &EdgeError, fault: &Fault) {
        // No provider has written its message.
        let request = Failed {
            id: &self.id,
            principal: Some(&self.principal),
            model: &self.model,
            retention: Retention::OnThisEdge,
            is_impatient: false,
        };
        self.worker.shared.count_failure(&request, error, fault);
    }

    /// What was found so far, for a header.
    pub(crate) fn summary(&self) -> Option<String> {
        let each = |finding: &Finding| format!("{}/{}={}", finding.guardrail, finding.detector, finding.action.as_str());
        self.redactor.findings().iter().take(MAX_LISTED).map(each).reduce(|list, one| format!("{list}, {one}"))
    }

    /// Ends a check.
    fn conclude(&mut self) -> Result<(), EdgeError> {
        self.remark();
        self.verdict()
    }

    /// Notes the actions of new findings now, because the record can be written before this guard is dropped.
    fn remark(&mut self) {
        let findings = self.redactor.findings();
        if findings.len() > self.remarked {
            self.remarked = findings.len();
            let actions: BTreeSet<Action> = findings.iter().map(|finding| finding.action).collect();
            let actions = actions.into_iter().map(Action::as_str).collect();
            self.worker.shared.records.remarks.edit(&self.id, |remarks| remarks.guardrail_actions = actions);
        }
    }

    fn verdict(&self) -> Result<(), EdgeError> {
        let Some(Finding { guardrail, detector, direction, .. }) = self.redactor.blocked() else { return Ok(()) };
        let place = self.redactor.blocked_place().map(|place| format!(" in {place}")).unwrap_or_default();
        let advice = match direction {
            Direction::Request => {
                " Remove the value there. A client that resends its history must drop that message, or start a new conversation."
            }
            Direction::Response => "",
        };
        let direction = direction.as_str();
        Err(blocked(match &self.reason {
            Some(reason) => format!("The guardrail `{guardrail}` blocked the {direction}{QUOTE}{reason}"),
            None => format!("The guardrail `{guardrail}` blocked the {direction}, because it found `{detector}`{place}.{advice}"),
        }))
    }
}

fn blocked(message: String) -> EdgeError {
    EdgeError::Policy { error_type: ErrorType::ContentPolicyViolation, reason: "guardrail_blocked", message }
}

fn filter_events(
    filter: &mut StreamFilter,
    chunk: Option<&Bytes>,
    scanner: &Scanner,
    redactor: &mut Redactor,
    out: &mut BytesMut,
) -> Result<(), EdgeError> {
    match chunk {
        Some(chunk) => filter.push(chunk, scanner, redactor, out).map_err(|_| Guard::unreadable())?,
        None => filter.finish(scanner, redactor, out),
    }
    Ok(())
}

impl Drop for Guard {
    fn drop(&mut self) {
        for finding @ Finding { guardrail, detector, action, direction, values } in self.redactor.findings() {
            self.worker.shared.metrics.finding(finding);
            let note = format!("guardrail {guardrail}: {values} × {detector} in the {}, action {}", direction.as_str(), action.as_str());
            self.worker.shared.records.notes.add(&self.id, note);
        }
        if let Err(blocked) = self.verdict() {
            security::denied(self.client, Some(&self.principal), Some(&self.model), &self.id, &blocked.plain_fault(false));
        }
    }
}

/// From this many bytes on, a text full of candidates takes milliseconds.
pub(crate) const LONG_SCAN: usize = 64 * 1024;
const MAX_LISTED: usize = 16;
