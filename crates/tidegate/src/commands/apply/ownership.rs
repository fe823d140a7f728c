//! Reports the field managers in a plan: conflicts, and resources that a prune keeps.

use anyhow::anyhow;
use tidegate_admin::api::{ChangeResponse, ConflictView, IdView};
use tidegate_config::visible;

use crate::output::Output;

pub(super) fn show(plan: &ChangeResponse, output: &mut Output) {
    for kept in &plan.not_pruned {
        output.line(format_args!("= {} stays, as {}", resource(&kept.id), visible(&kept.reason)));
    }
    for provider in &plan.needed_by_batches {
        output.line(format_args!(
            "! a batch that waits at {} needs a credential of the same account, or its results are lost: see `tidegate batches`",
            resource(provider)
        ));
    }
    for one in &plan.conflicts {
        output.line(format_args!("! {}", conflict(one)));
    }
}

/// The error for a plan with conflicts. `force` is how the user can override them.
pub(crate) fn rejection(plan: &ChangeResponse, force: &str) -> anyhow::Error {
    let list: String = plan.conflicts.iter().map(|one| format!("\n  {}", conflict(one))).collect();
    anyhow!(
        "nothing was changed, because other managers have set other values:{list}\nUse the same values, leave the fields out, or take them over with {force}"
    )
}

fn conflict(ConflictView { id, field, manager }: &ConflictView) -> String {
    let field = if field == "." { "it".to_owned() } else { format!("`{}`", visible(field)) };
    format!("{}: {field} is managed by {}", resource(id), visible(manager))
}

pub(super) fn resource(id: &IdView) -> String {
    format!("{} {}", visible(&id.kind), visible(&id.name))
}
