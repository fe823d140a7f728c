//! One picture of the mesh: its regions, their links, and their traffic to providers.
//!
//! | module | job |
//! |---|---|
//! | `mesh` | what is known, which is the page's JSON |
//! | `selection` | the parts of a large mesh that are drawn |
//! | `boxes` | the lines of text of regions and providers |
//! | `picture` | where boxes and lines go |
//! | `faults` | each fault as a sentence |
//! | `demo` | the controls of `tidegate dev mesh` |

mod boxes;
pub(crate) mod demo;
mod faults;
mod mesh;
mod picture;
mod selection;
#[cfg(test)]
mod tests;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::{AdminError, Result};

use self::mesh::Mesh;
use self::selection::Selection;
use super::{failures, gateway_faults, limited, regions};
use crate::context::{Context, Page};
use crate::demo::controls::DemoState;
use crate::ui;

#[derive(Serialize)]
struct Map {
    #[serde(flatten)]
    mesh: Mesh,
    faults: Vec<faults::Fault>,
    #[serde(skip_serializing_if = "Option::is_none")]
    demo: Option<DemoState>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    cx.shows_no_usage();
    let survey = cx.data.survey().await?;
    let catalog = cx.catalog()?;
    let plane = if cx.is_one_server() { None } else { survey.plane.as_deref() };
    let regions = regions::all(&survey.health, &cx.regions, &survey.recent);
    let mesh = Mesh::of(&catalog, &survey, &regions, plane);
    let region = cx.query.get("region");
    if let Some(unknown) = region.filter(|name| mesh.region(name).is_none()) {
        return Err(AdminError::not_found(format!("The mesh has no region `{unknown}`.")));
    }
    let failing = failures::problems(&survey.recent, &catalog, cx.now_ms);
    let mut of_gateway = gateway_faults::all(survey.plane.as_deref(), &regions, &survey.recent);
    of_gateway.extend(failures::of_processes(cx, &survey.recent));
    let mut faults = faults::of(&mesh, of_gateway, &failing, &survey.recent.waiting);
    faults.extend(limited::sentence(cx, &survey.recent.limited).await.map(|sentence| faults::fault("off", sentence)));
    let data = Map { faults, mesh, demo: demo::state(cx).await };
    cx.respond(&data, None, || {
        let selection = Selection::new(&data.mesh, region, cx.query.get("providers") == Some("all"));
        let map = html! {
            section.card {
                (picture::draw(&data.mesh, &selection, &boxes::Links { to: &|path| cx.link(path), here: cx.here() }))
                (picture::legend(&data.mesh))
                (faults::list(&data.faults))
            }
        };
        Page {
            title: "Map".into(),
            controls: tabs(cx, &data.mesh, &selection),
            body: html! {
                div.with-controls[data.demo.is_some()] #live data-live {
                    (map)
                    @if let Some(state) = &data.demo { (demo::panel(cx, state, &data.mesh)) }
                }
            },
            command: if plane.is_some() { "tidegate control status; tidegate health" } else { "tidegate health" }.into(),
            ..Page::default()
        }
    })
}

fn tabs(cx: &Context<'_>, mesh: &Mesh, selection: &Selection<'_>) -> Markup {
    html! {
        @if mesh.regions.len() > 1 {
            nav.tabs aria-label="Region whose traffic is shown" {
                @if selection::is_small(mesh) { (ui::tab("All regions", &cx.here().without("region"), selection.region.is_none())) }
                @for region in &mesh.regions {
                    (ui::tab(&region.name, &cx.here().with("region", &region.name), selection.region == Some(&region.name)))
                }
            }
        }
    }
}
