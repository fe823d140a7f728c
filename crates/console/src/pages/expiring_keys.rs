//! API keys that are in use and about to expire, and their banner.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use maud::{Markup, html};
use serde::Serialize;
use tidegate_ledger::{Facet, Row, UnixMillis};

use crate::context::Context;
use crate::data::Slice;
use crate::ui::{self, format};

#[derive(Serialize)]
pub(super) struct ExpiringKey {
    id: String,
    name: String,
    expires_at: UnixMillis,
}

/// Those that had requests in the last week, and expire within the next. The first to expire comes first.
pub(super) async fn load(cx: &Context<'_>) -> Vec<ExpiringKey> {
    let soon = cx.now_ms..cx.now_ms + u64::from(DAYS) * 86_400_000;
    let mut expiring = Vec::new();
    cx.data.keys(None, &mut |key| {
        let expires_ms = key.expires_at.unwrap_or_default().saturating_mul(1_000);
        if !key.disabled && soon.contains(&expires_ms) {
            expiring.push(ExpiringKey { expires_at: UnixMillis(expires_ms), id: key.id, name: key.name });
        }
        ControlFlow::Continue(())
    });

    let mut used = BTreeSet::new();
    let mut add = |row: &Row| {
        used.insert(Arc::clone(&row.facets.key));
    };
    let ids = expiring.iter().map(|key| &*key.id).collect();
    let days = cx.today().saturating_sub(DAYS)..cx.today() + 1;
    // The page says by itself that usage is missing.
    let _ = cx.data.scan_keys(&Slice::days(&[Facet::Key]), &ids, &days, &mut add).await;
    expiring.retain(|key| used.contains(&*key.id));
    expiring.sort_by_key(|key| key.expires_at.0);
    expiring
}

pub(super) fn banner(keys: &[ExpiringKey]) -> Markup {
    let each: Vec<String> = keys.iter().map(|key| format!("{} ({})", key.name, format::time(key.expires_at.0))).collect();
    html! {
        @if !keys.is_empty() {
            div.notice.warn {
                (ui::state("warn", ""))
                p.text {
                    strong { (format::count(keys.len(), "API key")) " in use will expire: " } (format::list(&each, 5)) ". Clients then get 401."
                }
            }
        }
    }
}

const DAYS: u32 = 7;
