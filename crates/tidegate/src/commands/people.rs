//! `tidegate people …`: the people who sign in with an identity provider.

use std::io::IsTerminal;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_admin::api::requests::{Disable, NewGrant, OnlyReason};
use tidegate_admin::api::{DirectoryList, PeopleList, PersonDisabled, PersonErased, PersonView, Received, Written};
use tidegate_config::visible;
use tidegate_ledger::UnixMillis;

use super::apply::confirmed;
use super::keys::report_revocation;
use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::{Output, or_dash, table};

/// `tidegate people …`.
#[derive(Debug, Subcommand)]
pub(crate) enum PeopleCommand {
    /// List the people who have signed in to the console or are disabled.
    List {
        /// Only people whose name or ID contains this text.
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
        /// Maximum number of people to list. Default: all.
        #[arg(long)]
        limit: Option<usize>,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show a person with the claims of their last sign-in.
    Show(Person),
    /// Show when each SCIM directory last called, and who matches none of its users.
    Directory(ControlPlane),
    /// End a person's console sessions, and reject their tokens and keys.
    #[command(after_help = "Example:\n  tidegate people disable ann@example.org --wait --kill-streams")]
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
    /// Let a person spend more of a workspace's budget per user, until a date.
    #[command(after_help = "\
The budget needs `max_grant`, which is the most that can be granted. No other limit is raised.

Examples:
  tidegate people grant ann@example.org --workspace engineering --amount 50 --until 2027-01-31
  tidegate people grant ann@example.org --workspace engineering --amount 0")]
    Grant {
        #[command(flatten)]
        person: Person,
        /// The workspace that has the budget.
        #[arg(long, visible_alias = "team")]
        workspace: String,
        /// US dollars on top of the budget, in each of its periods. It replaces an earlier grant, and 0 ends that.
        #[arg(long, value_name = "USD")]
        amount: String,
        /// The last day, in UTC.
        #[arg(long, value_name = "DAY")]
        until: Option<String>,
        /// The period of the budget, if the workspace has several that allow grants.
        #[arg(long, value_parser = ["day", "week", "month", "total"])]
        period: Option<String>,
        #[command(flatten)]
        reason: Reason,
    },
    /// Erase the name and claims of a disabled person. Their spend stays, under a pseudonym.
    Erase {
        #[command(flatten)]
        person: Person,
        #[command(flatten)]
        reason: Reason,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Person {
    /// Their e-mail address or name as lists show it, in any letter case. `jwt:NAME:SUBJECT` and `ISSUER#SUBJECT` work too, and the latter
    /// also for somebody who is not known yet.
    #[arg(value_name = "PERSON")]
    id: String,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(command: &PeopleCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        PeopleCommand::List { search, limit, plane } => list(search.as_deref().unwrap_or_default(), *limit, plane, output)?,
        PeopleCommand::Show(person) => {
            output.line(serde_json::to_string_pretty(&AdminClient::new(&person.plane)?.get::<PersonView>(&person.path(""))?)?)
        }
        PeopleCommand::Directory(plane) => directories(plane, output)?,
        PeopleCommand::Disable { person, wait, kill_streams, keep_team_keys, reason } => {
            let keep_team_keys = *keep_team_keys || offer_to_keep(person, output)?;
            let body = Disable { kill_streams: *kill_streams, keep_team_keys, reason: reason.or("tidegate people disable") };
            return Ok(disabled(person, &person.post(if *wait { "/disable?wait=all" } else { "/disable" }, &body)?, output));
        }
        PeopleCommand::Enable { person, reason } => {
            let response = person.post("/enable", &OnlyReason { reason: reason.or("tidegate people enable") })?;
            person.report("is enabled", &response, output);
        }
        PeopleCommand::Grant { person, workspace, amount, until, period, reason } => {
            let reason = reason.or("tidegate people grant");
            let body =
                NewGrant { workspace: workspace.clone(), amount_usd: amount.clone(), until: until.clone(), period: period.clone(), reason };
            let response = AdminClient::new(&person.plane)?.send_json(Method::PUT, &person.path("/grant"), &body)?;
            let is_ended = amount.parse() == Ok(0.0_f64);
            let grant = if is_ended { "no grant".to_owned() } else { format!("a grant of ${amount}") };
            person.report(&format!("has {grant} in {workspace}"), &response, output);
        }
        PeopleCommand::Erase { person, reason } => {
            let Received { body: erased, json } =
                person.post::<PersonErased>("/erase", &OnlyReason { reason: reason.or("tidegate people erase") })?;
            let what = format!("has no stored name any more: {}", erased.summary());
            person.report(&what, &Received { body: erased.written, json }, output);
        }
    }
    Ok(ExitCode::SUCCESS)
}

impl Person {
    fn path(&self, below: &str) -> String {
        format!("/people/{}{below}", encode(&self.id))
    }

    fn post<T: DeserializeOwned>(&self, below: &str, body: &(impl Serialize + Default)) -> anyhow::Result<Received<T>> {
        AdminClient::new(&self.plane)?.send_json(Method::POST, &self.path(below), body)
    }

    fn report(&self, what: &str, response: &Received<Written>, output: &mut Output) {
        if self.plane.json {
            output.line(response);
        } else {
            output.line(format_args!("{} {what} (revision {})", self.id, response.revision));
        }
    }
}

/// Asks in a terminal whether the keys that the person created for teams shall keep working.
fn offer_to_keep(person: &Person, output: &mut Output) -> anyhow::Result<bool> {
    if person.plane.json || !std::io::stdin().is_terminal() {
        return Ok(false);
    }
    // Disabling reports a person who cannot be found.
    let known = AdminClient::new(&person.plane)?.get::<PersonView>(&person.path("")).unwrap_or_default();
    let names: Vec<&str> = known.team_keys.iter().map(|key| &*key.name).collect();
    if names.is_empty() {
        return Ok(false);
    }
    output.note(format_args!("They created these keys for teams, which would stop too: {}.", visible(&names.join(", "))));
    output.note("You can keep them working.");
    confirmed(output)
}

fn list(search: &str, limit: Option<usize>, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<()> {
    let client = AdminClient::new(plane)?;
    let mut people: Vec<PersonView> = Vec::new();
    let mut as_received = Vec::new();
    let response = loop {
        let size = limit.map_or(PAGE, |limit| PAGE.min(limit - people.len()));
        let after = people.last().map_or("", |last| &last.id);
        let mut page = client.get::<PeopleList>(&format!("/people?limit={size}&search={}&after={}", encode(search), encode(after)))?;
        people.append(&mut page.body.people);
        let list = &mut page.json["people"];
        as_received.append(list.as_array_mut().unwrap_or(&mut Vec::new()));
        if !page.body.more || limit.is_some_and(|limit| people.len() >= limit) {
            *list = as_received.into();
            break page;
        }
    };
    if plane.json {
        output.line(&response);
        return Ok(());
    }
    let rows = people.into_iter().map(|PersonView { id, spec, keys, deactivated, .. }| {
        let state = if spec.disabled {
            "disabled"
        } else if deactivated {
            "deactivated"
        } else if spec.suspended_at.is_some() {
            "suspended"
        } else {
            "enabled"
        };
        vec![id, or_dash(spec.name), state.to_owned(), joined(&spec.workspaces), joined(&keys)]
    });
    output.text(table(&["ID", "NAME", "STATE", "MEMBER OF", "KEYS"], rows));
    if response.more {
        output.note("there are more people: raise `--limit`");
    }
    Ok(())
}

fn directories(plane: &ControlPlane, output: &mut Output) -> anyhow::Result<()> {
    let response = AdminClient::new(plane)?.get::<DirectoryList>("/directories")?;
    if plane.json {
        output.line(&response);
        return Ok(());
    }
    if response.directories.is_empty() {
        output.note("no entry of `issuers` has `scim`: see docs/guides/scim.md");
        return Ok(());
    }
    let rows = response.directories.iter().map(|directory| {
        let last_call = directory.last_call_ms.map_or_else(|| "never".to_owned(), |time| UnixMillis(time).to_string());
        let counts = [directory.users, directory.active_users, directory.groups, directory.unmatched_count];
        [directory.name.clone(), last_call].into_iter().chain(counts.map(|count| count.to_string())).collect()
    });
    output.text(table(&["ISSUER", "LAST CALL", "USERS", "ACTIVE", "GROUPS", "UNMATCHED"], rows));

    let unmatched = response.directories.iter().flat_map(|directory| &directory.unmatched);
    let rows: Vec<Vec<String>> =
        unmatched.map(|person| vec![person.id.clone(), or_dash(Some(&person.name).filter(|name| !name.is_empty()))]).collect();
    if !rows.is_empty() {
        output.line("\nNo user matches the stored claims of these people. The directory can stop only those whom it matches.");
        output.text(table(&["ID", "NAME"], rows.into_iter()));
    }
    Ok(())
}

fn disabled(person: &Person, response: &Received<PersonDisabled>, output: &mut Output) -> ExitCode {
    let code = report_revocation(&format!("{} is disabled", person.id), &response.blocked, &response.json, &person.plane, output);
    if !person.plane.json {
        let named =
            |(at, id): (usize, &String)| response.key_names.get(at).map_or_else(|| id.clone(), |name| format!("{id} ({})", visible(name)));
        let keys: Vec<String> = response.keys.iter().enumerate().map(named).collect();
        output.line(format_args!("their disabled keys: {}", joined(&keys)));
    }
    if response.name.is_none() {
        output.note("no sign-in to the console is stored for this subject: compare it with `tidegate usage --by person`");
    }
    code
}

fn joined(texts: &[String]) -> String {
    if texts.is_empty() { "-".to_owned() } else { texts.join(", ") }
}

const PAGE: usize = 1_000;
