//! What each operation answers, as schemas. Tests compare them with real answers, which may have nothing else in them.

use serde_json::{Map, Value, json};

use super::schema;
use tidegate_admin::read;

/// Name, type and meaning of fields. A field whose name ends in `?` may be absent; one whose type ends in `?` may be null. `[x]` is a list, and a
/// type with a capital letter is one of [`SHAPES`].
type Fields = &'static [(&'static str, &'static str, &'static str)];

/// Shapes that answers have in common.
const SHAPES: &[(&str, &[Fields])] = &[
    ("UsedOwner", &[&[ID[0], ID[1], ("keys", "integer", "How many belong to it")]]),
    (
        "Resource",
        &[&[ID[0], ID[1], ("revision", "integer", "The revision that made it so"), ("spec", "any", "What it says, without secrets")]],
    ),
    (
        "Change",
        &[&[
            ID[0],
            ID[1],
            ("action", "string", "create, update or delete"),
            ("before", "any", "Null when it was not there"),
            ("after", "any", "Null when it is gone"),
        ]],
    ),
    ("Revision", &[REVISION, &[("changes", "[ChangedName]", ""), ("spec?", "any", "What the resource that was asked for said then")]]),
    ("ChangedName", &[&[ID[0], ID[1], ("action", "string", "create, update or delete")]]),
    (
        "Key",
        &[&[
            ("id", "string", "Public part of the key"),
            ("name", "string", ""),
            ("organisation", "string?", ""),
            ("workspace", "string?", ""),
            ("role", "string", "inference or management"),
            ("disabled", "boolean", ""),
            ("expires_at", "integer?", "Unix seconds"),
            ("created_at", "integer", "Unix seconds"),
            ("creator", "string", ""),
            ("secrets", "[KeySecret]", "Two during a rotation"),
            ("policy", "object", "Limits and grace, as in a configuration file"),
            ("revision", "integer", "For `expected_revision` of an edit"),
        ]],
    ),
    (
        "KeySecret",
        &[&[
            ("label", "string", "What may be shown of it"),
            ("created_at", "integer", "Unix seconds"),
            ("expires_at", "integer?", "Unix seconds"),
        ]],
    ),
    (
        "Member",
        &[&[
            ("id", "integer", ""),
            ("name", "string", ""),
            ("address", "string", "Of its Raft listener"),
            ("region", "string", ""),
            ("voter", "boolean", ""),
            ("leader", "boolean", ""),
            ("matched", "integer?", "Index up to which it has the leader's log; null on a node that does not lead"),
            ("lag", "integer?", "Entries that it lacks"),
            ("admin_address", "string?", ""),
            ("sync_address", "string?", ""),
            ("build", "string?", ""),
        ]],
    ),
    (
        "Edge",
        &[&[
            ("name", "string", ""),
            ("region", "string", ""),
            ("build", "string", ""),
            ("address", "string", "Where it called from"),
            ("instance", "string", "Drawn anew by each process"),
            ("connected_since_ms", "integer", "Unix milliseconds"),
            ("silent_ms", "integer", "Since it last said something"),
            ("received", "integer", "Newest index that it has"),
            ("applied", "integer", "Newest index that it routes by"),
            ("revoked", "integer", "Newest revocation in force"),
            ("refused", "Refusal?", "What it refuses to route by"),
        ]],
    ),
    (
        "Refusal",
        &[&[
            ("index", "integer", ""),
            ("stage", "string", ""),
            ("resource", "string?", ""),
            ("reason", "string", ""),
            ("more", "integer", "Further reasons"),
            ("since_ms", "integer?", "Unix milliseconds since which the edge refuses what it is sent; null where it does not say"),
        ]],
    ),
    (
        "Unconfirmed",
        &[&[
            ("edge", "string", ""),
            ("region", "string", ""),
            ("address", "string", ""),
            ("silent_ms", "integer", "Since it last said something"),
        ]],
    ),
    (
        "Rollout",
        &[&[
            ("revision", "integer", ""),
            ("stage", "string", "waiting, canary, tenth, done, reverted or superseded"),
            ("started_ms", "integer", "Unix milliseconds"),
            ("stage_ms", "integer", "Unix milliseconds"),
            ("cohort", "[string]", "Edges that have it"),
            ("note", "string", "Why it is where it is"),
            ("changes", "[ResourceId]", ""),
        ]],
    ),
    ("ResourceId", &[&[ID[0], ID[1]]]),
    (
        "AuditLine",
        &[&[
            ("index", "integer", ""),
            ("time_ms", "integer", "Leader's clock, Unix milliseconds"),
            ("actor", "string", ""),
            ("reason", "string", ""),
            ("action", "string", ""),
            ("request_id", "string", ""),
            ("changes", "[AuditChange]", ""),
            ("more", "integer", "Changes that are not listed"),
            ("previous", "string", "Hash of the line before, hex"),
            ("hash", "string", "Of this line, hex"),
        ]],
    ),
    (
        "AuditChange",
        &[&[ID[0], ID[1], ("before", "string", "Digest of what it said, hex"), ("after", "string", "Digest of what it says, hex")]],
    ),
    (
        "PriceChange",
        &[&[
            ("endpoint", "string", ""),
            ("revision", "integer", ""),
            ("time_ms", "integer", "Unix milliseconds"),
            ("prices", "object?", "Null when the endpoint went"),
        ]],
    ),
    ("Credential", &[&[("provider", "string", ""), ("credential", "string", "")]]),
    (
        "SealedKey",
        &[&[
            ("provider", "string", ""),
            ("credential", "string", ""),
            ("version", "integer", ""),
            ("cluster", "string", "Part of what is authenticated"),
            ("kek", "string", "Key that wraps it"),
            ("wrapped_dek", "string", "Hex"),
        ]],
    ),
    ("RolloutNow", &[&[("revision", "integer", ""), ("waiting", "boolean", "No edge has it yet")]]),
];

const ID: Fields = &[("kind", "string", ""), ("name", "string", "")];
const REVISION: Fields =
    &[("revision", "integer", ""), ("time_ms", "integer", "Unix milliseconds"), ("actor", "string", ""), ("reason", "string", "")];
const AT: Fields = &[("revision", "integer", "Revision that this is as of")];
const WRITTEN: Fields = &[
    ("revision", "integer", "The revision that holds now"),
    ("changed", "integer", "Resources that are different now"),
    ("replayed?", "boolean", "The answer to the same request of before: nothing was done again"),
];
/// With `wait=all`.
const CONFIRMED: Fields = &[
    ("confirmed?", "integer", "Edges that have it"),
    ("missing?", "[Unconfirmed]", "Edges that follow and have not confirmed"),
    ("lost?", "[Unconfirmed]", "Edges that are cut off and had not before"),
    ("unreachable_nodes?", "[string]", "Control nodes whose edges could not be asked for"),
];
const PLAN: Fields = &[
    ("base_revision", "integer", "The revision that it was compared with"),
    ("dry_run", "boolean", ""),
    ("changes", "[Change]", ""),
    ("kept", "[UsedOwner]", "Organisations and workspaces that would go with the others, and stay because keys belong to them"),
    ("orphaned?", "[UsedOwner]", "Those that go because they were named, although keys belong to them: these keys are refused then"),
];
/// Fields that are there when the change was made, and not only planned.
const DONE: Fields = &[("revision?", "integer", "The revision that holds now"), ("changed?", "integer", ""), ("replayed?", "boolean", "")];
const NODE: Fields = &[
    ("cluster_id", "string", "Empty while the node belongs to none"),
    ("node_id", "integer", ""),
    ("role", "string", "unassigned, learner, follower, candidate, leader, removed or stopped"),
    ("term", "integer", ""),
    ("leader", "integer?", ""),
    ("last_log", "integer", ""),
    ("committed", "integer", ""),
    ("applied", "integer", ""),
    ("millis_since_quorum_ack", "integer?", "On the leader"),
    ("millis_since_leader", "integer?", "Since this node was last known to follow what is agreed"),
    ("refusing", "string?", "Why it takes no writes"),
    ("fatal", "string?", "Why it has stopped"),
];
const PLACE: Fields = &[("node_id", "integer", ""), ("audited?", "boolean", "Whether the line is in the audit log")];

/// The schemas that others refer to.
pub(super) fn shapes() -> Map<String, Value> {
    SHAPES.iter().map(|(name, fields)| ((*name).to_owned(), object(fields))).collect()
}

/// The schema of an operation's successful answer; `None` when this table does not have the operation.
pub(super) fn of(operation: &str) -> Option<Value> {
    let fields: &[Fields] = match operation {
        "getHealth" => return Some(schema::<read::Health>()),
        "listModels" => return Some(schema::<read::ModelList>()),
        "getUsage" => return Some(schema::<read::UsageReport>()),
        "listRequests" => return Some(schema::<read::RequestList>()),
        "explainRequest" => return Some(schema::<read::Explanation>()),
        "getResource" => return Some(reference("Resource")),
        "getKey" => return Some(reference("Key")),
        "getStatus" => &[
            NODE,
            &[
                ("build", "string", ""),
                ("revision", "integer", ""),
                ("digest", "string", "Of the state"),
                ("settled_digest", "string", "Of what edges have that no rollout has reached"),
                ("resources", "integer", ""),
                ("edges_here", "integer", "Edges that follow this node"),
                ("rollout", "RolloutNow?", ""),
            ],
        ],
        "getCluster" => &[NODE, &[("members", "[Member]", "")]],
        "initCluster" | "joinCluster" => &[PLACE, &[("cluster_id", "string", "")]],
        "restore" => {
            &[PLACE, &[("cluster_id", "string", ""), ("restored", "boolean", "False when the node belonged to that cluster already")]]
        }
        "promoteMember" | "removeMember" | "replaceMember" | "transferLeader" => &[PLACE],
        "listResources" => &[AT, &[("resources", "[Resource]", "")]],
        "plan" | "apply" => &[PLAN, &[("secrets", "[Credential]", "Secrets that are new or other ones")], DONE],
        "rollback" => &[PLAN, DONE],
        "listHistory" => {
            &[AT, &[("oldest", "integer", "The revision that history goes back to"), ("revisions", "[Revision]", "Newest first")]]
        }
        "getRevision" => &[REVISION, &[("changes", "[Change]", "")]],
        "listPrices" => &[AT, &[("changes", "[PriceChange]", "Newest first")]],
        "listAudit" => {
            &[&[("archived", "integer", "Older lines, which only the nodes' archives have"), ("entries", "[AuditLine]", "Newest first")]]
        }
        "listRollouts" => &[AT, &[("running", "integer?", "Its revision"), ("rollouts", "[Rollout]", "Newest first")]],
        "listKeys" => &[AT, &[("keys", "[Key]", ""), ("more", "boolean", "There are more after the last one")]],
        "createKey" => &[WRITTEN, &[("id", "string", ""), ("key?", "string", "The key itself: here and nowhere else")]],
        "rotateKey" => &[
            WRITTEN,
            &[
                ("id", "string", ""),
                ("key?", "string", "The key itself: here and nowhere else"),
                ("previous_until", "integer", "When the old secret ends, Unix seconds; 0 when it has"),
            ],
        ],
        "deleteKey" | "revokeKey" | "disableKey" => &[WRITTEN, CONFIRMED],
        "editKey" | "enableKey" | "liftOverride" | "revertRollout" | "rewrapCredentials" => &[WRITTEN],
        "listCredentials" => &[AT, &[("credentials", "[Resource]", "")]],
        "listSealedKeys" => &[AT, &[("credentials", "[SealedKey]", "")]],
        "putCredential" => &[WRITTEN, &[("version", "integer", "")]],
        "listOverrides" => &[AT, &[("overrides", "[Resource]", "")]],
        "putOverride" => &[WRITTEN, &[("name", "string", "For lifting it")]],
        "listEdges" => &[
            AT,
            &[
                ("applied", "integer", "Newest index of this node"),
                ("edges", "[Edge]", ""),
                ("lost", "[Edge]", "Edges that went without a word within the last day"),
                ("unreachable_nodes", "[string]", "Control nodes whose edges could not be asked for"),
                ("overrides", "[Resource]", "What operators force, as `GET /overrides` lists it"),
            ],
        ],
        _ => return None,
    };
    Some(object(fields))
}

fn object(fields: &[Fields]) -> Value {
    let mut properties = Map::new();
    let mut required = Vec::new();
    for (name, of, about) in fields.iter().copied().flatten() {
        let mut property = kind(of);
        if !about.is_empty() {
            property["description"] = (*about).into();
        }
        match name.strip_suffix('?') {
            Some(name) => properties.insert(name.to_owned(), property),
            None => {
                required.push(*name);
                properties.insert((*name).to_owned(), property)
            }
        };
    }
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

fn kind(of: &str) -> Value {
    if let Some(of) = of.strip_suffix('?') {
        return json!({ "anyOf": [kind(of), { "type": "null" }] });
    }
    if let Some(of) = of.strip_prefix('[') {
        return json!({ "type": "array", "items": kind(of.trim_end_matches(']')) });
    }
    match of {
        "any" => json!({}),
        name if name.starts_with(char::is_uppercase) => reference(name),
        simple => json!({ "type": simple }),
    }
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}
