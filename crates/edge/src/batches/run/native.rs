//! The lines that go to vendors' own batch APIs. They are divided into *jobs*, each of which becomes one batch at one account.
//!
//! A line that its vendor does not serve has no result from here. It then runs like any other, at the normal price.

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use tidegate_quota::{RefusalKind, Reservation};

use super::{LEAST_PAUSE, Pending, Run, Update};
use crate::batches::input::Request;
use crate::batches::record::Stop;
use crate::batches::vendor::{Remote, Vendor, VendorError, unavailable};
use crate::batches::{line, output};
use crate::files::{Result, StoreError, parse};
use crate::pipeline::native::{Destination, Encoded};
use crate::spend::quota::ReservationGuard;

#[derive(Serialize, Deserialize)]
pub(super) struct Job {
    number: u32,
    destination: Destination,
    /// The numbers of its lines.
    pub(super) lines: Vec<u64>,
    /// In micro-dollars.
    highest_cost: u64,
    /// For the next edge to release, if the quota store outlives this one.
    reservation: Option<Reservation>,
    #[serde(skip)]
    held: Option<ReservationGuard>,
    /// When its creation was first tried, in Unix seconds, and how often.
    tried: Option<(u64, u32)>,
    /// The vendor's ID. No client sees it.
    remote: Option<String>,
    /// Batches of the account that looked like it, and were not.
    ruled_out: Vec<String>,
    is_cancelled: bool,
    is_done: bool,
}

/// The lines for one destination that are not in a job yet.
#[derive(Default)]
struct Draft {
    lines: Vec<u64>,
    highest_cost: u64,
    /// As the vendor gets them, and as the client has sent them.
    input: Vec<u8>,
    originals: Vec<u8>,
}

type Step<T> = std::result::Result<T, VendorError>;

impl Job {
    /// Its cost stays reserved until the next edge has the batch.
    pub(super) fn hand_over(self) {
        self.held.into_iter().for_each(ReservationGuard::hand_over);
    }
}

impl Run<'_> {
    /// The jobs that are not done, with their cost reserved. The first run makes them.
    pub(super) async fn jobs(&self) -> Result<Vec<Job>> {
        let is_on = self.worker.shared.state.load().config.providers.iter().any(|provider| provider.native_batches.is_some());
        if self.batch.progress.jobs.is_none() && self.batch.progress.done.is_empty() && is_on && self.stop().is_none() {
            self.update(Update::Jobs(self.make_jobs().await?)).await;
        }
        let (count, mut jobs) = (self.progress.borrow().jobs.unwrap_or(0), Vec::new());
        for number in 0..count {
            jobs.push(self.files.get_json::<Job>(&self.name_of(number, "state")).await?.ok_or(StoreError::Missing)?);
        }
        let is_new = jobs.iter().all(|job| job.tried.is_none());
        jobs.retain(|job| !job.is_done);
        for job in &mut jobs {
            // What a vendor has been sent is paid in any case.
            if self.stop().is_none() && !self.reserve(job).await? && is_new {
                self.update(Update::Stop(Stop::Budget)).await;
            }
        }
        Ok(jobs)
    }

    async fn make_jobs(&self) -> Result<u32> {
        let (mut drafts, mut count) = (BTreeMap::<Destination, Draft>::new(), 0);
        let pending = self.pending().take_while(|_| std::future::ready(self.stop().is_none()));
        let mut encoded = pin!(
            pending.map_ok(|line| async move { Ok((line::encode(self.worker, self.batch, &line.1.body).await, line)) }).try_buffered(8)
        );
        while let Some((encoded, (lines, request))) = encoded.try_next().await? {
            let Some(Encoded { destination, body, highest_cost }) = encoded else { continue };
            let Ok(vendor) = Vendor::at(self.worker, &destination, None) else { continue };
            if drafts.len() == MOST_DESTINATIONS && !drafts.contains_key(&destination) {
                continue;
            }
            let draft = drafts.entry(destination.clone()).or_default();
            Vendor::write_request(vendor.format, &format!("{}-{}", self.batch.id, lines.1 - 1), &destination.path, &body, &mut draft.input);
            let head = serde_json::to_vec(&(lines, &request.custom_id)).unwrap_or_default();
            draft.originals.extend([&head[..], b"\n", &request.body, b"\n"].concat());
            draft.lines.push(lines.1 - 1);
            draft.highest_cost = draft.highest_cost.saturating_add(highest_cost);
            let size = |draft: &Draft| draft.input.len() + draft.originals.len();
            let is_full = drafts.values().map(size).sum::<usize>() > DRAFT_BYTES;
            let largest =
                drafts.iter().max_by_key(|(_, draft)| size(draft)).filter(|_| is_full).map(|(destination, _)| destination.clone());
            if let Some(largest) = largest.and_then(|largest| drafts.remove_entry(&largest)) {
                self.store_job(count, largest).await?;
                count += 1;
            }
        }
        for draft in drafts {
            self.store_job(count, draft).await?;
            count += 1;
        }
        Ok(count)
    }

    async fn store_job(
        &self,
        number: u32,
        (destination, Draft { lines, highest_cost, input, originals }): (Destination, Draft),
    ) -> Result<()> {
        self.fence().await;
        self.files.put(&self.name_of(number, "input"), input.into()).await?;
        self.files.put(&self.name_of(number, "originals"), originals.into()).await?;
        let (reservation, held, tried, remote, ruled_out) = (None, None, None, None, Vec::new());
        self.save(&Job {
            number,
            destination,
            lines,
            highest_cost,
            reservation,
            held,
            tried,
            remote,
            ruled_out,
            is_cancelled: false,
            is_done: false,
        })
        .await
    }

    /// False if a budget has no room for it.
    async fn reserve(&self, job: &mut Job) -> Result<bool> {
        let (shared, state) = (&self.worker.shared, self.worker.shared.state.load_full());
        if let Some(earlier) = job.reservation.take() {
            shared.quotas.gate().cancel(earlier);
            // A budget may have no room for both.
            shared.quotas.gate().all_settled(RELEASE_TIMEOUT).await;
        }
        let (caller, Some((endpoint, _))) = (line::payer(shared, self.batch), job.destination.find(&state)) else { return Ok(true) };
        let place = (state.model(state.endpoint(endpoint).model()), &*state.target(endpoint).provider.info.slug);
        let id = ulid::Ulid::from_parts(shared.clock.unix_millis(), fastrand::u128(..));
        let lifetime = Duration::from_secs((self.batch.expires_at + LATE_RESULTS).saturating_sub(shared.clock.unix_seconds()));
        match shared.quotas.reserve_spend((&caller, &caller.resolve(&state.owners)), place, (id, lifetime), job.highest_cost).await {
            Ok(held) => (job.reservation, job.held) = (held.to_remember(), Some(held)),
            Err(refused) if refused.refusal.kind == RefusalKind::Funds => return Ok(false),
            Err(_) => return Err(StoreError::Failed("its cost cannot be reserved at the moment".to_owned())),
        }
        self.save(job).await.map(|()| true)
    }

    /// Takes each job one step further. Those that are done are removed.
    pub(super) async fn advance(&self, jobs: &mut Vec<Job>) -> Result<()> {
        for job in jobs.iter_mut().filter(|_| !self.worker.draining.is_announced()) {
            let Err(error) = Box::pin(self.step(job)).await else { continue };
            tracing::warn!(batch = self.batch.id, job = job.number, %error, "a provider's own batch makes no progress");
            if self.worker.shared.clock.unix_seconds() > self.batch.expires_at + LATE_RESULTS {
                self.finish(job, "abandoned").await?;
            }
        }
        jobs.retain(|job| !job.is_done);
        Ok(())
    }

    /// Waits until the vendors are to be asked again.
    pub(super) async fn pause(&self) {
        let (was_stopped, every) = (self.stop().is_some(), 2 * self.worker.shared.config.files.takeover_after);
        let stops = async { if was_stopped { std::future::pending().await } else { self.stopped().await } };
        let pause = tokio::time::timeout(every.max(LEAST_PAUSE), stops);
        self.worker.draining.or(pin!(pause)).await;
    }

    async fn step(&self, job: &mut Job) -> Step<()> {
        if job.tried.is_none() && self.stop().is_some() {
            return Ok(self.finish(job, "not_sent").await?);
        }
        let beta = self.batch.headers.iter().find(|(name, _)| name == "anthropic-beta").map(|(_, flags)| flags.as_str());
        let vendor = Vendor::at(self.worker, &job.destination, beta)?;
        let Some(id) = job.remote.clone() else { return self.create(&vendor, job).await };
        let remote = match vendor.get(&id).await {
            // An edge that was lost has deleted it after its results were stored.
            Err(VendorError::Rejected(http::StatusCode::NOT_FOUND)) => return Ok(self.finish(job, "lost").await?),
            remote => remote?,
        };
        if remote.has_ended {
            self.collect(&vendor, job, &remote).await?;
            for path in &remote.stored {
                vendor.delete(path).await?;
            }
            self.finish(job, "ended").await?;
        } else if self.stop().is_some() && !job.is_cancelled {
            vendor.cancel(&id).await?;
            job.is_cancelled = true;
            self.save(job).await?;
        }
        Ok(())
    }

    /// Looks for the batch of an earlier try, and creates one only if there is none.
    async fn create(&self, vendor: &Vendor<'_>, job: &mut Job) -> Step<()> {
        let tag = format!("{}-{}", self.batch.id, job.number);
        if let Some((tried_at, tries)) = job.tried {
            for id in vendor.find(&tag, tried_at, job.lines.len()).await? {
                match if job.ruled_out.contains(&id) { Some(false) } else { self.is_own(vendor, job, &id).await? } {
                    Some(true) => job.remote = Some(id),
                    Some(false) => job.ruled_out.push(id),
                    None => return Ok(()),
                }
                if job.remote.is_some() {
                    return Ok(self.save(job).await?);
                }
            }
            vendor.delete_uploads(&tag).await?;
            if tries >= MOST_TRIES || self.stop().is_some() {
                return Ok(self.finish(job, "not_sent").await?);
            }
        }
        let input = self.files.get(&self.name_of(job.number, "input")).await?.ok_or(StoreError::Missing)?;
        job.tried = Some(job.tried.map_or((self.worker.shared.clock.unix_seconds(), 1), |(at, tries)| (at, tries + 1)));
        self.fence().await;
        self.save(job).await?;
        match vendor.create(&tag, &job.destination.path, &input).await {
            Ok(remote) => job.remote = Some(remote.id),
            Err(error @ VendorError::Rejected(_)) => {
                tracing::warn!(batch = self.batch.id, %error, "a provider rejects a batch, whose lines now run at the normal price");
                drop(vendor.delete_uploads(&tag).await);
                return Ok(self.finish(job, "rejected").await?);
            }
            Err(error) => return Err(error),
        }
        Ok(self.save(job).await?)
    }

    /// `None` while that cannot be told: only the results of Anthropic's batches show whose they are.
    async fn is_own(&self, vendor: &Vendor<'_>, job: &Job, id: &str) -> Step<Option<bool>> {
        if vendor.format == crate::batches::Format::Openai {
            return Ok(Some(true));
        }
        let remote = vendor.get(id).await?;
        let Some(path) = remote.results.filter(|_| remote.has_ended) else { return Ok(None) };
        let first = pin!(vendor.results(&path).await?).try_next().await?.and_then(|line| Vendor::read_result(&line.text?));
        Ok(Some(first.and_then(|(id, _)| self.line_of(&id)).is_some_and(|line| job.lines.contains(&line))))
    }

    /// Stores and charges the vendor's results.
    async fn collect(&self, vendor: &Vendor<'_>, job: &mut Job, remote: &Remote) -> Step<()> {
        let Some(path) = &remote.results else { return Ok(()) };
        let mut pending = self.originals(job).await?;
        let served = vendor.results(path).await?.try_filter_map(|line| {
            let result = line.text.as_ref().and_then(Vendor::read_result);
            std::future::ready(Ok(result.and_then(|(id, body)| Some((body?, pending.remove(&self.line_of(&id)?)?)))))
        });
        // The lines are about to be charged to the same budgets.
        job.held = None;
        let destination = &job.destination;
        let collected = served.try_for_each_concurrent(
            self.worker.shared.config.files.concurrency,
            |(body, (lines, request)): (Bytes, Pending)| async move {
                let response = line::collect(self.worker, self.batch, request.body, destination, body).await;
                let response = response.ok_or_else(|| unavailable("its results cannot be checked at the moment"))?;
                self.update(Update::Results(vec![output::of_response(self.batch, lines, &request.custom_id, response)])).await;
                Ok(())
            },
        );
        let collected = collected.await;
        // After an error, results may still be on their way into the log.
        self.fence().await;
        collected
    }

    /// The lines of a job that have no result, by their numbers.
    async fn originals(&self, job: &Job) -> Result<HashMap<u64, Pending>> {
        let stored = self.files.get(&self.name_of(job.number, "originals")).await?.ok_or(StoreError::Missing)?;
        let (mut parts, mut all, progress) = (stored.split(|byte| *byte == b'\n'), HashMap::new(), self.progress.borrow());
        while let Some((head, body)) = parts.next().zip(parts.next()) {
            let (lines, custom_id): ((u64, u64), String) = parse(head)?;
            all.extend(
                (!progress.is_done(lines.1 - 1)).then(|| (lines.1 - 1, (lines, Request { custom_id, body: stored.slice_ref(body) }))),
            );
        }
        Ok(all)
    }

    async fn finish(&self, job: &mut Job, result: &str) -> Result<()> {
        self.worker.shared.metrics.policy("native_batch", "", result);
        (job.is_done, job.held) = (true, None);
        self.save(job).await
    }

    async fn save(&self, job: &Job) -> Result<()> {
        self.files.put_json(&self.name_of(job.number, "state"), job).await
    }

    /// The number of the line that the vendor knows by this ID.
    fn line_of(&self, id: &str) -> Option<u64> {
        id.strip_prefix(&self.batch.id)?.strip_prefix('-')?.parse().ok()
    }

    fn name_of(&self, job: u32, part: &str) -> String {
        format!("{}jobs/{job}/{part}", self.batch.work_folder())
    }
}

/// Both forms of all lines that wait for their job.
const DRAFT_BYTES: usize = 8 << 20;
const MOST_DESTINATIONS: usize = 16;
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const MOST_TRIES: u32 = 5;
/// Seconds after a batch's expiry in which a vendor's results are still waited for.
const LATE_RESULTS: u64 = 3_600;
