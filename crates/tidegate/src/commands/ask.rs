//! `tidegate ask`: sends one prompt, and prints the response and who served it.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidegate_runtime::http_client::ClientLimits;

use super::api_client::{ApiArgs, ApiClient};
use crate::output::Output;

/// `tidegate ask`.
#[derive(Debug, Args)]
#[command(after_help = "\
The response goes to standard output. The provider, latency and cost go to standard error.

Examples:
  tidegate ask --model tidal/harbor 'Why is the sea salty?'
  tidegate ask --url https://llm.example.org/v1 --model openai/gpt-5.4-mini 'Say yes.'")]
pub(crate) struct AskArgs {
    /// The prompt.
    #[arg(value_name = "TEXT")]
    text: String,
    /// Model to call. Default: the edge's default model.
    #[arg(long, short, value_name = "MODEL")]
    model: Option<String>,
    #[command(flatten)]
    api: ApiArgs,
    /// Seconds to retry until a response arrives.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    timeout: u64,
    /// Print the raw JSON response.
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Prompt<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    model: Option<&'a str>,
    messages: Value,
}

#[derive(Deserialize)]
struct Completion {
    model: Option<String>,
    provider: Option<String>,
    #[serde(default)]
    choices: Vec<Choice>,
    usage: Option<Usage>,
}

#[derive(Deserialize)]
struct Choice {
    message: Message,
}

#[derive(Deserialize)]
struct Message {
    content: Option<String>,
}

#[derive(Deserialize)]
struct Usage {
    cost: Option<f64>,
}

pub(super) fn run(args: &AskArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = ApiClient::new(&args.api, LIMITS, output)?;
    let body = json!(Prompt { model: args.model.as_deref(), messages: json!([{ "role": "user", "content": args.text }]) });
    let since = Instant::now();
    let (response, took) = loop {
        let asked = Instant::now();
        match client.send::<Completion>(Method::POST, "/chat/completions", body.to_string().into()) {
            Ok(response) => break (response, asked.elapsed()),
            Err(error) if since.elapsed() < Duration::from_secs(args.timeout) => {
                output.note(format_args!("{error:#}; asking again"));
                std::thread::sleep(AGAIN);
            }
            Err(error) => return Err(error),
        }
    };
    if args.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    let Completion { model, provider, choices, usage } = response.body;
    output.line(choices.into_iter().next().and_then(|choice| choice.message.content).unwrap_or_default());
    let cost = usage.and_then(|usage| usage.cost).map(|cost| format!(", ${cost}")).unwrap_or_default();
    let [model, provider] = [&model, &provider].map(|name| name.as_deref().unwrap_or("?"));
    output.note(format_args!("{model} at {provider}, {:.1} s{cost}", took.as_secs_f64()));
    Ok(ExitCode::SUCCESS)
}

/// A model may take minutes; the size is above what any model writes.
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(600), max_response_bytes: 64 << 20 };
const AGAIN: Duration = Duration::from_secs(1);
