//! What is stored of a batch besides its lines and results.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use tidegate_admin::read::BatchSummary;
use tidegate_ledger::Money;

use super::input::Problem;
use crate::active_config::auth::Owners;
use crate::files::{Content, File, Files, Owner, Result};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// A ULID.
    pub(crate) id: String,
    pub(crate) format: Format,
    /// The path that all lines call.
    pub(crate) endpoint: String,
    pub(crate) owner: Owner,
    /// The ID of the API key; empty for anonymous clients.
    pub(crate) key: String,
    pub(crate) key_name: String,
    pub(crate) workspace: Option<String>,
    /// From where it was submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client_address: Option<IpAddr>,
    /// The headers of its creation that every line gets.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) metadata: Option<BTreeMap<String, String>>,
    /// `None` if the requests came inline.
    pub(crate) input_file: Option<String>,
    pub(crate) input: Content,
    /// In Unix seconds, as are all times here.
    pub(crate) created_at: u64,
    /// No line begins after this.
    pub(crate) expires_at: u64,
    /// For how many seconds results are kept.
    pub(crate) results_for: u64,
    /// When this record is deleted.
    pub(crate) kept_until: u64,
    pub(crate) progress: Progress,
}

/// Whose API the lines and results follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    Openai,
    Anthropic,
}

/// The state of a batch after an entry of its log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The number of that entry, from 1.
    pub(super) entry: u64,
    /// The run that wrote it.
    pub(super) writer: u64,
    /// `None` until all lines are found valid.
    pub(crate) total: Option<u32>,
    /// The lines with a result, as ranges of their numbers: from the first to after the last.
    pub(super) done: Vec<(u64, u64)>,
    /// The number of vendors' own batches that it has been divided into.
    pub(super) jobs: Option<u32>,
    pub(crate) succeeded: u32,
    /// The lines that these have served.
    pub(crate) native: u32,
    pub(crate) failed: u32,
    /// Not run, because of `stop`.
    pub(crate) skipped: u32,
    /// In picodollars, as a decimal integer.
    pub(super) charged: String,
    pub(crate) input_tokens: u64,
    pub(crate) cached_tokens: u64,
    pub(crate) output_tokens: u64,
    pub(crate) reasoning_tokens: u64,
    pub(crate) began_at: Option<u64>,
    pub(crate) stop: Option<(Stop, u64)>,
    pub(crate) finalizing_at: Option<u64>,
    pub(crate) ended_at: Option<u64>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) output: Option<File>,
    pub(crate) errors: Option<File>,
}

/// Why a batch does not run all its lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stop {
    Cancelled,
    Expired,
    Revoked,
    /// The key's data may no longer be in this store.
    Policy,
    Budget,
    Invalid,
    InputLost,
}

impl Stop {
    /// The code and the message of its error.
    pub(crate) fn error(self) -> (&'static str, &'static str) {
        match self {
            Self::Cancelled => ("batch_cancelled", "The batch was cancelled."),
            Self::Expired => ("batch_expired", "The batch or its input file expired before all lines had run."),
            Self::Revoked => ("key_revoked", "The API key of the batch was revoked, or has lost its access."),
            Self::Policy => ("data_policy", "The retention or residency of the API key no longer allows batches here."),
            Self::Budget => (
                "budget_exhausted",
                "A budget that applies to the API key ran out. Submit the lines with this error again when budget is available.",
            ),
            Self::Invalid => ("invalid_input", "The input has invalid lines, so none was run."),
            Self::InputLost => ("input_lost", "A part of the input or of the results of the batch is no longer stored."),
        }
    }
}

impl Batch {
    /// The batch whose record has this name, with its latest progress.
    pub(crate) async fn read(files: &Files, name: &str, now: u64) -> Result<Option<Self>> {
        let Some(created) = files.get_json::<Self>(name).await?.filter(|batch| batch.kept_until > now) else { return Ok(None) };
        if created.progress.ended_at.is_some() {
            return Ok(Some(created));
        }
        let Some(mut open) = files.get_json::<Self>(&created.open_name()).await? else {
            // It has ended between the two reads.
            return files.get_json(name).await;
        };
        open.progress.stop = open.progress.stop.or(open.cancelled_at(files).await?.map(|at| (Stop::Cancelled, at)));
        Ok(Some(open))
    }

    /// Stores a new batch, and has this edge begin it.
    pub(crate) async fn create(&self, files: &Files) -> Result<()> {
        files.delete_after(self.kept_until, &[self.name(), self.open_name(), self.work_folder()]).await?;
        files.put_json(&self.open_name(), self).await?;
        files.put_json(&self.name(), self).await?;
        files.created.lock().push(self.open_name());
        files.changed.notify_one();
        Ok(())
    }

    pub(crate) async fn cancel(&mut self, files: &Files, now: u64) -> Result<()> {
        if self.progress.stop.is_none() && self.progress.ended_at.is_none() {
            files.put_json(&format!("{}cancel", self.work_folder()), &now).await?;
            self.progress.stop = Some((Stop::Cancelled, now));
            if self.progress.entry == 0 {
                files.cancelled.lock().push(self.open_name());
                files.changed.notify_one();
            }
        }
        Ok(())
    }

    pub(super) async fn cancelled_at(&self, files: &Files) -> Result<Option<u64>> {
        files.get_json(&format!("{}cancel", self.work_folder())).await
    }

    pub(crate) fn name_of(owner: &Owner, format: Format, id: &str) -> String {
        format!("batches/{}/{}{id}", owner.key, if format == Format::Openai { "openai/" } else { "anthropic/" })
    }

    pub(crate) fn name(&self) -> String {
        Self::name_of(&self.owner, self.format, &self.id)
    }

    pub(crate) fn open_folder(owner: &Owner) -> String {
        format!("open/{}/", owner.workspace)
    }

    pub(super) fn open_name(&self) -> String {
        Self::open_folder(&self.owner) + &self.id
    }

    pub(super) fn work_folder(&self) -> String {
        format!("work/{}/", self.id)
    }

    pub(crate) fn public_id(&self) -> String {
        format!("{}{}", self.format.id_prefix(), self.id)
    }

    /// In the words of OpenAI's API.
    pub(crate) fn status(&self) -> &'static str {
        let Progress { total, stop, finalizing_at, ended_at, .. } = &self.progress;
        match (ended_at, stop.map(|(stop, _)| stop)) {
            (Some(_), None) => "completed",
            (Some(_), Some(Stop::Cancelled | Stop::Revoked | Stop::Policy)) => "cancelled",
            (Some(_), Some(Stop::Expired)) => "expired",
            (Some(_), Some(Stop::Budget | Stop::Invalid | Stop::InputLost)) => "failed",
            (None, Some(Stop::Cancelled | Stop::Revoked | Stop::Policy)) => "cancelling",
            (None, _) if finalizing_at.is_some() => "finalizing",
            (None, _) if total.is_some() => "in_progress",
            (None, _) => "validating",
        }
    }

    pub(crate) fn summary(&self, region: &str, owners: &Owners) -> BatchSummary {
        let progress = &self.progress;
        BatchSummary {
            id: self.public_id(),
            region: region.to_owned(),
            key: self.key_name.clone(),
            organisation: self.workspace.as_deref().and_then(|name| owners.organisation_of(name)).map(str::to_owned),
            workspace: self.workspace.clone(),
            endpoint: self.endpoint.clone(),
            status: self.status().to_owned(),
            reason: progress
                .stop
                .filter(|(stop, _)| !matches!(stop, Stop::Cancelled | Stop::Expired))
                .map(|(stop, _)| stop.error().0.to_owned()),
            created_at: self.created_at,
            total: progress.total.unwrap_or(0),
            completed: progress.succeeded,
            failed: progress.failed + progress.skipped,
            native: progress.native,
            cost_usd: progress.charged().approximate_usd(),
        }
    }
}

impl Format {
    pub(crate) fn id_prefix(self) -> &'static str {
        match self {
            Self::Openai => "batch_",
            Self::Anthropic => "msgbatch_",
        }
    }
}

impl Progress {
    /// For a batch whose lines were checked when they came.
    pub(crate) fn of_valid(total: u32, now: u64) -> Self {
        Self { total: Some(total), began_at: Some(now), ..Self::default() }
    }

    pub(crate) fn charged(&self) -> Money {
        Money::from_picodollars(self.charged.parse().unwrap_or(0))
    }

    pub(super) fn is_done(&self, line: u64) -> bool {
        self.done.get(self.done.partition_point(|(_, end)| *end <= line)).is_some_and(|(start, _)| *start <= line)
    }

    /// `lines` has the number of a line, and those of the blank lines before it, so that ranges join.
    pub(super) fn mark_done(&mut self, lines: (u64, u64)) {
        self.done.insert(self.done.partition_point(|other| *other < lines), lines);
        self.done.dedup_by(|(start, end), (_, before)| (*start == *before).then(|| *before = *end).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_lines_join_into_few_ranges() {
        let mut progress = Progress::default();
        [(5, 6), (1, 2), (3, 5), (8, 9)].into_iter().for_each(|lines| progress.mark_done(lines));
        assert_eq!(progress.done, [(1, 2), (3, 6), (8, 9)]);
        assert_eq!((1..10).filter(|line| !progress.is_done(*line)).collect::<Vec<_>>(), [2, 6, 7, 9]);
        progress.mark_done((2, 3));
        assert_eq!(progress.done, [(1, 6), (8, 9)]);
    }
}
