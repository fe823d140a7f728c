//! An agent keeps its prompt cache through an edge, whichever API it speaks and whichever dialect the provider does.

use std::fmt::Write;

use tidegate_testkit::matrix::{Api, CatalogEndpoint, Session};

use super::Stage;

/// Provider, model, the provider's own name of the model, and its API. Claude Sonnet 4.6 and MiniMax reject system messages between turns.
const ENDPOINTS: [(&str, &str, &str, Api); 6] = [
    ("moonshot", "moonshotai/kimi-k3", "kimi-k3", Api::Chat),
    ("minimax", "minimax/minimax-m3", "MiniMax-M3", Api::Chat),
    ("openai", "openai/gpt-5.6-sol", "gpt-5.6-sol", Api::Responses),
    ("anthropic", "anthropic/claude-sonnet-5.5", "claude-sonnet-5-5", Api::Messages),
    ("anthropic", "anthropic/claude-sonnet-4.6", "claude-sonnet-4-6", Api::Messages),
    ("google-ai-studio", "google/gemini-3.8-flash", "gemini-3.8-flash", Api::Gemini),
];

/// `--nocapture` shows the table.
#[tokio::test]
async fn the_cached_share_is_within_5_points_of_a_native_session() {
    let stage = Stage::set();
    let mut table = format!("cached share of turns 3 to 10, in %\n{:<30}{:<10}{:>10}", "model", "dialect", "native");
    Api::ALL.iter().for_each(|api| write!(table, "{:>10}", format!("{api:?}")).unwrap());
    let mut widest_gap = 0.0_f64;
    for (provider, model, upstream, dialect) in ENDPOINTS {
        let native = Session::native(stage.fleet.sim(provider), upstream, dialect).await.cached_share;
        assert!((85.0..99.0).contains(&native), "a native session at {model} reads {native:.1} % from the cache");
        write!(table, "\n{model:<30}{:<10}{native:>10.1}", format!("{dialect:?}")).unwrap();
        for api in Api::ALL {
            let session = Session::through_edge(&stage.client, &stage.fleet, &CatalogEndpoint::new(provider, model), api).await;
            assert_eq!(session.dialect, dialect, "{api:?} at {model}");
            write!(table, "{:>10.1}", session.cached_share).unwrap();
            widest_gap = widest_gap.max((session.cached_share - native).abs());
        }
    }
    println!("{table}");
    assert!(widest_gap <= 5.0, "a session is {widest_gap:.1} points from the native one");
}
