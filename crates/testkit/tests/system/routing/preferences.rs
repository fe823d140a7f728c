//! The `provider` object, field by field (reference, 2.4).

use std::time::Duration;

use serde_json::{Value, json};
use tidegate_routing::{DataPolicy, Preferences, Quantization};
use tidegate_testkit::{ProviderDraft, chat};

use super::{CHAT, asking, costs, explained, measure, no, served_by, shares, simple, topology};

#[tokio::test]
async fn order_is_strict_skips_strangers_and_then_takes_the_rest() {
    let mesh = simple().provider("a", costs("1")).provider("b", costs("9")).provider("c", costs("8")).start().await;
    let request = || asking(&json!({ "order": ["nobody", "b", "c"] }));
    assert_eq!(shares(&mesh, ["a", "b", "c"], 20, request).await, [0, 20, 0]);
    mesh.sim("b").push_script("status=500".parse().expect("a script"));
    assert_eq!(served_by(&mesh, &request()).await, "c");
    for slug in ["b", "c"] {
        mesh.sim(slug).push_script("status=500".parse().expect("a script"));
    }
    assert_eq!(served_by(&mesh, &request()).await, "a");
}

#[tokio::test]
async fn without_fallbacks_a_failure_is_returned() {
    let mesh = topology().provider("a", costs("1")).provider("b", costs("2")).start().await;
    for provider in [json!({ "allow_fallbacks": false, "sort": "price" }), json!({ "allow_fallbacks": false, "order": ["a"] })] {
        mesh.sim("a").push_script("status=500".parse().expect("a script"));
        let response = mesh.post(CHAT, &asking(&provider)).await;
        assert_eq!((response.status, mesh.hits("b")), (503, 0), "{provider}: {}", response.text());
    }
    // The listed ones are the first choice together.
    mesh.sim("a").push_script("status=500".parse().expect("a script"));
    assert_eq!(served_by(&mesh, &asking(&json!({ "allow_fallbacks": false, "order": ["a", "b"] }))).await, "b");
}

#[tokio::test]
async fn a_keys_lists_can_only_be_narrowed() {
    let mesh = simple()
        .with(|t| {
            t.key.preferences = Preferences {
                only: vec![["a", "b", "c"].map(str::to_owned).into()],
                ignore: vec!["a".to_owned()],
                ..Preferences::default()
            };
        })
        .provider("a", costs("1"))
        .provider("b", costs("2"))
        .provider("c", costs("3"))
        .provider("d", costs("1"))
        .start()
        .await;
    assert_eq!(shares(&mesh, ["b", "c"], 10, || asking(&json!({ "only": ["b", "d"] }))).await, [10, 0]);
    assert_eq!(shares(&mesh, ["b", "c"], 10, || asking(&json!({ "ignore": ["b"] }))).await, [0, 10]);
    for provider in [json!({ "only": ["d"] }), json!({ "only": ["a"] }), json!({ "ignore": ["b", "c"] })] {
        let response = mesh.post(CHAT, &asking(&provider)).await;
        assert_eq!((response.status, &response.json()["error"]["availability"]["code"]), (404, &json!("no_endpoints")), "{provider}");
    }
    assert_eq!((mesh.hits("a"), mesh.hits("d")), (0, 0));
}

#[tokio::test]
async fn required_parameters_leave_those_who_know_them() {
    let mesh = simple()
        .provider("a", |p| p.endpoint = Box::new(|endpoint| endpoint.parameters = no("seed")))
        .provider("b", costs("9"))
        .start()
        .await;
    let mut request = asking(&json!({ "require_parameters": true }));
    request["seed"] = json!(1);
    assert_eq!(shares(&mesh, ["a", "b"], 10, || request.clone()).await, [0, 10]);
}

#[tokio::test]
async fn data_policies_filter_and_cannot_be_relaxed() {
    let policy = |price: &'static str, trains, retains| {
        move |p: &mut ProviderDraft| {
            price.clone_into(&mut p.price);
            p.endpoint = Box::new(move |endpoint| endpoint.data = DataPolicy { trains, retains });
        }
    };
    let build = || {
        simple()
            .provider("trains", policy("0.1", true, true))
            .provider("keeps", policy("0.2", false, true))
            .provider("clean", policy("9", false, false))
    };
    let mesh = build().start().await;
    for provider in [json!({ "data_collection": "deny" }), json!({ "zdr": true })] {
        assert_eq!(shares(&mesh, ["clean"], 10, || asking(&provider)).await, [10], "{provider}");
    }
    let [to_training, _, _] = shares(&mesh, ["trains", "keeps", "clean"], 10, || asking(&json!({}))).await;
    assert_eq!(to_training, 0, "it is the cheapest, and goes last");
    assert_eq!(served_by(&mesh, &asking(&json!({ "ignore": ["clean", "keeps"] }))).await, "trains", "nothing forbids it");

    let strict = Preferences { zdr: true, ..Preferences::default() };
    let mesh = build().with(|t| t.key.preferences = strict).start().await;
    for provider in [json!({ "zdr": false }), json!({ "data_collection": "allow" }), json!({})] {
        assert_eq!(shares(&mesh, ["clean"], 5, || asking(&provider)).await, [5], "{provider}");
    }
}

#[tokio::test]
async fn distillable_text_comes_from_models_that_permit_it() {
    let mesh = topology().model("free").change_model("free", |model| model.distillable = true).provider("a", |_| {}).start().await;
    let mut request = asking(&json!({ "enforce_distillable_text": true }));
    assert_eq!(mesh.post(CHAT, &request).await.status, 404);
    request["models"] = json!(["free"]);
    assert_eq!(mesh.post(CHAT, &request).await.json()["model"], "free");
}

#[tokio::test]
async fn a_family_of_quantizations_includes_its_block_formats() {
    let precision = |quantization| move |p: &mut ProviderDraft| p.endpoint = Box::new(move |endpoint| endpoint.quantization = quantization);
    let mesh = simple()
        .provider("fp8", precision(Quantization::Fp8))
        .provider("mxfp8", precision(Quantization::Mxfp8))
        .provider("nvfp4", precision(Quantization::Nvfp4))
        .provider("bf16", precision(Quantization::Bf16))
        .start()
        .await;
    let all = ["fp8", "mxfp8", "nvfp4", "bf16"];
    let [fp8, mxfp8, nvfp4, bf16] = shares(&mesh, all, 30, || asking(&json!({ "quantizations": ["fp8"] }))).await;
    assert!(fp8 > 0 && mxfp8 > 0 && nvfp4 + bf16 == 0, "{fp8} {mxfp8} {nvfp4} {bf16}");
    assert_eq!(shares(&mesh, all, 10, || asking(&json!({ "quantizations": ["fp4"] }))).await, [0, 0, 10, 0]);
    assert_eq!(shares(&mesh, all, 10, || asking(&json!({ "quantizations": ["mxfp8"] }))).await, [0, 10, 0, 0]);
}

#[tokio::test]
async fn a_sort_is_the_same_choice_every_time() {
    let prior = |price: &'static str, first_token: u64, speed: f32| {
        move |p: &mut ProviderDraft| {
            price.clone_into(&mut p.price);
            p.endpoint = Box::new(move |endpoint| {
                endpoint.prior.first_token = Some(Duration::from_millis(first_token));
                endpoint.prior.tokens_per_second = Some(speed);
            });
        }
    };
    let mesh = topology()
        .provider("a", prior("1", 90_000, 50.0))
        .provider("b", prior("2", 10_000, 40.0))
        .provider("c", prior("3", 50_000, 90.0))
        .start()
        .await;
    for (sort, best) in [("latency", "b"), ("price", "a")] {
        let request = || asking(&json!({ "sort": sort }));
        for _ in 0..10 {
            assert_eq!(served_by(&mesh, &request()).await, best, "{sort}");
        }
    }
    // A response measures speed, so the expectation holds for the first request only.
    let fresh = topology().provider("a", prior("1", 900, 50.0)).provider("c", prior("3", 500, 90.0)).start().await;
    assert_eq!(served_by(&fresh, &asking(&json!({ "sort": "throughput" }))).await, "c");
    // The next best follows when the best fails.
    mesh.sim("a").push_script("status=500".parse().expect("a script"));
    assert_eq!(served_by(&mesh, &asking(&json!({ "sort": { "by": "price" } }))).await, "b");
}

#[tokio::test]
async fn variants_sort_and_keep_out_of_the_models_name() {
    let mesh = topology().provider("a", costs("5")).provider("b", costs("1")).start().await;
    for _ in 0..5 {
        let response = mesh.post(CHAT, &chat("m:floor", "hello")).await;
        assert_eq!((&response.json()["provider"], &response.json()["model"]), (&json!("B"), &json!("m")), "{}", response.text());
    }
    let explained = explained(&mesh, &mesh.post(CHAT, &chat("m:nitro", "hello")).await).await;
    assert_eq!(explained["decision"]["strategy"], "throughput, strictly");
    let mut request = chat("m:floor", "hello");
    request["provider"] = json!({ "sort": "latency" });
    let explained = self::explained(&mesh, &mesh.post(CHAT, &request).await).await;
    assert_eq!(explained["decision"]["strategy"], "latency, strictly", "an explicit sort outweighs a variant");
}

#[tokio::test]
async fn measured_speed_decides_a_sort_by_throughput_or_latency() {
    for (sort, fault) in [("latency", "first-token=400ms"), ("throughput", "tokens-per-second=30")] {
        let mesh = topology().provider("slow", |_| {}).provider("fast", costs("9")).start().await;
        measure(&mesh, "slow", fault).await;
        measure(&mesh, "fast", "ok").await;
        for _ in 0..5 {
            assert_eq!(served_by(&mesh, &asking(&json!({ "sort": sort }))).await, "fast", "{sort}");
        }
    }
}

#[tokio::test]
async fn a_sort_over_all_models_may_prefer_a_later_model() {
    let on = |model: &'static str, price: &'static str| {
        move |p: &mut ProviderDraft| {
            p.models = vec![model.to_owned()];
            price.clone_into(&mut p.price);
        }
    };
    let mesh = topology().model("n").provider("a", on("m", "3")).provider("b", on("n", "1")).start().await;
    let mut request = asking(&json!({ "sort": { "by": "price", "partition": "none" } }));
    request["models"] = json!(["n"]);
    assert_eq!(mesh.post(CHAT, &request).await.json()["model"], "n");
    for provider in [json!({ "sort": { "by": "price", "partition": "model" } }), json!({ "sort": "price" })] {
        request["provider"] = provider;
        assert_eq!(mesh.post(CHAT, &request).await.json()["model"], "m");
    }
}

#[tokio::test]
async fn missed_performance_bounds_move_to_the_end_and_never_out() {
    let mesh = simple().provider("slow", costs("1")).provider("fast", costs("50")).start().await;
    measure(&mesh, "slow", "first-token=400ms").await;
    measure(&mesh, "fast", "ok").await;
    let within = |bound: Value| move || asking(&json!({ "preferred_max_latency": bound }));
    assert_eq!(shares(&mesh, ["slow", "fast"], 10, within(json!(0.3))).await, [0, 10]);
    assert_eq!(shares(&mesh, ["slow", "fast"], 10, within(json!({ "p50": 30, "p99": 0.3 }))).await, [0, 10]);
    let [by_slow, _] = shares(&mesh, ["slow", "fast"], 10, within(json!({ "p50": 30, "p99": 30 }))).await;
    assert!(by_slow > 0, "all bounds hold, so the price decides");
    mesh.sim("fast").push_script("status=500".parse().expect("a script"));
    assert_eq!(served_by(&mesh, &within(json!(0.3))()).await, "slow");
    for provider in [json!({ "preferred_max_latency": 0.000_001 }), json!({ "preferred_min_throughput": 1e9 })] {
        served_by(&mesh, &asking(&provider)).await;
    }
}

#[tokio::test]
async fn a_highest_price_is_a_hard_limit() {
    let mesh = simple().provider("a", costs("2")).provider("b", costs("4")).start().await;
    for _ in 0..10 {
        assert_eq!(served_by(&mesh, &asking(&json!({ "max_price": { "prompt": 3, "completion": "2.5" } }))).await, "a");
    }
    (0..3).for_each(|_| mesh.sim("a").push_script("status=500".parse().expect("a script")));
    assert_eq!(mesh.post(CHAT, &asking(&json!({ "max_price": { "prompt": 3 } }))).await.status, 503, "not even as a fallback");
    assert_eq!(mesh.post(CHAT, &asking(&json!({ "max_price": { "prompt": 1 } }))).await.status, 404);
    assert_eq!(mesh.hits("b"), 0);
}

#[tokio::test]
async fn a_base_slug_means_every_variant_and_a_tag_means_one() {
    let tagged = |tag: &'static str| move |p: &mut ProviderDraft| p.endpoint = Box::new(move |endpoint| tag.clone_into(&mut endpoint.tag));
    let mesh = simple()
        .provider("turbo", tagged("deep/turbo"))
        .provider("slow", tagged("deep/slow"))
        .provider("other", tagged("other"))
        .start()
        .await;
    let all = ["turbo", "slow", "other"];
    let [turbo, slow, other] = shares(&mesh, all, 30, || asking(&json!({ "only": ["Deep"] }))).await;
    assert!(turbo > 0 && slow > 0 && other == 0, "{turbo} {slow} {other}");
    assert_eq!(shares(&mesh, all, 10, || asking(&json!({ "only": ["deep/turbo"] }))).await, [10, 0, 0]);
    assert_eq!(shares(&mesh, all, 10, || asking(&json!({ "ignore": ["deep"] }))).await, [0, 0, 10]);
}
