//! Reserves the worst case of a job before a vendor gets it. A job that a budget has no room for goes in parts, one after the other.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Bucket, ForModel};

use super::{Job, LATE_RESULTS};
use crate::batches::record::Stop;
use crate::batches::run::{Run, Update};
use crate::batches::{budget, line};
use crate::files::{Result, StoreError};
use crate::pipeline::generation::Setback;
use crate::spend::quota::{ReservationGuard, ServedBy};

impl Run<'_> {
    /// Puts the jobs that may go on first, and returns their number. The others wait for room.
    pub(super) async fn fund(&self, jobs: &mut Vec<Job>) -> Result<usize> {
        let is_funded = |job: &Job| job.tried.is_some() || job.held.is_some();
        jobs.sort_by_cached_key(|job| !is_funded(job));
        let mut funded = jobs.iter().filter(|job| is_funded(job)).count();
        while self.stop().is_none()
            && let Some(job) = jobs.get_mut(funded)
        {
            let Err((bucket, wanted)) = self.reserve_with_room(job).await? else {
                funded += 1;
                continue;
            };
            let payer = line::payer(&self.worker.shared, self.batch);
            if self.is_time_for_normal_price(job) {
                self.finish(job, "not_sent").await?;
                funded += 1;
            } else if funded > 0 || budget::is_only_reserved(&self.worker.shared, &payer, &bucket, wanted).await {
                return Ok(funded);
            } else if job.lines.len() > 1 {
                let rest = self.halve(job).await?;
                jobs.extend(rest);
                funded += usize::from(jobs[funded].is_done);
            } else {
                self.update(Update::Stop(Stop::Budget)).await;
            }
        }
        Ok(jobs.len())
    }

    /// Moves half of the lines to a new job. The old one loses them first: after a crash they run at the normal price, and never twice.
    async fn halve(&self, job: &mut Job) -> Result<Option<Job>> {
        let mut originals = self.sorted_originals(job).await?;
        originals.retain(|(lines, _)| job.lines.binary_search(&(lines.1 - 1)).is_ok());
        let (first, second) = originals.split_at(originals.len().div_ceil(2));
        match self.draft_of(first).await {
            Some(draft) => *job = self.store_job(job.number, draft).await?,
            None => self.finish(job, "not_sent").await?,
        }
        let Some(draft) = self.draft_of(second).await else { return Ok(None) };
        let number = self.progress.borrow().jobs.unwrap_or(0);
        let rest = self.store_job(number, draft).await?;
        self.update(Update::Jobs(number + 1)).await;
        self.fence().await;
        Ok(Some(rest))
    }

    /// A vendor may take a day. So several lines take at most half of a prepaid balance, and the customer's other requests go on.
    async fn reserve_with_room(&self, job: &mut Job) -> Result<Reserved<()>> {
        let shared = &self.worker.shared;
        let is_prepaid = line::payer(shared, self.batch).account().credits.is_some();
        if is_prepaid && job.lines.len() > 1 {
            match self.hold(job, job.highest_cost.saturating_mul(2)).await? {
                Err(short) if short.0.limit.is_prepaid() => return Ok(Err(short)),
                other => drop(other),
            }
            shared.spend.quotas.gate().all_settled(RELEASE_TIMEOUT).await;
        }
        self.reserve(job).await
    }

    pub(super) async fn reserve(&self, job: &mut Job) -> Result<Reserved<()>> {
        let gate = self.worker.shared.spend.quotas.gate();
        if let Some(earlier) = job.reservation.take() {
            gate.cancel(earlier);
            // A budget may have no room for both.
            gate.all_settled(RELEASE_TIMEOUT).await;
        }
        match self.hold(job, job.highest_cost).await? {
            Ok(Some(held)) => (job.reservation, job.held) = (held.to_remember(), Some(held)),
            other => return Ok(other.map(drop)),
        }
        self.save(job).await.map(Ok)
    }

    /// Holds nothing if the job's endpoint is gone.
    async fn hold(&self, job: &Job, micro_dollars: u64) -> Result<Reserved<Option<ReservationGuard>>> {
        let shared = &self.worker.shared;
        let state = shared.state.load_full();
        let principal = line::payer(shared, self.batch);
        let of_terms = job.destination.terms.as_ref().map(|terms| (terms.model.as_str(), terms.provider.as_str()));
        let target = state.endpoint_by_id(job.destination.endpoint).map(|endpoint| state.target(endpoint));
        let Some((slug, provider)) = of_terms.or(target.map(|target| (&*target.model, target.provider.info.slug.as_str()))) else {
            return Ok(Ok(None));
        };
        let name = job.destination.terms.as_ref().map_or("", |terms| &terms.name);
        let served = ServedBy { model: ForModel { slug, name, is_free: false }, provider };
        let id = ulid::Ulid::from_parts(shared.clock.unix_millis(), fastrand::u128(..));
        let lifetime = Duration::from_secs((self.batch.expires_at + LATE_RESULTS).saturating_sub(shared.clock.unix_seconds()));
        match shared.spend.quotas.reserve_spend(&principal, &principal.resolve(&state.owners), served, id, lifetime, micro_dollars).await {
            Ok(held) => Ok(Ok(Some(held))),
            Err(rejected) if let Some(Setback::OverBudget(bucket, wanted)) = Setback::of_budget(&rejected) => Ok(Err((bucket, wanted))),
            Err(_) => Err(StoreError::Failed("its cost cannot be reserved at the moment".to_owned())),
        }
    }
}

/// The error is the budget that has no room, and the amount.
type Reserved<T> = std::result::Result<T, (Arc<Bucket>, u64)>;

const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
