//! The one admission sequence. Model requests, token counts and MCP messages all pass it, and only it issues the [`Permit`] without which none of
//! them can be sent.
//!
//! | step | why it is here |
//! |---|---|
//! | policy | it needs nothing but the request |
//! | user | limits need the person's counters |
//! | built-in guardrails | they are free, and what they block uses no limit |
//! | limits | the response cache is part of this step, because a limit may change the model |
//! | route | |
//! | guardrail services | they are paid for, so they see only requests that would be sent |

use std::sync::Arc;

use tidegate_guardrails::Direction;
use tidegate_http::Fields;
use tidegate_runtime::client_address::ClientAddress;
use tidegate_wire::{Call, ErrorType, Texts};

use super::guarding::Guard;
use super::user::{end_user, own_account};
use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::spend::quota::ReservationGuard;
use crate::worker::Worker;

/// Proof that a request may be sent to a provider.
#[derive(Clone, Copy)]
pub(crate) struct Permit(());

impl Permit {
    /// For a request that the gateway has written itself, such as a probe or a handshake.
    pub(crate) const WITHOUT_CLIENT_DATA: Self = Self(());
}

/// What a kind of request contributes to the steps. Their order is not its concern.
pub(crate) trait Admissible {
    /// Where it goes.
    type Route;
    type Error: From<EdgeError>;

    /// Rejects what the effective policy forbids.
    fn apply_policy(&mut self) -> Result<(), Self::Error>;
    fn subject(&self) -> Subject<'_>;
    /// Replaces the account by that of a person or an end user.
    fn charge_to(&mut self, account: Arc<Account>);
    /// Everything of the client's that will be sent.
    async fn texts(&mut self) -> Result<Texts, Self::Error>;
    async fn replace_texts(&mut self, edited: Texts) -> Result<(), Self::Error>;
    async fn reserve(&mut self) -> Result<ReservationGuard, Self::Error>;
    fn route(&mut self) -> Result<Self::Route, Self::Error>;
}

/// Who asks, and for what.
pub(crate) struct Subject<'a> {
    pub(crate) worker: &'a Arc<Worker>,
    pub(crate) state: &'a Arc<RoutingState>,
    pub(crate) principal: &'a Arc<Principal>,
    pub(crate) account: &'a Arc<Account>,
    pub(crate) id: &'a Arc<str>,
    pub(crate) client: ClientAddress,
    pub(crate) model: Option<&'a Arc<str>>,
    /// Those of the account, and those that the request adds.
    pub(crate) data_regions: &'a [String],
    /// These may name an end user.
    pub(crate) headers: &'a Fields,
    pub(crate) call: Option<&'a Call>,
    /// No limit counts it and it has no content, so no guardrail service is paid to read it.
    pub(crate) is_handshake: bool,
}

/// A request that has passed all steps.
pub(crate) struct Admitted<Route> {
    pub(crate) permit: Permit,
    pub(crate) route: Route,
    pub(crate) held: ReservationGuard,
    /// It has checked the request. The response is still to be passed through it.
    pub(crate) guard: Option<Box<Guard>>,
}

/// Waits only if a guardrail applies, or if a store has to be asked.
#[inline]
pub(crate) async fn admit<R: Admissible>(request: &mut R) -> Result<Admitted<R::Route>, R::Error> {
    request.apply_policy()?;
    let Subject { worker, principal, account, .. } = request.subject();
    if worker.shared.spend.ledger.is_unwritable() && account.limits.as_ref().is_some_and(|limits| limits.has_spend_limit()) {
        return Err(cannot_record().into());
    }
    let scanned = if account.rules.is_some() || principal.is_person() { Box::pin(before_limits(request)).await? } else { None };
    let mut held = request.reserve().await?;
    let route = request.route()?;
    let guard = match scanned {
        None => None,
        // Without the count, a client could have a service read requests that it blocks without any limit.
        Some(scanned) => Some(Box::pin(after_limits(request, scanned)).await.inspect_err(|_| held.settle_as_request())?),
    };
    Ok(Admitted { permit: Permit(()), route, held, guard })
}

/// A restart would give its budget back what it spends now.
#[cold]
fn cannot_record() -> EdgeError {
    let message =
        "This gateway cannot record usage at the moment, so it serves no API key that has a budget or credits. Try again shortly.";
    EdgeError::Policy { error_type: ErrorType::ProviderOverloaded, reason: "ledger_unavailable", message: message.to_owned() }
}

type Scanned = (Box<Guard>, Box<Texts>);

async fn before_limits<R: Admissible>(request: &mut R) -> Result<Option<Scanned>, R::Error> {
    let Subject { worker, state, principal, account, headers, call, .. } = request.subject();
    let own = own_account(&worker.shared, state, principal, account, end_user(account, headers, call).as_deref()).await?;
    if let Some(own) = own {
        request.charge_to(own);
    }
    let Some(mut guard) = Guard::of(&request.subject()) else { return Ok(None) };
    guard.check_regions(request.subject().data_regions)?;
    let mut texts = request.texts().await?;
    guard.scan_request(&mut texts).await?;
    Ok(Some((guard, Box::new(texts))))
}

async fn after_limits<R: Admissible>(request: &mut R, (mut guard, mut texts): Scanned) -> Result<Box<Guard>, R::Error> {
    if !request.subject().is_handshake {
        guard.ask_services(&mut texts, Direction::Request).await?;
    }
    if texts.is_edited() {
        request.replace_texts(*texts).await?;
    }
    Ok(guard)
}
