//! The routes of a control node.

use tidegate_admin::{PREFIX, Permission, Role, Routes, read};

use super::{
    Admin, backup, builtin_providers, cluster, configuration, credentials, credits, declared_keys, edge_queries, feature_level, history,
    keys, overrides, people, recovery, regions, resources, rollouts, scim, status, usage,
};

const READ: Permission = Permission::Read;
const OPERATOR: Permission = Permission::Needs(Role::Operator);
const KEYS: Permission = Permission::Needs(Role::KeyAdmin);
const SECRETS: Permission = Permission::Needs(Role::SecretAdmin);

/// Everything that the admin listener serves.
pub(super) fn all() -> Routes<Admin> {
    api().with_document(TITLE, DESCRIPTION)
}

/// The OpenAPI document of the admin API of a control node.
#[must_use]
pub fn openapi_document() -> serde_json::Value {
    api().document(TITLE, DESCRIPTION)
}

/// The routes that the OpenAPI document describes.
pub(super) fn api() -> Routes<Admin> {
    Routes::new()
        .get("/status", status::status, READ.to("getStatus", "The status of this node. Works without a leader"))
        .get("/cluster", status::cluster, READ.to("getCluster", "The members of the cluster and their replication lag"))
        .post("/cluster/init", cluster::init, OPERATOR.to("initCluster", "Bootstrap a cluster with this node as its first voter"))
        .post("/cluster/join", cluster::join, OPERATOR.to("joinCluster", "Join a cluster"))
        .post("/cluster/promote", cluster::promote, OPERATOR.to("promoteMember", "Make a learner a voter"))
        .post("/cluster/remove", cluster::remove, OPERATOR.to("removeMember", "Remove a member"))
        .post("/cluster/replace", cluster::replace, OPERATOR.to("replaceMember", "Replace a voter with a learner"))
        .post("/cluster/transfer-leader", cluster::transfer, OPERATOR.to("transferLeader", "Transfer leadership"))
        .post("/cluster/finalize", feature_level::finalize, OPERATOR.to("finalizeUpgrade", "Raise the feature level after an upgrade"))
        .get(
            "/cluster/backup",
            backup::backup,
            OPERATOR.to("backup", "Download the state and the usage. Secrets stay encrypted").as_download(),
        )
        .post("/cluster/restore", backup::restore, OPERATOR.to("restore", "Bootstrap an empty node from a backup. Needs all roles"))
        .post(
            "/cluster/backed-up",
            backup::record,
            OPERATOR.to("recordBackup", "Record that a backup was stored, for the alert on its age"),
        )
        .post("/cluster/recover", recovery::recover, OPERATOR.to("recover", "Make this survivor a new cluster. Needs all roles"))
        .post("/cluster/rejoin", recovery::rejoin, OPERATOR.to("rejoin", "Move the nodes of a replaced cluster into this one"))
        .post("/cluster/remove-region", regions::remove, OPERATOR.to("removeRegion", "Remove the members of a region, and forget it"))
        .get("/resources", configuration::list, READ.to("listResources", "List resources"))
        .get("/resources/{kind}/{*name}", configuration::get, READ.to("getResource", "One resource of any kind"))
        .merge(resources::routes())
        .post("/plan", configuration::plan, READ.to("plan", "Validate a change and show what it would do"))
        .post("/apply", configuration::apply, READ.to("apply", "Apply a change as one revision. Needs `operator` unless `dry_run`"))
        .get("/history", history::list, READ.to("listHistory", "List revisions, newest first"))
        .get("/revisions/{revision}", history::revision, READ.to("getRevision", "What a revision changed"))
        .post("/rollback", history::rollback, READ.to("rollback", "Roll back to a revision. Needs `operator` unless `dry_run`"))
        .get("/prices", history::prices, READ.to("listPrices", "List price changes of endpoints, newest first"))
        .get("/audit", history::audit, READ.to("listAudit", "The audit log, a hash chain, newest first"))
        .get("/rollouts", rollouts::list, READ.to("listRollouts", "List staged rollouts, newest first"))
        .post("/rollouts/{revision}/revert", rollouts::revert, OPERATOR.to("revertRollout", "Revert a running rollout"))
        .get("/keys", keys::list, READ.to("listKeys", "List API keys"))
        .post("/keys", keys::create, KEYS.to("createKey", "Create a key. Only this response contains its secret"))
        .get("/keys/{id}", keys::get, READ.to("getKey", "One key"))
        .patch("/keys/{id}", keys::edit, KEYS.to("editKey", "Change the given fields of a key"))
        .delete("/keys/{id}", keys::revoke, KEYS.to("deleteKey", "Revoke a key permanently"))
        .post("/keys/{id}/rotate", keys::rotate, KEYS.to("rotateKey", "Give a key a new secret. The old one stays valid for a while"))
        .post("/keys/{id}/reinstate", declared_keys::reinstate, KEYS.to("reinstateKey", "Store a secret again that a restore has lost"))
        .post("/keys/{id}/revoke", keys::revoke, KEYS.to("revokeKey", "Revoke a key permanently"))
        .post("/keys/{id}/disable", keys::disable, KEYS.to("disableKey", "Disable a key"))
        .post("/keys/{id}/enable", keys::enable, KEYS.to("enableKey", "Enable a disabled key"))
        .get("/people", people::list, READ.to("listPeople", "List the people who have signed in to the console or are disabled"))
        .get("/people/{id}", people::get, READ.to("getPerson", "One person"))
        .post("/people/{id}/disable", people::disable, KEYS.to("disablePerson", "End a person's sessions, tokens and keys"))
        .post("/people/{id}/enable", people::enable, KEYS.to("enablePerson", "Enable a person and the keys that were disabled with them"))
        .post("/people/{id}/erase", people::erase, KEYS.to("erasePerson", "Erase the name and claims of a disabled person"))
        .put("/people/{id}/grant", people::grants::put, KEYS.to("grantPerson", "Raise a budget per user for one person, until a date"))
        .get("/directories", scim::report::list, READ.to("listDirectories", "The SCIM directories, and the people who match no user"))
        .get("/credentials", credentials::list, READ.to("listCredentials", "List provider credentials, without their secrets"))
        .put("/credentials", credentials::put, SECRETS.to("putCredential", "Encrypt and store a provider's secret. It cannot be read back"))
        .get(
            "/credentials/sealed",
            credentials::sealed,
            SECRETS.to("listSealedKeys", "Wrapped data keys, for `tidegate kek rewrap`").as_download(),
        )
        .post("/credentials/rewrap", credentials::rewrap, SECRETS.to("rewrapCredentials", "Store data keys wrapped by another sealing key"))
        .post(
            "/providers/{slug}/test",
            edge_queries::test_connection,
            OPERATOR.to("testProvider", "Let an edge of each region call a provider"),
        )
        .post("/batches/{id}/cancel", edge_queries::cancel_batch, OPERATOR.to("cancelBatch", "Cancel a batch of any API key"))
        .delete("/files/{id}", edge_queries::delete_file, OPERATOR.to("deleteFile", "Delete a file of any API key"))
        .get("/offers", builtin_providers::list, READ.to("listOffers", "The built-in providers that `tidegate serve` offers"))
        .post("/offers/{slug}", builtin_providers::accept, SECRETS.to("acceptOffer", "Add an offered provider. Also needs `operator`"))
        .get("/credits", credits::statement, READ.to("getCredits", "The balances and purchases of prepaid organizations in a month"))
        .get("/credits/entries", credits::entries, READ.to("listCreditEntries", "The top-ups and refunds of an organization"))
        .post("/credits/entries", credits::add, OPERATOR.to("addCreditEntry", "Top up or refund credits. It is safe to repeat"))
        .get("/overrides", overrides::list, READ.to("listOverrides", "List overrides"))
        .put("/overrides", overrides::put, OPERATOR.to("putOverride", "Drain, pin or disable a provider or an endpoint, or drain a region"))
        .delete("/overrides", overrides::lift, OPERATOR.to("liftOverride", "Remove an override"))
        .delete("/usage/users", usage::erase, OPERATOR.to("eraseEndUser", "Delete the usage totals of an end user"))
        .get("/edges", status::edges, READ.to("listEdges", "The edges of all control nodes and the revisions that they have"))
        .get("/edges/settings", edge_queries::settings, READ.to("listEdgeSettings", "The settings of each edge that features depend on"))
        .under(PREFIX)
        .merge(read::routes())
}

const TITLE: &str = "Tidegate control plane";
const DESCRIPTION: &str = "Reads and changes the configuration of a mesh. Any control node serves it. Writes return their revision.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_have_names_of_their_own_and_changes_need_a_role() {
        let api = api();
        let ids: std::collections::BTreeSet<_> = api.list().iter().map(|route| route.operation.id).collect();
        assert_eq!(ids.len(), api.list().len());
        for route in api.list() {
            // These handlers check the role themselves, because with `dry_run` they only read.
            let may_only_read = route.method.is_safe() || ["plan", "apply", "rollback"].contains(&route.operation.id);
            let permission = route.operation.permission;
            assert!(matches!(permission, Permission::Needs(_)) || (may_only_read && permission == READ), "{}", route.operation.id);
        }
    }
}
