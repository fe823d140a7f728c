//! Tests a new model server, or a provider whose secret was just stored, and tells the next page if that has failed.

use http::Request;
use maud::{Markup, html};
use tidegate_admin::api::ConnectionTests;
use tidegate_admin::{PREFIX, Result};

use crate::context::Context;
use crate::params::{Link, encode};
use crate::session::Purpose;
use crate::ui;

/// The request names only the provider, so it cannot send a secret anywhere new.
pub(super) async fn run(cx: &Context<'_>, provider: &str) -> Result<ConnectionTests> {
    cx.call_with(&cx.rights.admin_roles(), Request::post(format!("{PREFIX}/providers/{}/test", encode(provider))), "{}".into()).await
}

/// The link to the next page. Only one server is known to have the change already: an edge of a mesh could test the previous secret.
pub(super) async fn before(cx: &Context<'_>, provider: &str, next: Link) -> Link {
    if !cx.is_one_server() {
        return next.with("untested", 1);
    }
    match run(cx, provider).await.ok().filter(ConnectionTests::is_conclusive).as_ref().map(|tests| tests.failure(None)) {
        // Sealed, so that a link cannot put a stranger's words on the page.
        Some(Some(why)) => next.with("failed", cx.app.sealer.seal(Purpose::Notice, &[provider, why], cx.now_ms + SHOWN_MS)),
        Some(None) => next,
        None => next.with("untested", 1),
    }
}

/// In place of the message of success.
pub(super) fn notice(cx: &Context<'_>) -> Option<Markup> {
    if cx.query.get("untested").is_some() {
        return Some(html! { p.notice.none role="status" { "Saved. It is not tested yet: test the connection, or send a request." } });
    }
    let [provider, why]: [String; 2] = cx.app.sealer.open(Purpose::Notice, cx.query.get("failed")?, cx.now_ms)?;
    Some(html! {
        p.notice.bad role="status" {
            "Saved, but the connection test of " code { (provider) } " has failed: " (ui::message(&why)) ". "
            @if cx.path == "/setup" { a href=(cx.link("/settings/providers/edit").with("name", &provider)) { "Replace its credential" } }
        }
    })
}

const SHOWN_MS: u64 = 10 * 60_000;
