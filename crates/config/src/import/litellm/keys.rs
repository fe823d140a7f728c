//! The export of LiteLLM's database: one line per key, with its team, user, organization and budgets.
//!
//! A key never gains access by moving. It is imported disabled if it has a restriction without a counterpart, or a column that is not known here.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value, json};
use tidegate_runtime::api_key::parse_imported_digest;

use super::guardrails::Guardrails;
use super::limits::{ImportedLimits, embedded, has_uncarried_spend};
use super::models::Models;
use super::{Context, is_unset, numbered, without_empty};
use crate::import::source::Source;
use crate::import::{ImportOutcome, Text};
use tidegate_spec::value::unix_seconds;

/// The keys of the result, and their owners.
pub(super) struct Keys<'a> {
    pub(super) keys: Map<String, Value>,
    pub(super) workspaces: Map<String, Value>,
    pub(super) organisations: Map<String, Value>,
    models: &'a Models,
    guardrails: &'a Guardrails,
    /// Of the whole proxy.
    global: ImportedLimits,
    user_budget_covers_teams: bool,
    /// The name of each owner, by its table and id.
    owners: HashMap<(&'static str, String), String>,
    digests: HashSet<String>,
}

/// How many keys a user has in all, and in each team. A limit that several keys share can only be carried over by a workspace.
#[derive(Default)]
struct Shares(HashMap<(String, Option<String>), usize>);

impl<'a> Keys<'a> {
    pub(super) fn new(models: &'a Models, guardrails: &'a Guardrails, global: ImportedLimits, user_budget_covers_teams: bool) -> Self {
        let (keys, workspaces, organisations) = Default::default();
        Keys {
            keys,
            workspaces,
            organisations,
            models,
            guardrails,
            global,
            user_budget_covers_teams,
            owners: HashMap::new(),
            digests: HashSet::new(),
        }
    }

    /// Clients of a proxy without a database use the master key.
    pub(super) fn add_master(&mut self, cx: &Context<'_>, sha256: fn(&str) -> String) {
        let node = cx.setting(&["general_settings"], "master_key");
        let key = if node.is_some() { cx.or_note(node, Context::text) } else { cx.variable("LITELLM_MASTER_KEY") };
        let Some(key) = key else { return };
        let note = |outcome, message| cx.source.note(node.unwrap_or(&cx.source.root), outcome, message);
        if !key.starts_with("sk-") {
            return note(ImportOutcome::Todo, "the master key is left out, because it does not begin with `sk-`");
        }
        if key.len() < SHORTEST_MASTER_KEY {
            note(
                ImportOutcome::Todo,
                "the master key is short enough to be guessed from its digest: replace `master-key` by `tidegate key new`",
            );
        }
        note(
            ImportOutcome::Changed,
            "the master key became `master-key`, which calls models and manages nothing; only its digest was copied",
        );
        let digest = format!("sha256:{}", sha256(key));
        let organisation = self.default_organisation();
        self.digests.insert(digest.clone());
        self.keys.insert("master-key".to_owned(), json!({ "digest": digest, "organisation": organisation }));
    }

    pub(super) fn add_export(&mut self, source: &Source, export: &Text) -> Result<(), String> {
        let lines = (1..).zip(export.text.lines()).filter(|(_, line)| !line.trim().is_empty());
        let rows = lines.map(|(number, line)| match row(line) {
            Ok(row) => Ok((number, row)),
            Err(problem) => Err(format!(
                "{}:{number}: {problem}; export the keys with `psql -At` and the query in docs/start/migration.md",
                export.name
            )),
        });
        let mut rows: Vec<(usize, Value)> = rows.collect::<Result<_, _>>()?;
        if rows.is_empty() {
            return Err(format!("{} has no keys: did the query run on LiteLLM's database?", export.name));
        }
        rows.retain(|(number, row)| {
            let is_session = row["key"]["team_id"] == "litellm-dashboard";
            let is_new = !is_session && self.digests.insert(digest_of(row));
            if !is_new {
                let reason = if is_session { "a session of LiteLLM's web UI" } else { "the same key as an earlier one" };
                source.note_line(&export.name, *number, ImportOutcome::Dropped, reason.to_owned());
            }
            is_new
        });
        let mut shares = Shares::default();
        rows.iter().flat_map(|(_, row)| Shares::ids(row)).for_each(|id| *shares.0.entry(id).or_default() += 1);
        for (number, row) in &rows {
            let short = text(&row["key"]["token"]).chars().take(8).collect::<String>();
            let name = label(&row["key"], &["key_alias"]).unwrap_or_else(|| format!("litellm-{short}"));
            let name = numbered(&if self.keys.contains_key(&name) { format!("{name}-{short}") } else { name }, |name| {
                self.keys.contains_key(name)
            });
            let mut problems = unsupported(row);
            let key = self.key(row, &shares, &mut problems);
            if !problems.is_empty() {
                problems.dedup();
                source.note_line(
                    &export.name,
                    *number,
                    ImportOutcome::Todo,
                    format!("the key `{name}` is disabled: {}", problems.join("; ")),
                );
            } else if ["key", "team", "user"].iter().any(|table| has_uncarried_spend(&row[table])) {
                source.note_line(
                    &export.name,
                    *number,
                    ImportOutcome::Changed,
                    format!("a budget of `{name}` starts from 0, as the export lacks its present period: add `already_spent` to it"),
                );
            }
            let allowed: Vec<&str> = key["allowed_models"].as_array().into_iter().flatten().map(text).collect();
            if let Some((model, fallback)) = self.models.lost_fallback(&allowed) {
                let change = format!("`{name}` gets no fallback when it asks for `{model}`: add `{fallback}` to its `allowed_models`");
                source.note_line(&export.name, *number, ImportOutcome::Changed, change);
            }
            self.keys.insert(name, key);
        }
        Ok(())
    }

    fn key(&mut self, row: &Value, shares: &Shares, problems: &mut Vec<String>) -> Value {
        let key = &row["key"];
        let team = &row["team"];
        let user = &row["user"];
        let mut limits = self.limits(row, &["key", "key_budget"], key, problems);
        let [all_of_user, in_team] = Shares::ids(row).map(|id| shares.0.get(&id).copied().unwrap_or(1));
        let mut shared = |whose: &str, row: &Value, owner: &Value, keys: usize| {
            let mut own = ImportedLimits::default();
            let added = if keys == 1 { &mut limits } else { &mut own }.add_all(row, owner, self.models);
            problems.extend(added.err().map(|problem| format!("{whose}: {problem}")));
            problems.extend((!own.is_empty()).then(|| format!("{whose} has limits that {keys} keys share")));
        };
        let is_personal = team.is_null();
        if !is_personal {
            shared("its team member", &row["member_budget"], &row["member"], in_team);
        }
        // Personal keys share the workspace of their user. Rates also count the user's keys in teams; the budget usually does not.
        if !is_personal || in_team < all_of_user {
            let mut user = user.clone();
            if !self.user_budget_covers_teams && user.is_object() {
                user["max_budget"] = Value::Null;
                user["model_max_budget"] = Value::Null;
            }
            shared("its user", &user, &user, all_of_user);
        }
        if limits.admits_nothing() {
            problems.push("it has a spent budget or a limit of 0".to_owned());
        }
        let organisation = self.organisation(row, problems);
        let workspace = self.workspace(row, &organisation, problems);
        let allowed = self.allowed_models(row, problems);
        let named = ["key", "team"].map(|table| embedded(&row[table]["metadata"])["guardrails"].clone());
        let mut guardrails = BTreeSet::new();
        for name in named
            .iter()
            .filter(|names| !is_unset(names))
            .flat_map(|names| names.as_array().map_or(std::slice::from_ref(names), Vec::as_slice))
        {
            match self.guardrails.by_name.get(text(name)) {
                Some(slugs) => guardrails.extend(slugs),
                None => problems.push(format!("the guardrail `{}` was not imported", text(name))),
            }
        }
        let expires_at = key["expires"].as_str().and_then(moment);
        if expires_at.is_none() && !key["expires"].is_null() {
            problems.push("`expires` is not a time in UTC such as `2027-01-31T18:00:00`".to_owned());
        }
        let is_blocked = !is_unset(&key["blocked"]) || !is_unset(&team["blocked"]) || embedded(&user["metadata"])["scim_active"] == false;
        let has_tool_permissions = !is_unset(&row["permissions"]);
        let mut rules = without_empty(json!({ "guardrails": guardrails }));
        if has_tool_permissions {
            rules["mcp_tools"] = json!([]);
        }
        without_empty(json!({
            "digest": digest_of(row),
            "disabled": is_blocked || !problems.is_empty(),
            "expires_at": expires_at,
            "organisation": organisation,
            "workspace": workspace,
            "allowed_models": allowed,
            "limits": limits.entries(self.models),
            "rules": rules,
        }))
    }

    fn limits(&self, row: &Value, tables: &[&str], owner: &Value, problems: &mut Vec<String>) -> ImportedLimits {
        let mut limits = ImportedLimits::default();
        for table in tables {
            problems.extend(limits.add_all(&row[table], owner, self.models).err().map(|problem| format!("`{table}`: {problem}")));
        }
        if limits.admits_nothing() && tables[0] != "key" {
            problems.push(format!("`{}` has a spent budget or a limit of 0", tables[0]));
        }
        limits
    }

    fn default_organisation(&mut self) -> String {
        self.organisations
            .entry(DEFAULT_ORGANISATION)
            .or_insert_with(|| without_empty(json!({ "limits": self.global.entries(self.models) })));
        DEFAULT_ORGANISATION.to_owned()
    }

    fn organisation(&mut self, row: &Value, problems: &mut Vec<String>) -> String {
        let own = &row["organization"];
        if own.is_null() {
            return self.default_organisation();
        }
        let limits = self.limits(row, &["organization_budget", "organization"], own, problems);
        let name = self.owners.entry(("organization", text(&own["organization_id"]).to_owned())).or_insert_with(|| {
            let name = label(own, &["organization_alias", "organization_id"]).unwrap_or_else(|| "organization".to_owned());
            numbered(&name, |name| name == DEFAULT_ORGANISATION || self.organisations.contains_key(name))
        });
        self.organisations.entry(name.as_str()).or_insert_with(|| without_empty(json!({ "limits": limits.entries(self.models) })));
        name.clone()
    }

    /// A team is a workspace, and so is a user who has limits. `None` if there is none in this organization.
    fn workspace(&mut self, row: &Value, organisation: &str, problems: &mut Vec<String>) -> Option<String> {
        let (table, labels) = if row["team"].is_null() { ("user", ["user_alias", "user_id"]) } else { ("team", ["team_alias", "team_id"]) };
        let limits = self.limits(row, &[table], &row[table], problems);
        if table == "user" && limits.is_empty() {
            return None;
        }
        let name = self.owners.entry((table, text(&row[table][labels[1]]).to_owned())).or_insert_with(|| {
            let name = label(&row[table], &labels).unwrap_or_else(|| table.to_owned());
            numbered(&if table == "user" { format!("user-{name}") } else { name }, |name| self.workspaces.contains_key(name))
        });
        let entry = || without_empty(json!({ "organisation": organisation, "limits": limits.entries(self.models) }));
        if self.workspaces.entry(name.as_str()).or_insert_with(entry)["organisation"] != organisation {
            problems.push(format!("its {table} has keys in several organizations"));
            return None;
        }
        Some(name.clone())
    }

    /// The names that every list of models permits, so that a restriction follows when one is moved. Empty for all.
    fn allowed_models<'s>(&'s self, row: &'s Value, problems: &mut Vec<String>) -> BTreeSet<&'s str> {
        let owner = if row["team"].is_null() { "user" } else { "team" };
        let mut allowed: Option<BTreeSet<&str>> = None;
        for list in [&row["key"]["models"], &row[owner]["models"], &row["organization"]["models"], &row["member_budget"]["allowed_models"]]
        {
            let items: Vec<&str> = list.as_array().into_iter().flatten().map(text).collect();
            if is_unset(list) || items.iter().any(|item| ["*", "all-proxy-models", "all-team-models"].contains(item)) {
                continue;
            }
            let is_barred = owner == "user" && *list == row["user"]["models"] && items.contains(&"no-default-models");
            let permitted = items.into_iter().filter(|_| !is_barred).flat_map(|item| self.models.permitted_by(item));
            allowed = Some(permitted.filter(|name| allowed.as_ref().is_none_or(|so_far| so_far.contains(name))).collect());
        }
        if allowed.as_ref().is_some_and(BTreeSet::is_empty) {
            problems.push("none of its models was imported".to_owned());
        }
        allowed.into_iter().flatten().flat_map(|name| self.models.names_of(name)).collect()
    }
}

impl Shares {
    fn ids(row: &Value) -> [(String, Option<String>); 2] {
        [None, Some(text(&row["key"]["team_id"]).to_owned())].map(|team| (text(&row["key"]["user_id"]).to_owned(), team))
    }
}

/// Reads a line. It must have every part of the query, because a missing part would be a missing restriction.
fn row(line: &str) -> Result<Value, String> {
    let row: Value = serde_json::from_str(line).map_err(|error| format!("not a JSON object (column {})", error.column()))?;
    if let Some(table) = TABLES.iter().find(|table| !row.get(table).is_some_and(|part| part.is_object() || part.is_null())) {
        return Err(format!("`{table}` is missing or is not an object"));
    }
    parse_imported_digest(&digest_of(&row)).ok_or("`key.token` is not a SHA-256 digest")?;
    Ok(row)
}

/// The restrictions of a key and its owners that have no counterpart.
fn unsupported(row: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for table in TABLES {
        let is_inference = |column: &str, value: &Value| column == "allowed_routes" && *value == json!(["llm_api_routes"]);
        let columns = row[table].as_object().into_iter().flatten().filter(|(column, value)| {
            !is_unset(&embedded(value)) && !is_inference(column, value) && !KNOWN_COLUMNS.split_whitespace().any(|known| known == *column)
        });
        let metadata = embedded(&row[table]["metadata"]);
        let in_metadata = RESTRICTING_METADATA.split_whitespace().filter(|field| !is_unset(&metadata[field]));
        found.extend(
            columns.map(|(column, _)| column.as_str()).chain(in_metadata).map(|field| format!("`{table}.{field}` has no counterpart")),
        );
    }
    for (id, table) in [("team_id", "team"), ("organization_id", "organization"), ("budget_id", "key_budget")] {
        found.extend((!is_unset(&row["key"][id]) && row[table].is_null()).then(|| format!("its `{table}` does not exist")));
    }
    let of_key = &row["key"]["organization_id"];
    let of_team = &row["team"]["organization_id"];
    if !is_unset(of_key) && !is_unset(of_team) && of_key != of_team {
        found.push("it is in another organization than its team".to_owned());
    }
    if row["permissions"].as_array().into_iter().flatten().any(|one| !is_unset(&one["models"]) || !is_unset(&one["blocked_tools"])) {
        found.push("its object permissions restrict models or tools".to_owned());
    }
    found
}

fn digest_of(row: &Value) -> String {
    format!("sha256:{}", text(&row["key"]["token"]).to_ascii_lowercase())
}

/// PostgreSQL writes LiteLLM's times without a zone. They are in UTC.
fn moment(text: &str) -> Option<String> {
    let (seconds, rest) = text.split_at_checked(19)?;
    let zone = rest.trim_start_matches(|letter: char| letter == '.' || letter.is_ascii_digit());
    let moment = format!("{}Z", seconds.replace(' ', "T"));
    (["", "Z", "+00", "+00:00"].contains(&zone) && unix_seconds(&moment).is_some()).then_some(moment)
}

/// The first of these columns that is set, as a name that leaves room for a suffix.
fn label(row: &Value, columns: &[&str]) -> Option<String> {
    let name = columns.iter().map(|column| text(&row[column]).trim()).find(|name| !name.is_empty())?;
    Some(name[..name.floor_char_boundary(80)].replace(|letter: char| letter.is_control() || letter.is_whitespace(), "-"))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Owns the keys that have no organization in LiteLLM.
const DEFAULT_ORGANISATION: &str = "litellm";
/// The length of the keys that LiteLLM generates.
const SHORTEST_MASTER_KEY: usize = 25;
/// The rows on a line of the export.
const TABLES: [&str; 8] = ["key", "key_budget", "team", "member", "member_budget", "user", "organization", "organization_budget"];
/// Columns that are carried over, and then those that restrict no call of a model.
const KNOWN_COLUMNS: &str = "token key_alias expires blocked models allowed_models spend max_budget budget_duration budget_limits model_max_budget \
    rpm_limit tpm_limit max_parallel_requests metadata user_id user_alias team_id team_alias organization_id organization_alias budget_id \
    object_permission_id model_rpm_limit model_tpm_limit model_spend \
    key_id name cap_policy budget_reset_count rollover_max_budget rollover_credit lens_self_opted_out lens_admin_excluded \
    key_name key_type soft_budget soft_budget_cooldown total_spend budget_reset_at budget_fallbacks permissions allowed_cache_controls \
    router_settings created_at created_by updated_at updated_by settings_updated_at last_active rotation_count auto_rotate rotation_interval \
    last_rotation_at key_rotation_at admins members members_with_roles team_member_permissions default_team_member_models \
    allow_team_guardrail_config temp_budget_increase temp_budget_expiry sso_user_id teams user_role user_email password_reset_required \
    last_breach_check_at";
/// `metadata` is free-form, except for these fields and those that are carried over.
const RESTRICTING_METADATA: &str = "enforced_params policies tag_rpm_limit allowed_ips end_user_budget_id require_trace_id";
