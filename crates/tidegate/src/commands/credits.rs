//! `tidegate credits`: top-ups and balances of prepaid organizations.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use http::Method;
use tidegate_admin::api::requests::NewCreditEntry;
use tidegate_admin::api::{CreditEntryAdded, CreditEntryList, CreditStatement};

use crate::admin_client::{AdminClient, ControlPlane, encode};
use crate::needs::Needs;
use crate::output::{Output, moment, table};

/// `tidegate credits …`.
#[derive(Debug, Subcommand)]
pub(crate) enum CreditsCommand {
    /// Record a payment or a refund. Repeating it with the same ID changes nothing.
    Add(AddArgs),
    /// Let an organization pay by invoice again. Its balance waits for its next payment.
    End(EndArgs),
    /// Show the opening balance, purchases, usage, fee and closing balance of a month.
    List(ListArgs),
    /// List an organization's payments and refunds, newest first.
    Entries(EntriesArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
The first entry makes an organization prepaid from then on. No rollback or `apply` takes an entry back: add a negative one.
It needs the role `operator`.

Examples:
  tidegate credits add acme 100 --id invoice-1042 --note 'bank transfer'
  tidegate credits add acme -20 --id refund-1042")]
pub(crate) struct AddArgs {
    /// Name of the organization.
    organization: String,
    /// US dollars. A negative amount refunds.
    #[arg(allow_negative_numbers = true)]
    amount: String,
    /// Your ID of the payment, unique within the organization.
    #[arg(long)]
    id: String,
    /// A note that is kept with the entry.
    #[arg(long)]
    note: Option<String>,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tidegate credits end acme --id contract-7")]
pub(crate) struct EndArgs {
    /// Name of the organization.
    organization: String,
    /// Your ID of this entry, unique within the organization.
    #[arg(long)]
    id: String,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tidegate credits list
  tidegate credits list acme --month 2026-12")]
pub(crate) struct ListArgs {
    /// Only this organization.
    organization: Option<String>,
    /// A calendar month in UTC, such as 2026-12. Default: the present one.
    #[arg(long)]
    month: Option<String>,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tidegate credits entries acme")]
pub(crate) struct EntriesArgs {
    /// Name of the organization.
    organization: String,
    /// Only entries older than this revision.
    #[arg(long)]
    before: Option<u64>,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(command: &CreditsCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        CreditsCommand::Add(args) => add(args, output)?,
        CreditsCommand::End(args) => end(args, output)?,
        CreditsCommand::List(args) => list(args, output)?,
        CreditsCommand::Entries(args) => entries(args, output)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn add(AddArgs { organization, amount, id, note, plane }: &AddArgs, output: &mut Output) -> anyhow::Result<()> {
    let note = note.clone().unwrap_or_default();
    let body = NewCreditEntry {
        organisation: organization.clone(),
        amount_usd: amount.as_str().into(),
        id: id.clone(),
        reason: note.clone(),
        note,
        ends_prepayment: false,
    };
    let client = AdminClient::new(plane)?;
    let added = client.send_json::<CreditEntryAdded>(Method::POST, "/credits/entries", &body)?;
    Needs::of_credits().warn(&client, output);
    if plane.json {
        output.line(&added);
    } else {
        let what = if added.replayed { "was added before" } else { "is added" };
        let amount = &added.entry.amount_usd;
        output.line(format_args!("`{id}` of {amount} USD {what}; {organization} has purchased {} USD in all", added.purchased_usd));
    }
    if amount.starts_with('-')
        && let Ok(statement) = client.get::<CreditStatement>(&format!("/credits?organisation={}", encode(organization)))
        && let Some(owed) = statement.organisations.first().and_then(|one| one.closing_usd.strip_prefix('-'))
    {
        output.note(format_args!("the refund exceeds the balance: {organization} now owes {owed} USD"));
    }
    Ok(())
}

fn end(EndArgs { organization, id, plane }: &EndArgs, output: &mut Output) -> anyhow::Result<()> {
    let body = NewCreditEntry { organisation: organization.clone(), id: id.clone(), ends_prepayment: true, ..NewCreditEntry::default() };
    let added = AdminClient::new(plane)?.send_json::<CreditEntryAdded>(Method::POST, "/credits/entries", &body)?;
    if plane.json {
        output.line(&added);
    } else if added.replayed {
        output.line(format_args!("`{id}` was added before; nothing is changed"));
    } else {
        output.line(format_args!("{organization} pays by invoice from now on"));
    }
    Ok(())
}

fn list(ListArgs { organization, month, plane }: &ListArgs, output: &mut Output) -> anyhow::Result<()> {
    let parameters = [("organisation", organization), ("month", month)];
    let query: Vec<String> = parameters.iter().filter_map(|(name, value)| Some(format!("{name}={}", encode(value.as_ref()?)))).collect();
    let statement = AdminClient::new(plane)?.get::<CreditStatement>(&format!("/credits?{}", query.join("&")))?;
    if plane.json {
        output.line(&statement);
    } else if statement.organisations.is_empty() {
        output.note("no credits; `tidegate credits add` makes an organization prepaid");
    } else {
        let rows = statement.organisations.iter().cloned().map(|one| {
            vec![statement.month.clone(), one.organisation, one.opening_usd, one.purchases_usd, one.usage_usd, one.fee_usd, one.closing_usd]
        });
        output.text(table(&["month", "organization", "opening usd", "purchases usd", "usage usd", "fee usd", "closing usd"], rows));
        for (name, invoiced) in statement.organisations.iter().filter_map(|one| Some((&one.organisation, one.invoiced_usd.as_ref()?))) {
            output
                .note(format_args!("{invoiced} USD of {name}'s usage and fee are from when it was not prepaid, and belong on an invoice"));
        }
    }
    Ok(())
}

fn entries(EntriesArgs { organization, before, plane }: &EntriesArgs, output: &mut Output) -> anyhow::Result<()> {
    let before = before.map(|before| format!("&before={before}")).unwrap_or_default();
    let path = format!("/credits/entries?organisation={}{before}", encode(organization));
    let list = AdminClient::new(plane)?.get::<CreditEntryList>(&path)?;
    if plane.json {
        output.line(&list);
        return Ok(());
    }
    let rows = list.entries.iter().cloned().map(|entry| {
        let id = entry.id.unwrap_or_else(|| "(configuration)".to_owned());
        let id = if entry.ends_prepayment { format!("{id} (back to invoices)") } else { id };
        vec![moment(entry.time_ms / 1_000), id, entry.amount_usd, entry.actor, entry.note]
    });
    output.text(table(&["time", "id", "usd", "by", "note"], rows));
    output.note(format_args!("{organization} has purchased {} USD in all", list.purchased_usd));
    if let Some(next) = list.next {
        output.note(format_args!("`--before {next}` shows older entries"));
    }
    Ok(())
}
