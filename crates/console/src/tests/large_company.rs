//! Pages and files with more keys and people than fit a page, and with totals that fail or were deleted.

use std::collections::BTreeSet;
use std::io::Read;
use std::sync::atomic::Ordering;

use axum::body::Body;
use http::Request;
use serde_json::Value;
use tidegate_ledger::{Money, Period, UnixMillis};
use tower_service::Service;

use super::{Harness, URL};
use crate::server;

fn with_many(count: u64) -> (Harness, String) {
    let console = Harness::new();
    console.source.many.store(count, Ordering::Relaxed);
    let cookie = console.cookie_of("viewer");
    (console, cookie)
}

fn day(date: &str) -> u32 {
    Period::day_of(UnixMillis::parse_date(date).unwrap().0).number()
}

/// The values of one column.
fn column<'t>(csv: &'t str, name: &str) -> Vec<&'t str> {
    let position = csv.lines().next().unwrap().split(',').position(|known| known == name).unwrap();
    csv.lines().skip(1).map(|line| line.split(',').nth(position).unwrap()).collect()
}

fn sum(amounts: &[&str]) -> Money {
    amounts.iter().map(|amount| Money::parse_usd(amount).unwrap()).sum()
}

#[tokio::test]
async fn budgets_are_ranked_before_they_are_paged_and_few_counters_are_read() {
    let (console, cookie) = with_many(450);
    *console.source.just_spent.lock() = Some("many-0001".into());
    let rows = console.get(&cookie, "/budgets?format=json").await.json()["data"].take();
    assert_eq!(rows[0]["name"], "many-0001", "it rejects, although the usage totals rank it last");
    assert_eq!(rows[1]["name"], "idp: everybody", "a person has spent $4.50 of $4");
    assert_eq!(rows[1]["users"][0]["name"], "many-0450");
    assert_eq!(rows[1]["user_count"], 450);
    assert_eq!(rows[2]["name"], "many-0450");
    for row in rows.as_array().unwrap().iter().skip(2) {
        assert_eq!(row["used_micro_usd"].as_u64().unwrap() % 10, 1, "a row that is shown has its counter: {row}");
    }
    assert!(console.source.counters_read.load(Ordering::Relaxed) < 300, "of 909");

    let last = console.get(&cookie, "/budgets?format=json&page=5").await.json()["data"].take();
    let last = last.as_array().unwrap().last().unwrap();
    assert_eq!((&last["name"], &last["used_micro_usd"]), (&Value::from("many-0002"), &Value::from(20_001)));
}

#[tokio::test]
async fn all_users_of_a_budget_are_listed_and_in_the_file() {
    let (console, cookie) = with_many(450);
    let page = console.get(&cookie, "/budgets").await.text;
    assert!(page.contains("and 447 more"), "{page}");
    let users = console.get(&cookie, "/budgets?limit=mapping:idp/0:day::&page=5&format=json").await.json()["data"][0]["users"].take();
    assert_eq!((&users[0]["name"], &users[49]["name"]), (&Value::from("many-0050"), &Value::from("many-0001")));

    let file = console.get(&cookie, "/budgets?format=csv").await.text;
    assert_eq!(column(&file, "name").into_iter().collect::<BTreeSet<_>>().len(), 5 + 1 + 4 + 450, "teams, the mapping and keys");
    assert_eq!(column(&file, "user_name").into_iter().filter(|name| !name.is_empty()).count(), 450);
    assert!(file.contains("mapping,idp: everybody,day,,,eu,4,0.070001,"), "the user's own counter");
}

#[tokio::test]
async fn usage_by_key_and_person_adds_up_and_charts_the_first_nine() {
    let (console, cookie) = with_many(600);
    for (by, rows, first) in
        [("key", 1_206, "jwt:idp:many-0600"), ("person", 601, "(service keys)"), ("user", 1_206, "user of jwt:idp:many-0600")]
    {
        let data = console.get(&cookie, &format!("/usage?by={by}&days=7&format=json")).await.json()["data"].take();
        // 7 days of 6 other keys, and twice the sum of 1 to 600 cents.
        assert_eq!(data["total"]["charged_usd"], "25284.000000000042", "{by}");
        let series = data["charged_usd"].as_array().unwrap();
        assert_eq!((series.len(), &series[0]["name"]), (10, &Value::from(first)), "{by}");
        let last_day: f64 = series.iter().map(|series| series["values"][6].as_f64().unwrap()).sum();
        assert!((last_day - 3_612.0).abs() < 1e-6, "{by}: {last_day}");
        assert_eq!(series[1]["values"][0], 6.0, "{by}");

        let file = console.get(&cookie, &format!("/usage?by={by}&days=7&format=csv")).await.text;
        let charged = column(&file, "charged_usd");
        assert_eq!((charged.len(), sum(&charged).to_string()), (rows, "25284.000000000042".to_owned()), "{by}");
    }
}

#[tokio::test]
async fn the_files_of_keys_and_people_have_every_row_of_their_pages() {
    let (console, cookie) = with_many(250);
    assert_eq!(column(&console.get(&cookie, "/keys?format=csv").await.text, "id").len(), 254);
    let keys = console.get(&cookie, "/keys?sort=charged&format=json").await.json()["data"].take();
    assert_eq!((&keys["keys"][0]["id"], &keys["next_cursor"]), (&Value::from("many-0250"), &Value::from("many-0201")));

    let file = console.get(&cookie, "/people?format=csv").await.text;
    assert_eq!(column(&file, "charged_30d_usd")[..2], ["0.3", "0.6"]);
    assert_eq!(column(&file, "id").len(), 250);
    let page = console.get(&cookie, "/people?format=json&cursor=https://idp.test%23many-0200").await.json()["data"].take();
    assert_eq!((page["people"].as_array().unwrap().len(), &page["more"]), (50, &Value::from(false)));
    assert_eq!(page["people"][0]["budget"]["used_micro_usd"], 2_010_001, "the edge was told the mapping of the tokens");
}

#[tokio::test]
async fn a_focus_file_adds_up_to_the_statement_and_a_failure_cuts_it_visibly() {
    let (console, cookie) = with_many(50);
    let download = async |coding: &str| {
        let request =
            Request::get(format!("{URL}/statement/focus?month=2025-04")).header("cookie", &cookie).header("accept-encoding", coding);
        let Ok(response) = server::router(&console.app).call(request.body(Body::empty()).unwrap()).await;
        (response.status().as_u16(), axum::body::to_bytes(response.into_body(), usize::MAX).await)
    };
    let plain = String::from_utf8(download("identity").await.1.unwrap().into()).unwrap();
    let statement = console.get(&cookie, "/statement?month=2025-04&by=key&format=csv").await.text;
    assert_eq!(column(&plain, "BilledCost").len(), 30 * 106);
    assert_eq!(sum(&column(&plain, "BilledCost")), sum(&column(&statement, "charged_usd")));
    let mut unpacked = String::new();
    flate2::read::GzDecoder::new(&download("gzip").await.1.unwrap()[..]).read_to_string(&mut unpacked).unwrap();
    assert!(unpacked == plain);

    console.source.fails_from.store(day("2025-04-20"), Ordering::Relaxed);
    for coding in ["identity", "gzip"] {
        let (status, body) = download(coding).await;
        assert!(status == 200 && body.is_err(), "{coding}: the body is aborted");
    }
    console.source.fails_from.store(day("2025-04-01"), Ordering::Relaxed);
    assert_eq!(download("identity").await.0, 503, "nothing was sent yet");
}

#[tokio::test]
async fn a_report_on_deleted_totals_says_so() {
    let (console, cookie) = with_many(0);
    console.source.deleted_before.store(day("2025-04-10"), Ordering::Relaxed);
    let says_so = async |path: &str| console.get(&cookie, path).await.text.contains("from before 2025-04-10 are no longer kept");
    assert!(says_so("/statement?month=2025-04").await);
    assert!(!says_so("/statement?month=2025-06").await);
    assert!(says_so("/usage?from=2025-04-09&to=2025-04-11").await);
    assert!(!says_so("/usage?from=2025-04-10&to=2025-04-11").await);
    assert!(says_so("/usage?by=key&from=2025-03-01&to=2025-03-31").await);
    let empty = console.get(&cookie, "/usage?from=2025-03-01&to=2025-03-31&format=csv").await;
    assert!(empty.status == 503 && empty.text.contains("no longer kept"), "a file without rows would look like no usage");
    let focus = console.get(&cookie, "/statement/focus?month=2025-03&scope=organisation:nobody").await;
    assert!(focus.status == 503 && focus.text.contains("line items from before 2025-04-10 are no longer kept"), "{}", focus.text);
    assert!(console.get(&cookie, "/statement?month=2025-04").await.text.contains(r#"value="2024-04""#), "older months can be chosen");
}
