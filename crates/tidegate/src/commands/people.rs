//! `tidegate people …`: the people who sign in with an identity provider.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};

use super::keys::report_revocation;
use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::{Output, table};

/// `tidegate people …`.
#[derive(Debug, Subcommand)]
pub(crate) enum PeopleCommand {
    /// List the people who have signed in to the console or are disabled.
    List {
        /// Only people whose name or ID contains this text.
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
        /// Maximum number of people to list.
        #[arg(long, default_value_t = 1_000)]
        limit: u32,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show a person with the claims of their last sign-in.
    Show(Person),
    /// End a person's console sessions, and reject their tokens and keys.
    #[command(after_help = "Example:\n  tidegate people disable jwt:company:00u1abc --wait --kill-streams")]
    Disable {
        #[command(flatten)]
        person: Person,
        /// Wait until every live edge has confirmed, or list those that have not.
        #[arg(long)]
        wait: bool,
        /// Also abort their in-flight responses.
        #[arg(long)]
        kill_streams: bool,
        /// Disable only their personal keys, and not the other keys that they created in the console.
        #[arg(long)]
        keep_team_keys: bool,
        #[command(flatten)]
        reason: Reason,
    },
    /// Enable a person, and the keys that were disabled with them.
    Enable {
        #[command(flatten)]
        person: Person,
        #[command(flatten)]
        reason: Reason,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Person {
    /// `jwt:NAME:SUBJECT` as usage shows it, or `ISSUER#SUBJECT` as `tidegate people list` does.
    #[arg(value_name = "PERSON")]
    id: String,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(command: &PeopleCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        PeopleCommand::List { search, limit, plane } => list(search.as_deref().unwrap_or_default(), *limit, plane, output)?,
        PeopleCommand::Show(person) => output.line(serde_json::to_string_pretty(&AdminClient::new(&person.plane)?.get(&person.path(""))?)?),
        PeopleCommand::Disable { person, wait, kill_streams, keep_team_keys, reason } => {
            let body =
                json!({ "kill_streams": kill_streams, "keep_team_keys": keep_team_keys, "reason": reason.or("tidegate people disable") });
            return Ok(disabled(person, &person.post(if *wait { "/disable?wait=all" } else { "/disable" }, &body)?, output));
        }
        PeopleCommand::Enable { person, reason } => {
            match person.post("/enable", &json!({ "reason": reason.or("tidegate people enable") }))? {
                response if person.plane.json => output.line(response),
                response => output.line(format_args!("{} is enabled (revision {})", person.id, response["revision"])),
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

impl Person {
    fn path(&self, below: &str) -> String {
        format!("/people/{}{below}", encode(&self.id))
    }

    fn post(&self, below: &str, body: &Value) -> anyhow::Result<Value> {
        AdminClient::new(&self.plane)?.send_json(Method::POST, &self.path(below), body)
    }
}

fn list(search: &str, limit: u32, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<()> {
    let response = AdminClient::new(plane)?.get(&format!("/people?limit={limit}&search={}", encode(search)))?;
    if plane.json {
        output.line(&response);
        return Ok(());
    }
    let rows = response["people"].as_array().into_iter().flatten().map(|person| {
        let text = |field: &str| person[field].as_str().unwrap_or("-").to_owned();
        let state = if person["disabled"] == true { "disabled" } else { "enabled" };
        vec![text("id"), text("name"), state.to_owned(), joined(&person["workspaces"]), joined(&person["keys"])]
    });
    output.text(table(&["ID", "NAME", "STATE", "MEMBER OF", "KEYS"], rows));
    if response["more"] == true {
        output.note(format_args!("more than {limit} people: raise `--limit`"));
    }
    Ok(())
}

fn disabled(person: &Person, response: &Value, output: &mut Output) -> ExitCode {
    let code = report_revocation(&format!("{} is disabled", person.id), response, &person.plane, output);
    if !person.plane.json {
        output.line(format_args!("their disabled keys: {}", joined(&response["keys"])));
    }
    if response["name"].is_null() {
        output.note("no sign-in to the console is stored for this subject: compare it with `tidegate usage --by key`");
    }
    let Some(edges) = response["outdated_edges"].as_str() else { return code };
    output.note(format_args!("their tokens still work at {edges}: upgrade, or change the mappings"));
    ExitCode::FAILURE
}

fn joined(list: &Value) -> String {
    let texts: Vec<&str> = list.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if texts.is_empty() { "-".to_owned() } else { texts.join(", ") }
}
