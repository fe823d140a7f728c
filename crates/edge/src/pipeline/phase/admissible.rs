//! A model request's part in each step of [`admit`](crate::pipeline::admit).

use std::sync::Arc;

use tidegate_routing::Plan;
use tidegate_wire::Texts;

use super::cache::{self, Hit, Lookup};
use super::{ModelRequest, policy, reserve, route};
use crate::active_config::auth::Account;
use crate::error::EdgeError;
use crate::net::offload::offload_if_large;
use crate::pipeline::admit::{Admissible, Subject};
use crate::spend::quota::ReservationGuard;

/// Where the response comes from.
pub(crate) enum Source {
    Providers(Box<Plan>),
    Cache(Box<Hit>),
}

impl Admissible for ModelRequest<'_> {
    type Route = Source;
    type Error = EdgeError;

    #[inline]
    fn apply_policy(&mut self) -> Result<(), EdgeError> {
        policy::run(self)
    }

    #[inline]
    fn subject(&self) -> Subject<'_> {
        let Self { worker, state, principal, account, arrived, call, models, .. } = self;
        // Only a token count can be without a model.
        let model = models.first().map(|model| &state.model(*model).slug);
        Subject {
            worker,
            state,
            principal,
            account,
            id: &arrived.id,
            client: arrived.client,
            model,
            data_regions: &self.policy.preferences().data_regions,
            headers: &self.head.fields,
            call: Some(call),
            is_handshake: false,
        }
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.account = account;
    }

    async fn texts(&mut self) -> Result<Texts, EdgeError> {
        let call = self.call.clone();
        Ok(offload_if_large(call.as_sent().len(), move || call.texts().map(Texts::with_other_strings)).await?)
    }

    async fn replace_texts(&mut self, edited: Texts) -> Result<(), EdgeError> {
        let call = self.call.clone();
        self.call = offload_if_large(edited.document_len(), move || call.with_texts(edited)).await?;
        Ok(())
    }

    #[inline]
    async fn reserve(&mut self) -> Result<ReservationGuard, EdgeError> {
        if cache::may_apply(self) { Box::pin(reserve_with_cache(self)).await } else { reserve::run(self).await }
    }

    #[inline]
    fn route(&mut self) -> Result<Source, EdgeError> {
        match self.hit.take() {
            Some(hit) => Ok(Source::Cache(hit)),
            None => route::run(self).map(Source::Providers),
        }
    }
}

/// A hit needs room only for a request. An entry belongs to the models that the limits have left, so a fallback has entries of its own.
async fn reserve_with_cache(request: &mut ModelRequest<'_>) -> Result<ReservationGuard, EdgeError> {
    let mut lookup = cache::look_up(request).await?;
    let for_hit = if matches!(lookup, Lookup::Hit(..)) { reserve::without_usage(request).await.ok() } else { None };
    let asked = request.models.clone();
    let held = match for_hit {
        Some(held) => held,
        None => reserve::run(request).await?,
    };
    if request.models != asked {
        // Requests that wait for the first entry go on at once.
        drop(lookup);
        lookup = cache::look_up(request).await?;
    }
    // Others must not get a response that this client's credits have cut short.
    if request.policy.paid_output.is_none() {
        cache::apply(request, lookup);
    }
    Ok(held)
}
