//! Links to what keeps a change from being made.

use std::collections::BTreeSet;

use maud::{Markup, html};
use tidegate_admin::AdminError;
use tidegate_admin::api::ResourceView;

use super::sections::SECTIONS;
use crate::context::Context;
use crate::params::{Link, encode};

/// The resources that the error names, other than the one that is being changed.
pub(in crate::pages) async fn links(cx: &Context<'_>, error: &AdminError, kind: &str, name: &str) -> Markup {
    let mut links = Vec::new();
    if error.code == "in_use" {
        links.push((format!("the keys of {name}"), cx.link("/keys").with("scope", format!("{kind}:{name}"))));
    }
    let named = error.problems.iter().filter_map(|problem| problem.resource.as_ref());
    let others: BTreeSet<(&str, &str)> = named.map(|id| (&*id.kind, &*id.name)).filter(|other| *other != (kind, name)).collect();
    for (kind, name) in others.into_iter().take(MOST_LINKS) {
        links.extend(page_of(cx, kind, name).await);
    }
    html! { @if !links.is_empty() { p.links { @for (label, link) in &links { a href=(link) { "Open " (label) } } } } }
}

/// `None` for a resource that does not exist, or has no form.
async fn page_of(cx: &Context<'_>, kind: &str, name: &str) -> Option<(String, Link)> {
    if kind == "key" {
        return Some(match cx.data.key(name) {
            Some(key) => (format!("the key {}", key.name), cx.link_to("/keys", name)),
            // Several keys may have one name.
            None => (format!("the key {name}"), cx.link("/keys").with("q", name)),
        });
    }
    let resource: ResourceView = cx.read(Link::new(format!("/resources/{kind}/{}", encode(name)))).await.ok()?;
    let section = SECTIONS.iter().find(|section| section.kind == kind && section.has(&resource.spec))?;
    Some((format!("the {} {name}", section.noun), section.link(cx, "/edit").with("name", name)))
}

/// The message above the links names all of them.
const MOST_LINKS: usize = 20;
