//! `tidegate explain`: explains the routing decision of a request.

mod replay;

use std::process::ExitCode;

use anyhow::{Context, bail};
use secrecy::SecretString;
use serde_json::Value;
use tidegate_admin::api::{GenerationView, Received};
use tidegate_admin::read::{AttemptTimes, Explanation};
use tidegate_runtime::text_file;

use super::operations;
use crate::admin_client::{AdminClient, ControlPlane, LocalGateway, encode};
use crate::blocking_client::is_connect_error;
use crate::cli::ExplainArgs;
use crate::output::{Output, or_dash};

pub(super) fn run(args: &ExplainArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    if let Some(path) = &args.replay {
        let text = text_file::read(path).with_context(|| format!("read {}", path.display()))?;
        return replay::run(&text, output).with_context(|| format!("replay {}", path.display()));
    }
    let text = match (&args.file, &args.id) {
        (Some(path), _) => text_file::read(path).with_context(|| format!("read {}", path.display()))?,
        (None, Some(id)) => ask(args, id)?,
        (None, None) => bail!("give the id of a generation, or `--file`"),
    };
    let explanation: Value = serde_json::from_str(&text).context("the response is not JSON")?;
    if args.plane.json {
        output.line(serde_json::to_string_pretty(&explanation)?);
        return Ok(ExitCode::SUCCESS);
    }
    let Received { body: explanation, .. } =
        Received::<Explanation>::read(explanation).context("this is not an explanation of a generation")?;
    if explanation.text.is_empty() && explanation.request.id.is_empty() {
        bail!("this is not an explanation of a generation: it has no `text`");
    }
    match explanation.generation().context("read its `generation`")? {
        None => output.line("The request was rejected before routing."),
        Some(generation) => output.text(summary(generation)),
    }
    if let Some(error_type) = &explanation.request.error_type {
        output.line(format_args!("error: {error_type}, status {}", or_dash(explanation.request.status.map(|status| status.to_string()))));
    }
    if let Some(address) = explanation.request.client_address {
        output.line(format_args!("client: {address}, key {}", explanation.request.key));
    }
    for AttemptTimes { attempt, sent_ms, duration_ms } in &explanation.attempt_times {
        output.line(format_args!("attempt {attempt}: sent after {sent_ms:.0} ms, took {duration_ms:.0} ms"));
    }
    for note in &explanation.policies {
        output.line(format_args!("policy: {note}"));
    }
    output.line(explanation.text.trim_end());
    match explanation.reproducible {
        Some(true) => output.line("replayed from the same snapshot, health and seed: the same choices"),
        Some(false) => output.line("replayed from the same snapshot, health and seed: DIFFERENT choices; please report this"),
        None => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// Who served, how it ended, what it cost.
fn summary(generation: GenerationView) -> String {
    let millis = |time: Option<u64>| or_dash(time.map(|time| format!("{time} ms")));
    let attempts = &generation.provider_responses;
    let has_failed = !attempts.is_empty() && attempts.iter().all(|attempt| attempt.status.is_none_or(|status| status >= 400));
    format!(
        "{}\n  model {}, {} {}\n  finish {}, first token {}, generation {}\n  tokens {} in, {} out, cost {} USD\n\n",
        generation.id,
        generation.model,
        if has_failed { "failed at" } else { "served by" },
        generation.provider_name,
        or_dash(generation.finish_reason),
        millis(generation.latency),
        millis(generation.generation_time),
        generation.tokens_prompt,
        generation.tokens_completion,
        generation.total_cost,
    )
}

fn ask(args: &ExplainArgs, id: &str) -> anyhow::Result<String> {
    let of_mesh = |plane: &ControlPlane| {
        Ok(AdminClient::for_reads(plane)?.get::<Value>(&format!("/requests/{}/explain", encode(id)))?.json.to_string())
    };
    match &args.url {
        Some(url) => ask_edge(&args.plane.local, args.plane.token.as_ref(), url, id),
        // The edge of `tidegate dev`, and one on a loopback address, need no token.
        None if args.plane.is_default() => of_mesh(&ControlPlane { timeout: 0, ..args.plane.clone() }).or_else(|error: anyhow::Error| {
            ask_edge(&args.plane.local, args.plane.token.as_ref(), &operations::local(&args.plane.local)?, id)
                .map_err(|of_edge| if is_connect_error(&error) { of_edge } else { error })
        }),
        None => of_mesh(&args.plane),
    }
}

fn ask_edge(local: &LocalGateway, token: Option<&SecretString>, url: &str, id: &str) -> anyhow::Result<String> {
    if !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')) {
        bail!("`{id}` is not the id of a generation, such as gen-01JD8Z5V9Q");
    }
    match operations::report(local, token, url, &format!("/explain/{id}"))? {
        (http::StatusCode::OK, text) => Ok(text),
        (http::StatusCode::NOT_FOUND, _) => {
            bail!("the edge at {url} does not know generation {id}: another edge served it, or the list of requests no longer has it")
        }
        (other, _) => bail!("the edge at {url} returned {other}"),
    }
}

#[cfg(test)]
mod tests;
