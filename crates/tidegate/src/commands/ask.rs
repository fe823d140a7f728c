//! `tidegate ask`: sends one prompt, and prints the response and who served it.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, ValueHint};
use http::{Method, Request, StatusCode, header};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidegate_admin::api::Received;
use tidegate_runtime::http_client::ClientLimits;

use crate::admin_client::{LocalGateway, parse};
use crate::blocking_client::BlockingClient;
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
    /// Address of the API. Default: that of the gateway on this machine, else `http://127.0.0.1:8080/v1`.
    #[arg(long, env = "TIDEGATE_URL", value_hint = ValueHint::Url)]
    url: Option<String>,
    #[command(flatten)]
    local: LocalGateway,
    /// API key. Prefer the environment variable to the flag.
    #[arg(long, env = "TIDEGATE_KEY", hide_env_values = true, value_name = "KEY")]
    key: Option<SecretString>,
    /// PEM file of CAs to trust. Default: the system's CAs.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    ca: Option<PathBuf>,
    /// Seconds to retry until a response arrives.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    timeout: u64,
    /// Print the raw JSON response.
    #[arg(long)]
    json: bool,
}

const LOCAL_API: &str = "http://127.0.0.1:8080";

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
    error: Option<Failure>,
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

#[derive(Deserialize)]
struct Failure {
    message: String,
}

pub(super) fn run(args: &AskArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let url = match &args.url {
        Some(url) => url.clone(),
        None => args.local.find(LOCAL_API)?.map_or_else(|| LOCAL_API.to_owned(), |server| server.addresses.api) + "/v1",
    };
    let client = BlockingClient::new(&url, args.ca.as_deref(), LIMITS)?;
    let since = Instant::now();
    let (response, took) = loop {
        let asked = Instant::now();
        match ask(&client, &url, args) {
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
    let Completion { model, provider, choices, usage, .. } = response.body;
    output.line(choices.into_iter().next().and_then(|choice| choice.message.content).unwrap_or_default());
    let cost = usage.and_then(|usage| usage.cost).map(|cost| format!(", ${cost}")).unwrap_or_default();
    let [model, provider] = [&model, &provider].map(|name| name.as_deref().unwrap_or("?"));
    output.note(format_args!("{model} at {provider}, {:.1} s{cost}", took.as_secs_f64()));
    Ok(ExitCode::SUCCESS)
}

fn ask(client: &BlockingClient, url: &str, args: &AskArgs) -> anyhow::Result<Received<Completion>> {
    let body = json!(Prompt { model: args.model.as_deref(), messages: json!([{ "role": "user", "content": args.text }]) });
    let mut request = Request::builder().method(Method::POST).header(header::CONTENT_TYPE, "application/json");
    if let Some(key) = &args.key {
        request = request.header(header::AUTHORIZATION, format!("Bearer {}", key.expose_secret().trim()));
    }
    let response = client.send(request, "/chat/completions", body.to_string().into())?;
    let status = response.status();
    let response = parse::<Completion>(response.body()).with_context(|| format!("{url} is no API for models: {status}"))?;
    if status == StatusCode::UNAUTHORIZED && args.key.is_none() {
        bail!("{status}: the gateway needs an API key. Set TIDEGATE_KEY to one, which `tidegate keys create` makes");
    }
    if !status.is_success() {
        let why = response.error.as_ref().map_or("no reason was given", |error| &error.message);
        bail!("{status}: {why}");
    }
    Ok(response)
}

/// A model may take minutes; the size is above what any model writes.
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(600), max_response_bytes: 64 << 20 };
const AGAIN: Duration = Duration::from_secs(1);
