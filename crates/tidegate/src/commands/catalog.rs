//! `tidegate catalog …`: the built-in catalog, its update, and public price lists as configuration.

use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use bytes::Bytes;
use serde_json::{Value, json};
use tidegate_catalog::import::write::{Origin, document};
use tidegate_catalog::import::{Selection, litellm, models_dev, openrouter};
use tidegate_catalog::update::{Action, plan};
use tidegate_catalog::{Listing, Listings, reviewed};
use tidegate_runtime::http_client::{ClientLimits, Transport};
use tidegate_runtime::text_file;
use tidegate_spec::catalog::{read_changes, validate};

use crate::blocking_client::BlockingClient;
use crate::cli::{CatalogListArgs, CatalogUpdateArgs, ImportArgs, ImportSource};
use crate::output::{Output, table};

/// The list has about 4 MB.
const DOWNLOAD: ClientLimits = ClientLimits { timeout: Duration::from_secs(120), max_response_bytes: 64 * 1024 * 1024 };
const CREDIT: &str = "LiteLLM's model_prices_and_context_window.json, MIT license, copyright Berri AI";

pub(super) fn import(args: &ImportArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let text = text_file::read(&args.file).with_context(|| format!("read {}", args.file.display()))?;
    let selection = Selection { providers: args.providers.clone(), models: args.models.clone() };
    let (imported, source, licence) = match args.from {
        ImportSource::ModelsDev => (models_dev::read(&text, &selection, validate), "models.dev", "MIT"),
        ImportSource::Litellm => (litellm::read(&text, &selection, validate), "LiteLLM's model price list", "MIT"),
        ImportSource::Openrouter => {
            (openrouter::read(&text, &selection, validate), "the OpenRouter API", "none stated; for your own use, not for redistribution")
        }
    };
    let imported = imported.with_context(|| format!("import {}", args.file.display()))?;
    let file = args.file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let yaml = document(&imported, &Origin { source, licence, file: &file, date: &today() });
    match &args.output {
        Some(path) => std::fs::write(path, yaml).with_context(|| format!("write {}", path.display()))?,
        None => output.text(yaml),
    }
    output.note(format_args!("{} endpoints, {} entries left out", imported.offers.len(), imported.skipped.len()));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn show(output: &mut Output) -> ExitCode {
    let listings = || reviewed().filter_map(|(provider, model)| Listings::shipped().find((provider, model, "")));
    let models: Value = listings().map(|line| (line.model.clone(), line.model_entry())).collect();
    let endpoints: Value = listings().map(|line| line.endpoint(&line.provider)).collect();
    output.text(tidegate_config::export::yaml(&json!({ "models": models, "endpoints": endpoints })));
    ExitCode::SUCCESS
}

pub(super) fn list(args: &CatalogListArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let changes = args.file.as_deref().map(read_changes).transpose().map_err(anyhow::Error::msg)?.flatten();
    let mut catalog = Listings::shipped().with(changes.as_ref().unwrap_or(Listings::shipped()));
    let selection = Selection { providers: args.providers.clone(), models: args.models.clone() };
    catalog.lines.retain(|line| selection.wants_provider(&line.provider, "") && selection.wants_model(&line.model));
    catalog.lines.sort_by(|a, b| a.model.cmp(&b.model));
    let row = |line: &Listing| {
        let prices = line.prices();
        let [prompt, completion] = ["prompt", "completion"].map(|name| prices[name].as_str().unwrap_or_default());
        [&*line.model, &line.provider, &line.scope, prompt, completion, line.retires.as_deref().unwrap_or_default()]
            .map(str::to_owned)
            .into()
    };
    output.text(table(&["MODEL", "PROVIDER", "SCOPE", "PROMPT", "COMPLETION", "RETIRES"], catalog.lines.iter().map(row)));
    let models = catalog.lines.chunk_by(|a, b| a.model == b.model).count();
    output.note(format_args!("{models} models, {} prices as of {}", catalog.lines.len(), catalog.header.updated));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn update(args: &CatalogUpdateArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let path = args.file.display();
    let current = if args.whole {
        let text = text_file::read(&args.file).with_context(|| format!("read {path}"))?;
        Listings::parse(&text).map_err(anyhow::Error::msg).with_context(|| format!("read {path}"))?
    } else {
        let changes = if args.file.exists() { read_changes(&args.file).map_err(anyhow::Error::msg)? } else { None };
        Listings::shipped().with(changes.as_ref().unwrap_or(Listings::shipped()))
    };
    let text = price_list(&args.list).with_context(|| format!("read {}", args.list))?;
    let list = litellm::listings(&text, &current, &today(), CREDIT)?;
    if list.lines.is_empty() {
        bail!("{} has no price of a known provider. Is it LiteLLM's model_prices_and_context_window.json?", args.list);
    }
    let plan = plan(&current, list, &args.accept, validate);
    let [added, changed, held_back] = [(Action::Add, '+'), (Action::Change, '~'), (Action::HoldBack, '!')].map(|(action, sign)| {
        let steps: Vec<_> = plan.steps.iter().filter(|step| step.action == action).collect();
        steps.iter().for_each(|step| output.line(tidegate_config::visible(&format!("{sign} {}: {}", step.listing, step.detail))));
        steps.len()
    });
    output.note(format_args!("{added} added, {changed} changed, {held_back} held back (`--accept` takes them)"));
    if !args.dry_run {
        let result = if args.whole { plan.result } else { plan.result.without(Listings::shipped()) };
        // An edge may reload the file at any moment, so it is replaced in one step.
        tidegate_durable::replace(&args.file, result.render().as_bytes(), tidegate_durable::Readers::Everybody)
            .with_context(|| format!("write {path}"))?;
        output.note(format_args!("wrote {path}"));
        if let Some(file) = &args.reasoning {
            tidegate_durable::replace(file, litellm::reasoning(&text, &result)?.as_bytes(), tidegate_durable::Readers::Everybody)
                .with_context(|| format!("write {}", file.display()))?;
            output.note(format_args!("wrote {}", file.display()));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn price_list(source: &str) -> anyhow::Result<String> {
    let transport = match source.split_once("://") {
        None => return Ok(text_file::read(source.as_ref())?),
        Some(("http", _)) => Transport::Plain,
        Some(_) => Transport::external(None)?,
    };
    let response = BlockingClient::with_transport(source, transport, DOWNLOAD)?.send(http::Request::builder(), "", Bytes::new())?;
    if !response.status().is_success() {
        bail!("the server responded with {}. Redirects are not followed", response.status());
    }
    Ok(text_file::without_mark(std::str::from_utf8(response.body())?).to_owned())
}

fn today() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    tidegate_ledger::UnixMillis(now.as_secs().saturating_mul(1_000)).date().to_string()
}
