//! The lines that go to vendors' own batch APIs. They are divided into *jobs*, each of which becomes one batch at one account.
//!
//! A line that its vendor does not serve has no result from here. It then runs like any other, at the normal price.

mod funding;

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use tidegate_http::Fields;
use tidegate_quota::Reservation;

use super::{LEAST_PAUSE, Pending, Run, Update};
use crate::active_config::auth::Keys;
use crate::active_config::state::RoutingState;
use crate::batches::input::Request;
use crate::batches::memory::LineSizes;
use crate::batches::record::Format;
use crate::batches::vendor::{Remote, Vendor, VendorError, unavailable};
use crate::batches::{line, output};
use crate::files::{Result, StoreError, parse};
use crate::net::memory::Room;
use crate::pipeline::receive::hints_of;
use crate::pipeline::vendor_batch::Encoded;
use crate::pipeline::vendor_batch_terms::{Access, Destination};
use crate::provider_headers::Caller;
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
    /// How this edge has last reached the vendor. It still works when the configuration no longer has it.
    #[serde(skip)]
    access: Option<Access>,
    /// When its creation was first tried, in Unix seconds, and how often.
    tried: Option<(u64, u32)>,
    /// While the vendor's queue is full: the time of the next try, and the seconds before it.
    #[serde(skip)]
    next_try: u64,
    #[serde(skip)]
    queue_pause: u64,
    /// The configuration and the keys that its lines were last checked against.
    #[serde(skip)]
    checked: (Weak<RoutingState>, Weak<Keys>),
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

impl Draft {
    fn add(&mut self, batch: &str, format: Format, (lines, request): &Pending, encoded: &Encoded) {
        Vendor::write_request(format, &format!("{batch}-{}", lines.1 - 1), &encoded.destination.path, &encoded.body, &mut self.input);
        let head = serde_json::to_vec(&(lines, &request.custom_id)).unwrap_or_default();
        self.originals.extend([&head[..], b"\n", &request.body, b"\n"].concat());
        self.lines.push(lines.1 - 1);
        self.highest_cost = self.highest_cost.saturating_add(encoded.highest_cost);
    }
}

impl Job {
    /// Its cost stays reserved until the next edge has the batch.
    pub(super) fn hand_over(self) {
        self.held.into_iter().for_each(ReservationGuard::hand_over);
    }
}

impl Run<'_> {
    /// The jobs that are not done. The first run makes them.
    pub(super) async fn jobs(&self) -> Result<Vec<Job>> {
        let is_on = self.worker.shared.state.load().config.providers.iter().any(|provider| provider.native_batches.is_some());
        let checked = if self.batch.progress.jobs.is_none() { self.in_force() } else { Default::default() };
        if self.batch.progress.jobs.is_none() && self.batch.progress.done.is_empty() && is_on && self.stop().is_none() {
            self.update(Update::Jobs(self.make_jobs().await?)).await;
        }
        let count = self.progress.borrow().jobs.unwrap_or(0);
        let mut jobs = Vec::new();
        for number in 0..count {
            jobs.push(self.files.get_json::<Job>(&self.name_of(number, "state")).await?.ok_or(StoreError::Missing)?);
        }
        jobs.retain(|job| !job.is_done);
        for job in &mut jobs {
            job.checked = checked.clone();
            // What a vendor has been sent is paid in any case.
            if job.tried.is_some() || job.reservation.is_some() {
                drop(self.reserve(job).await?);
            }
        }
        Ok(jobs)
    }

    async fn make_jobs(&self) -> Result<u32> {
        let mut drafts = Vec::<(Destination, Draft)>::new();
        let mut count = 0;
        let pending = self.pending().take_while(|_| std::future::ready(self.stop().is_none()));
        let mut encoded = pin!(
            pending.map_ok(|line| async move { Ok((line::encode(self.worker, self.batch, &line.1.body).await, line)) }).try_buffered(8)
        );
        while let Some((encoded, line)) = encoded.try_next().await? {
            let Some((format, encoded)) = self.with_format(encoded) else { continue };
            let at = drafts.iter().position(|(other, _)| *other == encoded.destination).unwrap_or(drafts.len());
            if at == MOST_DESTINATIONS {
                continue;
            } else if at == drafts.len() {
                drafts.push((encoded.destination.clone(), Draft::default()));
            }
            drafts[at].1.add(&self.batch.id, format, &line, &encoded);
            let size = |at: &usize| drafts[*at].1.input.len() + drafts[*at].1.originals.len();
            let is_full = (0..drafts.len()).map(|at| size(&at)).sum::<usize>() > DRAFT_BYTES;
            if let Some(largest) = (0..drafts.len()).max_by_key(size).filter(|_| is_full) {
                self.store_job(count, drafts.remove(largest)).await?;
                count += 1;
            }
        }
        for draft in drafts {
            self.store_job(count, draft).await?;
            count += 1;
        }
        Ok(count)
    }

    /// `None` if the line goes to no vendor's batch.
    fn with_format(&self, encoded: Option<Encoded>) -> Option<(Format, Encoded)> {
        let encoded = encoded?;
        let access = encoded.destination.accesses(&self.worker.shared.state.load()).into_iter().next()?;
        Some((Vendor::at(self.worker, &access, None, None).format, encoded))
    }

    fn in_force(&self) -> (Weak<RoutingState>, Weak<Keys>) {
        (Arc::downgrade(&self.worker.shared.state.load()), Arc::downgrade(&self.worker.shared.access.keys.load()))
    }

    /// No vendor has its lines yet, so the present policy, terms and credential hold. Those that no longer go with the others run like any line.
    async fn check_again(&self, job: &mut Job) -> Result<()> {
        let (state, keys) = self.in_force();
        if state.ptr_eq(&job.checked.0) && keys.ptr_eq(&job.checked.1) {
            return Ok(());
        }
        let Some((destination, draft)) = self.draft_of(&self.sorted_originals(job).await?).await else {
            return self.finish(job, "not_sent").await;
        };
        self.fence().await;
        self.files.put(&self.name_of(job.number, "input"), draft.input.into()).await?;
        job.destination = destination;
        job.lines = draft.lines;
        job.highest_cost = draft.highest_cost;
        self.save(job).await?;
        job.checked = (state, keys);
        Ok(())
    }

    async fn sorted_originals(&self, job: &Job) -> Result<Vec<Pending>> {
        let mut originals: Vec<Pending> = self.originals(job).await?.into_values().collect();
        originals.sort_by_key(|(lines, _)| *lines);
        Ok(originals)
    }

    /// Those of the lines that go where the first one goes.
    async fn draft_of(&self, lines: &[Pending]) -> Option<(Destination, Draft)> {
        let mut draft = Draft::default();
        let mut destination = None;
        for line in lines {
            if let Some((format, encoded)) = self.with_format(line::encode(self.worker, self.batch, &line.1.body).await)
                && *destination.get_or_insert_with(|| encoded.destination.clone()) == encoded.destination
            {
                draft.add(&self.batch.id, format, line, &encoded);
            }
        }
        Some((destination?, draft))
    }

    async fn store_job(
        &self,
        number: u32,
        (destination, Draft { lines, highest_cost, input, originals }): (Destination, Draft),
    ) -> Result<Job> {
        self.fence().await;
        self.files.put(&self.name_of(number, "input"), input.into()).await?;
        self.files.put(&self.name_of(number, "originals"), originals.into()).await?;
        let job = Job {
            number,
            destination,
            lines,
            highest_cost,
            reservation: None,
            held: None,
            access: None,
            tried: None,
            next_try: 0,
            queue_pause: 0,
            checked: Default::default(),
            remote: None,
            ruled_out: Vec::new(),
            is_cancelled: false,
            is_done: false,
        };
        self.save(&job).await?;
        Ok(job)
    }

    /// Takes each job one step further. Those that are done are removed.
    pub(super) async fn advance(&self, jobs: &mut Vec<Job>) -> Result<()> {
        let funded = Box::pin(self.fund(jobs)).await?;
        for job in jobs[..funded].iter_mut().filter(|job| !job.is_done && !self.worker.draining.is_announced()) {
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
        let was_stopped = self.stop().is_some();
        let every = 2 * self.worker.shared.config.files.takeover_after;
        let stops = async { if was_stopped { std::future::pending().await } else { self.stopped().await } };
        let pause = tokio::time::timeout(every.max(LEAST_PAUSE), stops);
        self.worker.draining.or(pin!(pause)).await;
    }

    async fn step(&self, job: &mut Job) -> Step<()> {
        if job.tried.is_none() && self.stop().is_some() {
            return Ok(self.finish(job, "not_sent").await?);
        }
        if self.worker.shared.clock.unix_seconds() < job.next_try {
            return Ok(());
        }
        if job.tried.is_none() {
            Box::pin(self.check_again(job)).await?;
        }
        if job.is_done {
            return Ok(());
        }
        let Some(id) = job.remote.clone() else {
            let access = job.destination.accesses(&self.worker.shared.state.load()).into_iter().next();
            // The terms are those of one account. If it is gone before anything was sent, the lines run like any others.
            let Some(access) = access.filter(|access| access.is_original || job.tried.is_some()) else {
                return if job.tried.is_some() { Err(not_configured()) } else { Ok(self.finish(job, "not_sent").await?) };
            };
            let vendor = self.vendor(&access);
            job.access = Some(access);
            return self.create(&vendor, job).await;
        };
        let Some((vendor, remote)) = self.find(job, &id).await? else { return Ok(self.finish(job, "lost").await?) };
        if remote.has_found_queue_full {
            self.delete(&vendor, &remote).await?;
            job.ruled_out.push(id);
            self.await_queue(job).await?;
        } else if remote.has_ended {
            self.collect(&vendor, job, &remote).await?;
            self.delete(&vendor, &remote).await?;
            self.finish(job, "ended").await?;
        } else if self.stop().is_some() && !job.is_cancelled {
            vendor.cancel(&id).await?;
            job.is_cancelled = true;
            self.save(job).await?;
        }
        Ok(())
    }

    /// A credential that may not delete must not hold the results back.
    async fn delete(&self, vendor: &Vendor<'_>, remote: &Remote) -> Step<()> {
        for path in &remote.stored {
            match vendor.delete(path).await {
                Err(error @ VendorError::Rejected(_)) => {
                    tracing::warn!(batch = self.batch.id, %error, path, "a provider refused to delete a batch's data; allow its \
                        credential to delete files");
                }
                deleted => deleted?,
            }
        }
        Ok(())
    }

    /// Asks each credential that may be of the batch's account. `None` if the vendor no longer has the batch.
    async fn find(&self, job: &mut Job, id: &str) -> Step<Option<(Vendor<'_>, Remote)>> {
        let mut error = not_configured();
        let accesses = job.destination.accesses(&self.worker.shared.state.load());
        for access in accesses.into_iter().chain(job.access.clone()) {
            let vendor = self.vendor(&access);
            match vendor.get(id).await {
                Ok(remote) => {
                    job.access = Some(access);
                    return Ok(Some((vendor, remote)));
                }
                // An edge that was lost has deleted it after its results were stored.
                Err(VendorError::Rejected(StatusCode::NOT_FOUND))
                    if access.is_original || job.lines.iter().any(|line| self.progress.borrow().is_done(*line)) =>
                {
                    return Ok(None);
                }
                Err(other) => error = other,
            }
        }
        Err(error)
    }

    fn vendor(&self, access: &Access) -> Vendor<'_> {
        let beta = self.batch.headers.iter().find(|(name, _)| name == "anthropic-beta").map(|(_, flags)| flags.as_str());
        let state = self.worker.shared.state.load();
        let principal = line::payer(&self.worker.shared, self.batch);
        let fields = Fields::of(self.batch.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())));
        // They were valid when the batch was created.
        let hints = hints_of(&fields, &principal.resolve(&state.owners), &state).unwrap_or_default();
        Vendor::at(
            self.worker,
            access,
            beta,
            Some(Caller { state: &state, principal: &principal, hints: &hints, request_id: &self.batch.id }),
        )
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
            Err(VendorError::Busy) => {
                drop(vendor.delete_uploads(&tag).await);
                return Ok(self.await_queue(job).await?);
            }
            Err(error) => return Err(error),
        }
        Ok(self.save(job).await?)
    }

    /// The vendor's queue has no room for a job. It is sent again later, unless it is time to run its lines at the normal price.
    async fn await_queue(&self, job: &mut Job) -> Result<()> {
        if self.is_time_for_normal_price(job) {
            return self.finish(job, "queue_full").await;
        }
        let now = self.worker.shared.clock.unix_seconds();
        job.remote = None;
        job.tried = None;
        job.queue_pause = (2 * job.queue_pause + 1).min(LONGEST_QUEUE_PAUSE);
        job.next_try = now + job.queue_pause;
        self.save(job).await
    }

    /// Whether a job that is not sent has waited for too long.
    fn is_time_for_normal_price(&self, job: &Job) -> bool {
        let state = self.worker.shared.state.load();
        let access = job.access.clone().or_else(|| job.destination.accesses(&state).into_iter().next());
        let slug = access.as_ref().map(|access| &access.provider.info.slug);
        let provider = state.config.providers.iter().find(|provider| Some(&provider.info.slug) == slug);
        let may_pay_more = provider.and_then(|provider| provider.native_batches).is_none_or(|native| native.full_price_fallback);
        may_pay_more && self.worker.shared.clock.unix_seconds() + LEAST_TIME_AT_VENDOR > self.batch.expires_at
    }

    /// `None` while that cannot be told: only the results of Anthropic's batches show whose they are.
    async fn is_own(&self, vendor: &Vendor<'_>, job: &Job, id: &str) -> Step<Option<bool>> {
        if vendor.format == Format::Openai {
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
        let state = Arc::clone(&job.access.as_ref().ok_or_else(not_configured)?.state);
        let destination = job.destination.clone();
        let shared = Arc::clone(&self.worker.shared);
        let agreed = tidegate_runtime::spawn_blocking(move || destination.agreed(state, &shared)).await.map_err(unavailable)?;
        let agreed = &agreed.ok_or_else(not_configured)?;
        let mut pending = self.originals(job).await?;
        let served = vendor.results(path).await?.try_filter_map(|line| {
            let result = line.text.as_ref().and_then(Vendor::read_result);
            std::future::ready(Ok(result.and_then(|(id, body)| Some((body?, pending.remove(&self.line_of(&id)?)?)))))
        });
        // The lines are about to be charged to the same budgets.
        job.held = None;
        let admitted = served.and_then(|(body, line)| async move { Ok((self.room(LineSizes::of_result(body.len())).await, body, line)) });
        let collected = admitted.try_for_each_concurrent(
            self.worker.shared.config.files.concurrency,
            |(room, body, (lines, request)): (Room, Bytes, Pending)| async move {
                let response = line::collect(self.worker, self.batch, request.body, agreed, body).await;
                let response = response.ok_or_else(|| unavailable("its results cannot be checked at the moment"))?;
                self.update(Update::Results(vec![output::of_response(self.batch, lines, &request.custom_id, response)])).await;
                drop(room);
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
        let mut parts = stored.split(|byte| *byte == b'\n');
        let mut all = HashMap::new();
        let progress = self.progress.borrow();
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
        job.is_done = true;
        job.held = None;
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

fn not_configured() -> VendorError {
    unavailable("its provider or its endpoint is no longer configured")
}

/// Both forms of all lines that wait for their job.
const DRAFT_BYTES: usize = 8 << 20;
const MOST_DESTINATIONS: usize = 16;
const MOST_TRIES: u32 = 5;
/// In seconds, as is the next. A vendor may take 24 hours, but rarely takes half of that.
const LEAST_TIME_AT_VENDOR: u64 = 12 * 3_600;
const LONGEST_QUEUE_PAUSE: u64 = 600;
/// Seconds after a batch's expiry in which a vendor's results are still waited for.
const LATE_RESULTS: u64 = 3_600;
