//! All budgets and their users as CSV.

use axum::response::Response;
use tidegate_admin::Result;
use tidegate_ledger::UnixMillis;

use super::list::{self, Entry, Place};
use super::{DailySpend, daily_spend, id_and_name, usd};
use crate::context::{Context, CsvFile};
use crate::csv;

/// Reads every counter that has any use, a batch at a time.
pub(super) async fn download(cx: &Context<'_>, mut entries: Vec<Entry>) -> Result<Response> {
    let used = list::used(&entries);
    list::read_counters(cx, &mut entries, used).await;
    list::sort(&mut entries);
    let daily = cx.optional("Usage", daily_spend(cx, &entries).await).unwrap_or_default();
    cx.stream_csv(&format!("budgets-{}", crate::format::date(cx.now_ms)), &HEAD, |cx, file| Box::pin(write(cx, file, entries, daily))).await
}

/// A limit per user has a row without `used_usd`, and then one for each user.
async fn write(cx: &Context<'_>, file: &mut CsvFile, entries: Vec<Entry>, daily: DailySpend) -> Result<()> {
    for entry in &entries {
        let line = |place: &Place, amount: u64, user: Option<&(String, String)>| {
            let has_use = user.is_some() || !entry.is_per_user();
            let (user_id, user_name) = user.cloned().unwrap_or_default();
            csv::line([
                entry.set_on.kind().to_owned(),
                entry.name.to_string(),
                entry.period_name().to_owned(),
                csv::optional(entry.limit.model.as_ref()),
                csv::optional(entry.limit.provider.as_ref()),
                csv::optional(place.name.as_ref()),
                usd(amount).to_string(),
                csv::optional(has_use.then(|| usd(place.used()))),
                csv::optional(entry.period.as_ref().map(|period| UnixMillis(period.end))),
                csv::optional(entry.runs_out(place, &daily, cx.now_ms).map(UnixMillis)),
                entry.is_per_user().to_string(),
                user_id,
                user_name,
            ])
        };
        for place in entry.places(cx) {
            file.write(line(&place, entry.amount(), None)).await;
        }
        for counter in &entry.counters {
            let Some(consumer) = &counter.consumer else { continue };
            let user = id_and_name(cx, consumer);
            for place in &counter.places {
                file.write(line(place, counter.amount, Some(&user))).await;
            }
        }
    }
    Ok(())
}

const HEAD: [&str; 13] = [
    "kind",
    "name",
    "period",
    "model",
    "provider",
    "counted_in",
    "limit_usd",
    "used_usd",
    "resets_at",
    "runs_out_at",
    "per_user",
    "user",
    "user_name",
];
