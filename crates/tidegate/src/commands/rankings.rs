//! `tidegate rankings`: the ranking of the console, from the admin API.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, ValueEnum};
use tidegate_admin::read::{ModelList, UsageReport};
use tidegate_config::visible;
use tidegate_console::format;
use tidegate_console::market::{self, Market, MarketTotals, Measure, Ranked, UNKNOWN, WINDOWS, Window, author_of};
use tidegate_ledger::{CANARIES_KEY, Facet, Money, PROBES_KEY, Period};
use tidegate_runtime::Clock;

use crate::admin_client::{AdminClient, ControlPlane, encode};
use crate::cli::Days;
use crate::output::{Output, table};

const MOST_DAYS: u32 = 90;

/// `tidegate rankings`.
#[derive(Debug, Args)]
#[command(after_help = "\
By default it counts whole UTC days, so today is not included. Without a control node on this machine, it asks the edge at http://127.0.0.1:9090.

Examples:
  tidegate rankings
  tidegate rankings --by author --measure spend --days 30")]
pub(crate) struct RankingsArgs {
    /// What to rank.
    #[arg(long, value_enum, default_value = "model")]
    by: By,
    /// What to rank by. Spend is the cost at list prices, without fees.
    #[arg(long, value_enum, default_value = "tokens")]
    measure: MeasureName,
    /// The number of days, up to yesterday or `--until`.
    #[arg(long, default_value_t = 7, conflicts_with_all = ["month", "since"], value_parser = clap::value_parser!(u32).range(1..=i64::from(MOST_DAYS)))]
    days: u32,
    #[command(flatten)]
    dates: Days,
    /// Which models count.
    #[arg(long, value_enum, default_value = "chat")]
    market: MarketName,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum By {
    Model,
    Author,
    /// The model author's country, if the built-in catalog has it.
    Country,
    App,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum MeasureName {
    Tokens,
    Spend,
    Requests,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum MarketName {
    Chat,
    Embeddings,
    Rerank,
}

pub(super) fn run(args: &RankingsArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::for_reads(&args.plane)?;
    let today = Period::day_of(Clock::start().unix_millis()).number();
    let markets = markets(&client.get("/models")?.body);
    let mut windows = Vec::new();
    let asked = args.dates.range(u64::from(today - args.days)..u64::from(today))?;
    let (last, days) = (u32::try_from(asked.end)?, u32::try_from(asked.end - asked.start)?);
    anyhow::ensure!(days <= MOST_DAYS, "a ranking covers at most {MOST_DAYS} days, not {days}");
    // A new installation has no whole day yet.
    let is_new = !args.dates.is_given() && client.get::<UsageReport>(&path(args, today - days..today))?.rows.is_empty();
    if is_new {
        output.note("Nothing was used in the last whole days, so this includes today.");
    }
    for end in (0..WINDOWS as u32).map(|age| (last + u32::from(is_new)).saturating_sub(age * days).max(days)) {
        let report = client.get::<UsageReport>(&path(args, end - days..end))?;
        if windows.is_empty() {
            super::usage::behind(&report).for_each(|warning| output.note(warning));
        }
        let of_key = |key| client.get::<UsageReport>(&format!("{}&key={}", path(args, end - days..end), encode(key)));
        let mut probes = UsageReport::clone(&*of_key(PROBES_KEY)?);
        probes.rows.extend_from_slice(&of_key(CANARIES_KEY)?.rows);
        windows.push(window(args, &markets, &report, &probes).context("read the usage report")?);
    }
    let measure = match args.measure {
        MeasureName::Tokens => Measure::Tokens,
        MeasureName::Spend => Measure::Spend,
        MeasureName::Requests => Measure::Requests,
    };
    let ranking = market::rank(&windows, measure);
    if args.plane.json {
        output.line(serde_json::to_string_pretty(&ranking)?);
    } else if ranking.is_empty() {
        output.note("Nothing was used in these days.");
    } else {
        output.text(table(&["#", "name", "tokens", "spend", "requests", "share", "change"], ranking.iter().zip(1..).map(line)));
    }
    Ok(ExitCode::SUCCESS)
}

fn path(args: &RankingsArgs, days: Range<u32>) -> String {
    format!("/usage?by=model{}&period=all&from={}&until={}", if args.by == By::App { ",app" } else { "" }, days.start, days.end)
}

fn markets(list: &ModelList) -> HashMap<String, Market> {
    let market = |outputs: &[String]| Market::of(&outputs.iter().map(String::as_str).collect::<Vec<_>>());
    list.models.iter().map(|model| (model.slug.clone(), market(&model.output_modalities))).collect()
}

/// What a report has beyond what the gateway's own probes used.
fn window(args: &RankingsArgs, markets: &HashMap<String, Market>, report: &UsageReport, probes: &UsageReport) -> Option<Window> {
    let wanted = match args.market {
        MarketName::Chat => Market::Chat,
        MarketName::Embeddings => Market::Embeddings,
        MarketName::Rerank => Market::Rerank,
    };
    let add_up = |report: &UsageReport| {
        let mut totals: BTreeMap<String, MarketTotals> = BTreeMap::new();
        for row in &report.rows {
            let model = row.facet(Facet::Model.as_str());
            let name = match args.by {
                _ if model.starts_with("mcp/")
                    || model.starts_with("pass-through/")
                    || markets.get(model).copied().unwrap_or_default() != wanted =>
                {
                    continue;
                }
                By::Model => model,
                By::Author => author_of(model),
                By::Country => tidegate_catalog::country_of(author_of(model)).unwrap_or(UNKNOWN),
                By::App => Some(row.facet(Facet::App.as_str())).filter(|app| !app.is_empty()).unwrap_or(UNKNOWN),
            };
            let tokens = row.totals.prompt_tokens.saturating_add(row.totals.completion_tokens);
            let spend = Money::parse_usd(&row.totals.cost_usd).ok()?;
            *totals.entry(name.to_owned()).or_default() += MarketTotals { tokens, spend, requests: row.totals.requests };
        }
        Some(totals)
    };
    let mut all = add_up(report)?;
    let probes = add_up(probes)?;
    all.retain(|name, totals| {
        let MarketTotals { tokens, spend, requests } = probes.get(name).copied().unwrap_or_default();
        *totals = MarketTotals {
            tokens: totals.tokens.saturating_sub(tokens),
            spend: totals.spend - spend,
            requests: totals.requests.saturating_sub(requests),
        };
        totals.requests > 0
    });
    Some(all)
}

fn line((row, rank): (&Ranked, u32)) -> Vec<String> {
    vec![
        rank.to_string(),
        visible(&row.name).into_owned(),
        format::compact(row.totals.tokens as f64),
        format::money(row.totals.spend),
        format::grouped(row.totals.requests),
        format::or_dash(row.share, format::percent),
        format::or_dash(row.growth, format::growth),
    ]
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;
    use crate::cli::{Cli, Command};

    #[test]
    fn a_window_has_one_market_and_no_probes() {
        let Command::Rankings(args) = Cli::parse_from(["tidegate", "rankings", "--by", "country"]).command else {
            panic!("another command")
        };
        let report = |rows: &[(&str, u64)]| {
            let row = |&(model, count): &(&str, u64)| json!({ "model": model, "requests": count, "prompt_tokens": count, "completion_tokens": count, "cost_usd": count.to_string() });
            serde_json::from_value(json!({ "rows": rows.iter().map(row).collect::<Vec<_>>() })).unwrap()
        };
        let markets = markets(
            &serde_json::from_value(json!({ "models": [{ "slug": "openai/embed", "output_modalities": ["embeddings"] }] })).unwrap(),
        );
        let used = report(&[("openai/a", 5), ("google/b", 3), ("openai/embed", 100), ("own/c", 2), ("qwen/d", 1)]);
        let window = window(&args, &markets, &used, &report(&[("openai/a", 1), ("qwen/d", 1)])).unwrap();
        let lines: Vec<String> = market::rank(&[window], Measure::Tokens).iter().zip(1..).map(|row| line(row).join(" | ")).collect();
        assert_eq!(lines, ["1 | United States | 14 | $7.00 | 7 | 78% | –", "2 | unknown | 4 | $2.00 | 2 | 22% | –"]);
    }
}
