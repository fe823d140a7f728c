//! Checks that each "cannot" claim of the threat model in `docs/operate/security.md` has tests.

use std::collections::BTreeSet;
use std::fs;

use super::{TestResult, root, rust_files};

/// How each claim begins, in the order of the table, and the tests that prove it.
const PROOFS: [(&str, &[&str]); 21] = [
    ("Call or list models", &["clients_without_a_good_key_are_told_what_is_wrong_with_it", "a_sign_of_life_needs_no_key"]),
    ("Read another key's usage", &["one_key_does_not_see_anothers_generations", "a_key_describes_itself_without_showing_itself"]),
    ("loosen the key's routing policy", &["a_request_narrows_a_policy_and_never_widens_it"]),
    ("choose an upstream address", &["a_request_cannot_choose_an_upstream_address", "redirects_of_a_provider_are_not_followed"]),
    ("Change the configuration", &["the_certificate_of_an_edge_has_no_role", "what_a_client_may_not_do_is_said_on_both_sides"]),
    ("forge a top-up", &["a_payment_counts_once_and_an_edge_cannot_make_one_up", "the_records_of_another_cluster_change_nothing"]),
    ("take an endpoint", &["a_faulty_edge_takes_no_healthy_endpoint_from_the_others"]),
    ("Change anything", &["operations_have_names_of_their_own_and_changes_need_a_role", "roles_are_needed_and_so_is_a_reason"]),
    ("learn about the files of a control node", &["a_control_node_reads_no_file"]),
    (
        "Send a stored credential to a new",
        &[
            "an_operator_cannot_change_the_destination_of_a_sealed_credential",
            "an_operator_cannot_roll_a_secret_back_to_a_destination_that_it_has_left",
            "an_edge_sends_a_sealed_credential_only_where_it_is_bound",
            "the_name_of_an_upstream_model_cannot_leave_the_base_url",
        ],
    ),
    (
        "use an edge's files or cloud identity",
        &[
            "an_operator_cannot_use_the_files_or_the_cloud_identity_of_an_edge",
            "a_metadata_service_is_rejected_even_where_private_addresses_are_allowed",
        ],
    ),
    ("admit clients", &["an_operator_cannot_let_anybody_call_models", "an_operator_cannot_restore_and_the_rules_hold_for_an_old_backup"]),
    ("Decrypt stored credentials without an edge", &[NO_SECRET_ON_A_NODE, OTHER_SEALING_KEY]),
    ("make an edge send its variables", &["an_edge_reads_no_variable", "an_edge_reads_only_allowed_files_and_loses_only_the_credential"]),
    ("Read prompts or credentials", &[NO_SECRET_ON_A_NODE, "journal_and_exports_hold_no_secret_and_content_is_where_it_belongs"]),
    (
        "send a stored credential",
        &["not_even_the_session_key_sends_a_stored_secret_to_a_new_address", "the_table_has_every_route_and_only_sign_in_is_public"],
    ),
    ("Recover API keys or provider credentials", &[NO_SECRET_ON_A_NODE, "secrets_are_sealed_compared_and_never_shown"]),
    ("Enable somebody", &["the_directory_enables_nobody_whom_an_administrator_has_disabled"]),
    ("Read or forge them", &[REDIS]),
    ("Read secrets or prompts", &[REDIS]),
    ("Decrypt stored credentials without the sealing key", &[OTHER_SEALING_KEY]),
];
const NO_SECRET_ON_A_NODE: &str = "the_disk_and_the_responses_of_a_control_node_have_no_secret";
const OTHER_SEALING_KEY: &str = "another_key_of_the_same_name_opens_nothing_and_a_missing_one_is_named";
const REDIS: &str = "no_redis_gets_a_prompt_or_a_secret_and_a_forged_response_is_not_served";

#[test]
fn every_cannot_of_the_threat_model_has_a_test() -> TestResult {
    let page = fs::read_to_string(root().join("docs/operate/security.md"))?;
    let rows = page.lines().skip_while(|line| !line.ends_with("| Cannot |")).skip(2).take_while(|line| line.starts_with('|'));
    let claims: Vec<&str> = rows.filter_map(|row| row.rsplit('|').nth(1)).flat_map(|cell| cell.trim().split("; ")).collect();
    assert_eq!(claims.len(), PROOFS.len(), "name the tests of each claim in `PROOFS`: {claims:#?}");

    let mut missing = BTreeSet::new();
    for (claim, (beginning, tests)) in claims.into_iter().zip(PROOFS) {
        assert!(claim.starts_with(beginning), "`{claim}` has no entry in `PROOFS`");
        missing.extend(tests.iter().map(|test| format!("fn {test}(")));
    }
    for file in rust_files()? {
        let text = fs::read_to_string(file)?;
        missing.retain(|test| !text.contains(test));
    }
    assert!(missing.is_empty(), "the threat model relies on {missing:?}");
    Ok(())
}
