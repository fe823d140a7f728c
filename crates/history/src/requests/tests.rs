use tidegate_admin::read::{FailureCause, RequestKind, RequestOutcome, RequestSort, RequestSummary, SortOrder};
use tidegate_ledger::{PROBES_KEY, RESPONSE_CACHE};
use tidegate_proto::v1::{AttemptRecord, GenerationRecord};

use super::sampler::{EXAMPLES_PER_SECOND, PER_MINUTE};
use super::*;

const START: u64 = 20_000 * DAY_MS;
const NOW: Now = Now { unix_ms: START + DAY_MS / 2, monotonic_ms: 0 };

fn attempt(provider: &str, number: u32) -> AttemptRecord {
    AttemptRecord { number, provider_name: provider.into(), sent_us: 1_000 * u64::from(number), duration_us: 500, ..Default::default() }
}

fn served(at: u64, number: u64) -> GenerationRecord {
    GenerationRecord {
        id: format!("gen-{}", ulid::Ulid::from_parts(at, number.into())),
        created_ms: at,
        key: "ann".into(),
        model: "test/chat".into(),
        ending: "completed".into(),
        api_type: "completions".into(),
        attempts: vec![attempt("Alpha", 1)],
        ..GenerationRecord::default()
    }
}

fn rejected(at: u64, number: u64, key: &str) -> GenerationRecord {
    GenerationRecord { key: key.into(), ending: "rejected".into(), status: 401, attempts: Vec::new(), ..served(at, number) }
}

/// Three share each millisecond, and each field has its own period.
fn varied(number: u64) -> GenerationRecord {
    let pick = |names: &[&str]| names[number as usize % names.len()].to_owned();
    let mut record = GenerationRecord {
        key: if number.is_multiple_of(101) { "rare".into() } else { pick(&["ann", "bob"]) },
        organisation: Some("acme".into()),
        workspace: (!number.is_multiple_of(7)).then(|| pick(&["lab", "lab", "ops"])),
        model: pick(&["a", "b", "a", "c:free", "a"]),
        region: pick(&["eu", "us", "eu"]),
        app_title: Some(pick(&["Éditeur", "shell"])),
        external_user: (number.is_multiple_of(13)).then(|| "carl".into()),
        client_address: vec![10, 0, 0, (number % 11) as u8].into(),
        generation_us: Some(number * 7_919 % 1_000 * 1_000),
        ..served(START + number / 3, number)
    };
    match number % 17 {
        0 => record.attempts = vec![attempt("Beta", 1), attempt("Alpha", 2)],
        1 => record.attempts = vec![attempt("Beta", 1)],
        2 => record = GenerationRecord { ending: "failed".into(), failure_cause: "timeout".into(), ..record },
        3 => record = GenerationRecord { provider_name: RESPONSE_CACHE.into(), attempts: Vec::new(), ..record },
        4 => record.guardrail_actions = vec!["mask".into()],
        5 => record.api_type = "embeddings".into(),
        6 => record = rejected(record.created_ms, number, ""),
        _ => {}
    }
    record
}

fn add(list: &Requests, requests: impl IntoIterator<Item = GenerationRecord>) -> Vec<OmittedRequests> {
    list.add(RequestUpload { edge: "edge-1".into(), requests: requests.into_iter().collect(), ..RequestUpload::default() }, NOW).unwrap()
}

fn page(list: &Requests, query: RequestQuery) -> RequestList {
    list.search(&Search::Page(Box::new(query)), None).unwrap().page
}

fn find(list: &Requests, id: &str) -> Option<Explanation> {
    list.search(&Search::Request(id.to_owned()), None).unwrap().request
}

fn all_ids(nodes: &[Requests], mut query: RequestQuery) -> Vec<String> {
    let mut ids = Vec::new();
    for _ in 0..100 {
        let merged = RequestList::merge(nodes.iter().map(|node| page(node, query.clone())).collect(), &query);
        ids.extend(merged.requests.into_iter().map(|request| request.id));
        query.cursor = merged.next_cursor;
        if query.cursor.is_none() {
            return ids;
        }
    }
    panic!("the pages do not end");
}

#[test]
fn pages_over_unevenly_loaded_nodes_have_each_match_once_and_in_order() {
    let count = 2 * search::FEW;
    let nodes = [(); 3].map(|()| Requests::new(None, 1 << 30));
    add(&nodes[0], (0..count).filter(|number| number % 10 > 0).map(varied));
    // Some are on both nodes, and some were sent twice.
    add(&nodes[1], (0..count).filter(|number| number % 5 == 0).chain([0, 5]).map(varied));
    let all: Vec<RequestSummary> = (0..count).map(|number| record::summary(&varied(number))).collect();

    let any = RequestQuery { limit: Some(700), ..RequestQuery::default() };
    let text = |text: &str| Some(text.to_owned());
    let mut queries = vec![
        RequestQuery { key: text("rare"), limit: Some(7), ..any.clone() },
        RequestQuery { keys: Some(vec!["rare".into(), "bob".into()]), model: text("a"), ..any.clone() },
        RequestQuery { user: text("carl"), user_keys: vec!["rare".into()], ..any.clone() },
        RequestQuery { user: text("carl"), user_keys: vec!["rare".into()], keys: Some(vec!["bob".into()]), ..any.clone() },
        RequestQuery { organisation: text("acme"), workspace: text("lab"), region: text("us"), ..any.clone() },
        RequestQuery { organisation: text("acme"), sort: RequestSort::Duration, ..any.clone() },
        RequestQuery { provider: text("Beta"), ..any.clone() },
        RequestQuery { provider: text("Alpha"), min_duration_ms: Some(10), ..any.clone() },
        RequestQuery { since_ms: Some(START + 10), until_ms: Some(START + 1_200), ..any.clone() },
        RequestQuery { since_ms: Some(START + 10), until_ms: Some(START + 1_200), order: SortOrder::Asc, ..any.clone() },
        RequestQuery { min_duration_ms: Some(990), ..any.clone() },
        RequestQuery { client_address: Some([10, 0, 0, 3].into()), app: text("éDIT"), ..any.clone() },
        RequestQuery { kind: Some(RequestKind::Embeddings), since_ms: Some(START + 10), until_ms: Some(START + 500), ..any.clone() },
    ];
    for outcome in RequestOutcome::ALL.into_iter().filter(|outcome| !matches!(outcome, RequestOutcome::Cut | RequestOutcome::Cancelled)) {
        queries.push(RequestQuery { outcome: Some(outcome), ..any.clone() });
    }
    for (sort, _) in RequestSort::ALL {
        queries.extend([SortOrder::Asc, SortOrder::Desc].map(|order| RequestQuery { sort, order, ..any.clone() }));
    }
    for query in queries {
        let mut expected: Vec<&RequestSummary> = all.iter().filter(|request| query.matches(request)).collect();
        expected.sort_by_cached_key(|request| (query.sort.value_of(request), &request.id));
        if query.order == SortOrder::Desc {
            expected.reverse();
        }
        let expected: Vec<&str> = expected.iter().map(|request| &*request.id).collect();
        assert!(!expected.is_empty(), "{query:?}");
        assert!(all_ids(&nodes, query.clone()) == expected, "{query:?}");
    }
    assert!(all_ids(&nodes, RequestQuery { keys: Some(Vec::new()), ..any }).is_empty(), "a viewer without keys sees nothing");
}

#[test]
fn a_request_survives_a_restart_with_its_cause_and_the_times_of_its_attempts() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Requests::new(Some(directory.path().to_owned()), 1 << 30);
    let record = GenerationRecord { attempts: vec![attempt("Beta", 1), attempt("Alpha", 2)], ..varied(2) };
    add(&open(), [record.clone()]);

    let found = find(&open(), &record.id).unwrap();
    assert_eq!(found.request.cause, Some(FailureCause::Timeout));
    assert_eq!(found.attempt_times.iter().map(|times| (times.sent_ms, times.duration_ms)).collect::<Vec<_>>(), [(1.0, 0.5), (2.0, 0.5)]);
    let whole = explanation(GenerationRecord { request_id: record.id.clone(), ..record.clone() });
    assert_eq!(serde_json::json!(found), serde_json::json!(whole));
    for (edge, is_found) in [("edge-1", true), ("edge-2", false)] {
        assert_eq!(open().search(&Search::Request(record.id.clone()), Some(edge)).unwrap().request.is_some(), is_found);
        assert_eq!(open().search(&Search::Page(Box::default()), Some(edge)).unwrap().page.requests.len(), usize::from(is_found));
    }
}

#[test]
fn probes_are_listed_only_when_asked_for() {
    let list = Requests::new(None, 1 << 30);
    add(&list, [served(START, 1), GenerationRecord { key: PROBES_KEY.into(), ..served(START, 2) }]);
    assert_eq!(page(&list, RequestQuery::default()).requests.len(), 1);
    assert_eq!(page(&list, RequestQuery { probes: true, ..RequestQuery::default() }).requests.len(), 2);
}

#[test]
fn a_minute_is_whole_up_to_its_budget_and_then_has_examples_of_each_second() {
    let mut sampler = Sampler::default();
    assert!((0..PER_MINUTE).all(|_| sampler.admit(Class::Served, START)), "a burst is whole");
    assert!(sampler.take_omitted().is_empty());
    for second in [0, 59] {
        let admitted = (0..100).filter(|_| sampler.admit(Class::Served, START + second * 1_000)).count();
        assert_eq!(admitted, usize::from(EXAMPLES_PER_SECOND));
    }
    assert!((0..100).all(|_| sampler.admit(Class::Failed, START)), "failures have their own budget");
    assert!((0..100).all(|_| sampler.admit(Class::Served, START + MINUTE_MS)), "so has the next minute");
    let omitted = sampler.take_omitted();
    assert_eq!(omitted, [OmittedRequests { minute: START / MINUTE_MS, class: Class::Served as u32, count: 160 }]);

    let mut of_edge = Sampler::default();
    of_edge.exhaust(&omitted);
    assert_eq!((0..100).filter(|_| of_edge.admit(Class::Served, START)).count(), usize::from(EXAMPLES_PER_SECOND));
}

#[test]
fn a_page_counts_the_omitted_requests_that_it_could_have_had() {
    let list = Requests::new(None, 1 << 30);
    let omitted = vec![OmittedRequests { minute: START / MINUTE_MS, class: Class::Anonymous as u32, count: 7 }];
    list.add(RequestUpload { omitted, ..RequestUpload::default() }, NOW).unwrap();
    let any = RequestQuery::default;
    for (query, expected) in [
        (any(), 7),
        (RequestQuery { until_ms: Some(START + 1), ..any() }, 7),
        (RequestQuery { until_ms: Some(START), ..any() }, 0),
        (RequestQuery { since_ms: Some(START + MINUTE_MS), ..any() }, 0),
        (RequestQuery { outcome: Some(RequestOutcome::Failed), ..any() }, 0),
        (RequestQuery { key: Some("ann".into()), ..any() }, 0),
    ] {
        let found = page(&list, query.clone());
        assert_eq!((found.omitted, found.sampled), (expected, expected > 0), "{query:?}");
    }
}

#[test]
fn a_flood_displaces_only_its_own_class_and_the_list_keeps_its_size() {
    let max_bytes = 2 << 20;
    let list = Requests::new(None, max_bytes);
    add(&list, [served(START, 0), rejected(START, 1, "ann")]);
    add(&list, (2..3_000).map(|number| rejected(START + number, number, "")));
    assert!(find(&list, &served(START, 0).id).is_some() && find(&list, &served(START, 1).id).is_some());
    assert!(find(&list, &served(START + 2, 2).id).is_none() && find(&list, &served(START + 2_999, 2_999).id).is_some());
    assert!(page(&list, RequestQuery::default()).whole_since_ms > Some(START + 2_000));
    assert_eq!(page(&list, RequestQuery { key: Some("ann".into()), ..RequestQuery::default() }).whole_since_ms, None);

    for first in (3_000..12_000).step_by(500) {
        add(&list, (first..first + 500).map(|number| GenerationRecord { tags: "x".repeat(300), ..varied(number) }));
    }
    let used = list.reader().unwrap().unwrap().read(database::used_bytes).unwrap();
    assert!((max_bytes / 2..max_bytes).contains(&used), "{used}");
}

#[test]
fn on_a_nearly_full_disk_new_requests_replace_old_ones() {
    let list = Requests::new(None, 1 << 30);
    add(&list, (0..10).map(|number| served(START + number, number)));
    let upload = RequestUpload { edge: "edge-1".into(), requests: vec![served(START + 10, 10)], ..RequestUpload::default() };
    list.write(|writer| writer.add(upload, Space { max_bytes: 1 << 30, may_grow: false }, NOW)).unwrap();
    let found = page(&list, RequestQuery::default());
    assert_eq!((found.requests.len(), found.oldest_ms, found.whole_since_ms), (10, Some(START + 1), Some(START + 1)));
}

#[test]
fn requests_expire_after_7_days_but_not_when_the_clock_jumps() {
    let list = Requests::new(None, 1 << 30);
    add(&list, [served(START, 1), served(START + DAY_MS / 2, 2), served(START - 7 * DAY_MS, 3)]);
    for (wall, monotonic, left) in [(400 * DAY_MS, 1, 2), (6 * DAY_MS, 6 * DAY_MS, 2), (7 * DAY_MS, 7 * DAY_MS, 1)] {
        assert!(!list.expire(Now { unix_ms: NOW.unix_ms + wall, monotonic_ms: monotonic }).unwrap());
        assert_eq!(page(&list, RequestQuery::default()).requests.len(), left, "after {wall} ms");
    }
}

#[test]
fn an_erasure_reaches_stored_and_late_requests_and_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let list = Requests::new(Some(directory.path().to_owned()), 1 << 30);
    let of = |user: &str, organisation: &str, at, number| GenerationRecord {
        external_user: Some(user.into()),
        organisation: Some(organisation.into()),
        error_message: format!("the user `{user}` has no budget"),
        client_address: vec![10, 0, 0, 1].into(),
        ..served(at, number)
    };
    let erased = [of("Carl@Example.org", "acme", START, 1), of("Carl@Example.org", "acme", START, 2)];
    let kept = [of("dora", "acme", START, 3), of("carl@example.org", "other", START, 4), of("carl@example.org", "acme", START + DAY_MS, 5)];
    add(&list, kept.iter().chain(&erased[..1]).cloned());
    let user_digest = blake3::hash(b"carl@example.org").as_bytes().to_vec().into();
    let erasures = [UsageErasure { user_digest, organisation: Some("acme".into()), last_day: 20_000 }];
    list.erase(&erasures).unwrap();
    add(&list, erased[1..].iter().cloned());

    assert_eq!(list.erasures().unwrap(), erasures);
    for (records, is_named) in [(&erased[..], false), (&kept[..], true)] {
        for record in records {
            let request = find(&list, &record.id).unwrap().request;
            assert_eq!((request.user.is_some(), request.client_address.is_some()), (is_named, is_named), "{record:?}");
        }
    }
    let files: Vec<u8> =
        std::fs::read_dir(directory.path()).unwrap().flat_map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
    let files = String::from_utf8_lossy(&files);
    assert!(files.contains("dora") && !files.contains("Carl@"));
}

#[test]
fn a_damaged_file_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("requests.db"), [7; 8_192]).unwrap();
    let list = Requests::new(Some(directory.path().to_owned()), 1 << 30);
    assert_eq!(list.expire(NOW).unwrap_err().kind(), io::ErrorKind::InvalidData);
    add(&list, [served(START, 1)]);
    assert_eq!(page(&list, RequestQuery::default()).requests.len(), 1);
}

#[test]
fn a_search_that_runs_out_of_time_says_so() {
    let list = Requests::new(None, 1 << 30);
    add(&list, (0..1_000).map(varied));
    let query = RequestQuery { app: Some("none".into()), ..RequestQuery::default() };
    let database = list.reader().unwrap().unwrap();
    let error = database.read_within(Duration::ZERO, |connection| search::page(connection, &query, None)).unwrap_err();
    assert_eq!(admin_error(&error.into()).code, "search_timeout");
}

#[test]
fn the_last_rejection_is_the_newest_of_some_keys_on_any_node() {
    let nodes = [Requests::new(None, 1 << 30), Requests::new(None, 1 << 30)];
    let newest = rejected(START + 2, 2, "laptop");
    add(&nodes[0], [rejected(START + 1, 1, "token"), rejected(START + 3, 3, "other")]);
    add(&nodes[1], [rejected(START, 0, "laptop"), newest.clone(), GenerationRecord { key: "token".into(), ..served(START + 4, 4) }]);
    let last_of = |keys: &[&str]| {
        let search = Search::LastRejection(keys.iter().map(|key| (*key).to_owned()).collect());
        search.merge(nodes.iter().map(|list| list.search(&search, None).unwrap()).collect()).request.map(|found| found.request.id)
    };
    assert_eq!(last_of(&["token", "laptop"]), Some(newest.id));
    assert_eq!(last_of(&["idle"]), None);
}
