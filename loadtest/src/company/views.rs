//! Times the first view of every console page, admin route and CLI command, on `tidegate serve`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chrono::{Datelike, Days};

use super::client::Client;
use super::generate::Installation;
use super::history::END_USER;
use super::meter::{self, Meter};
use super::operations::{self, ADMIN_PREFIX, Plan};
use super::report::{Limit, Report, Row};
use super::shape::{self, Limits};
use super::site::{Server, Site, TIMEOUT};
use crate::compare::launch::{Process, output_of};
use crate::{console, interrupt, process};

struct Caller<'a> {
    site: &'a Site,
    server: &'a Server,
    browser: Client,
    /// What `$name` stands for in examples. No name begins with another.
    variables: Vec<(&'static str, String)>,
}

pub(super) fn measure(site: &Site, installation: &Installation, server: &Server, report: &mut Report) -> Result<()> {
    let mut routes = operations::console_routes(include_str!("../../../crates/console/src/routes.rs"))?;
    routes.extend(operations::admin_routes(&server.admin.json("GET", "/openapi.json", None)?)?);
    routes.extend(operations::commands(&[], &|words| output_of(site.command(words).arg("-h")))?);
    let mut plan = Plan::new(&routes, include_str!("examples.txt"))?;
    for (name, reason) in &plan.untimed {
        report.add_untimed(name, reason);
    }
    plan.operations.retain(|operation| report.wants(name_of(operation)));
    if plan.operations.is_empty() {
        return Ok(());
    }

    let caller = Caller::new(site, installation, server)?;
    let limits = installation.shape.size.limits();
    console::progress(format!("timing {} operations", plan.operations.len()));
    for operation in &plan.operations {
        interrupt::check()?;
        let name = name_of(operation);
        let meter = Meter::start(server.process.pid())?;
        let children = process::cpu_of_children();
        let outcome = caller.call(operation);
        let cost = meter.cost_with_aftermath().with_context(|| format!("serve has exited during `{name}`"))?;

        let mut row = Row::new(name, cost, &limits_of(name, &limits));
        match outcome {
            Ok(note) => row.note = note,
            Err(error) => row.failure = Some(format!("{error:#}")),
        }
        let of_command = process::cpu_of_children().saturating_sub(children);
        if of_command > Duration::ZERO {
            row.cost.cpu += of_command;
            row.note = format!("{of_command:?} of it in the command");
        }
        report.add(row);
    }
    Ok(())
}

impl<'a> Caller<'a> {
    /// Also sends requests, so that the lists of single requests have some.
    fn new(site: &'a Site, installation: &Installation, server: &'a Server) -> Result<Self> {
        let count = installation.shape.size.repeats(REQUESTS);
        console::progress(format!("sending {count} requests"));
        let client = Client::with_token(server.api, &installation.key);
        let mut generation = String::new();
        for _ in 0..count {
            interrupt::check()?;
            let response = client.chat()?.success().context("call a model")?;
            response.header("x-generation-id").context("a response has no generation id")?.clone_into(&mut generation);
        }

        let history = server.admin.json("GET", &format!("{ADMIN_PREFIX}/history?limit=1"), None)?;
        let key = server.admin.json("GET", &format!("{ADMIN_PREFIX}/keys/{}", shape::key_id(1)), None)?;
        let person_in_url = |person| installation.person_id(person).replace('/', "%2F").replace('#', "%23");
        let today = installation.last_day();
        let last_month = today - Days::new(today.day().into());
        let variables = vec![
            ("$day", (today - Days::new(1)).to_string()),
            ("$end_user", END_USER.to_owned()),
            ("$generation", generation),
            ("$key0", shape::key_id(0)),
            ("$key1", shape::key_id(1)),
            ("$key2", shape::key_id(2)),
            ("$key3", shape::key_id(3)),
            ("$key4", shape::key_id(4)),
            ("$key_revision", key["revision"].to_string()),
            ("$last_month", last_month.format("%Y-%m").to_string()),
            ("$month_ago", (today.to_epoch_days() - 29).to_string()),
            ("$person0", person_in_url(0)),
            ("$person1", person_in_url(1)),
            ("$person2", person_in_url(2)),
            ("$person3", shape::email(3)),
            ("$provider_url", format!("http://{}/v1", installation.provider)),
            ("$revision", history["revisions"][0]["revision"].to_string()),
            ("$secret", installation.key.clone()),
            ("$until", (today + Days::new(60)).to_string()),
            ("$year_ago", (today.to_epoch_days() - 364).to_string()),
        ];
        for (name, content) in FILES {
            site.write(name, content)?;
        }
        let browser = Client::signed_in(server.console, &output_of(&mut site.command(&["console", "link"]))?)?;
        meter::rest("serve", server.process.pid())?;
        Ok(Self { site, server, browser, variables })
    }

    /// Returns a note on the result.
    fn call(&self, operation: &str) -> Result<String> {
        let mut text = operation.to_owned();
        for (name, value) in &self.variables {
            text = text.replace(name, value);
        }
        let words: Vec<_> = text.splitn(4, ' ').collect();
        let body = words.get(3).copied().unwrap_or_default();
        let response = match words[..] {
            ["console", "GET", path] => self.browser.send("GET", path, "")?,
            ["console", method, path, ..] => {
                self.browser.send(method, path, &format!("nonce={:032x}&reason=benchmark&{body}", fastrand::u128(..)))?
            }
            ["admin", method, path, ..] => self.server.admin.send(method, &format!("{ADMIN_PREFIX}{path}"), body)?,
            _ => return self.run(&text.split(' ').skip(1).collect::<Vec<_>>()).map(|()| String::new()),
        };
        Ok(format!("{:.1} KB", response.success()?.bytes as f64 / 1e3))
    }

    fn run(&self, arguments: &[&str]) -> Result<()> {
        let mut command = self.site.command(arguments);
        command.env("TIDEGATE_TIMEOUT", TIMEOUT.as_secs().to_string());
        let mut process = Process::start("command", &mut command, &self.site.directory)?;
        let status = process.wait(TIMEOUT)?;
        ensure!(status.success(), "{status}: {}", process.last_words());
        Ok(())
    }
}

/// An operation without the body of its request.
fn name_of(operation: &str) -> &str {
    match operation.match_indices(' ').nth(2) {
        Some((body, _)) if !operation.starts_with("tidegate ") => &operation[..body],
        _ => operation,
    }
}

/// Other changes and commands have no limit.
fn limits_of(name: &str, limits: &Limits) -> Vec<Limit> {
    let is_file = ["format=csv", "--csv", "/statement/focus", "/cluster/backup"].iter().any(|sign| name.contains(sign));
    if is_file || name.starts_with("admin DELETE /usage/users") {
        return vec![Limit::Memory(limits.file_memory)];
    }
    if name.starts_with("console GET") || name.starts_with("admin GET") {
        return [Limit::Cpu(limits.page)].into_iter().chain(limits.page_memory.map(Limit::Memory)).collect();
    }
    Vec::new()
}

const REQUESTS: u32 = 2_000;
/// The input files of commands.
const FILES: [(&str, &str); 3] = [
    ("credential", "sk-made-up-0123456789"),
    ("litellm.yaml", "model_list: [{model_name: small, litellm_params: {model: openai/gpt-4o-mini, api_key: os.environ/OPENAI_API_KEY}}]"),
    (
        "prices.json",
        r#"{"gpt-4o-mini": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 128000, "input_cost_per_token": 1e-7, "output_cost_per_token": 1e-7}}"#,
    ),
];
