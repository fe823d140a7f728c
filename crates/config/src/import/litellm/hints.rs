//! What to tell the operator about a setting that has no direct counterpart.

use crate::import::ImportOutcome;

pub(super) fn of(key: &str) -> Option<(ImportOutcome, &'static str)> {
    known(key).or(Some((ImportOutcome::Dropped, "not carried over")))
}

/// Whether a key of `litellm_params` says something about a model, and changes no request.
pub(super) fn is_descriptive(key: &str) -> bool {
    ["supports_", "supported_", "health_check_"].iter().any(|start| key.starts_with(start))
        || matches!(key, "description" | "metadata" | "model_info" | "max_input_tokens" | "max_output_tokens" | "context_window")
}

pub(super) fn known(key: &str) -> Option<(ImportOutcome, &'static str)> {
    let advice = match key {
        "guardrails"
        | "guardrailConfig"
        | "guardrailIdentifier"
        | "safety_settings"
        | "inference_geo"
        | "policies"
        | "policy_attachments"
        | "allowed_ips"
        | "allowed_routes"
        | "custom_auth"
        | "blocked_user_list"
        | "banned_keywords_list"
        | "enforce_user_param"
        | "enforced_params"
        | "enable_tag_filtering"
        | "tags"
        | "region_name"
        | "allowed_model_region"
        | "provider_budget_config"
        | "tag_budget_config"
        | "max_budget"
        | "max_end_user_budget"
        | "max_end_user_budget_id"
        | "global_max_parallel_requests" => {
            return Some((
                ImportOutcome::Todo,
                "this restriction is not enforced; see `limits`, `preferences` and `guardrails` in docs/reference/configuration.md",
            ));
        }
        "store_model_in_db" => {
            return Some((ImportOutcome::Todo, "models in LiteLLM's database are not imported; add them to `model_list` first"));
        }
        "environment_variables" => {
            return Some((ImportOutcome::Todo, "the values were not copied; set the variables that `tidegate check` asks for"));
        }
        "enable_jwt_auth" | "litellm_jwtauth" => return Some((ImportOutcome::Todo, "configure `issuers`; see docs/guides/sign-in.md")),
        "rpm" | "tpm" | "itpm" | "otpm" | "weight" => {
            "endpoints are chosen by price, health and rate-limit headers; see docs/guides/routing.md"
        }
        "allowed_fails"
        | "allowed_fails_policy"
        | "cooldown_time"
        | "disable_cooldowns"
        | "background_health_checks"
        | "health_check_interval" => "circuit breakers are always on; see docs/operate/health.md",
        "timeout" | "request_timeout" | "stream_timeout" | "num_retries" | "max_retries" | "retry_policy" | "retry_after" => {
            "see `first_token_timeout` of a model, and `defaults.max_attempts`"
        }
        "context_window_fallbacks" | "content_policy_fallbacks" => {
            "a model has one list of `fallbacks`; add these to it if they suit every failure"
        }
        "thinking" | "response_format" | "tools" => "a model's `default_parameters` cannot hold this field; use `presets`",
        "extra_headers" | "headers" => "copy them to the provider's `headers`, with `env:NAME` in place of each secret",
        "forward_client_headers_to_llm_api" => "name each header under the provider's `headers`, with `{ from: client }`",
        "success_callback" | "failure_callback" | "callbacks" | "service_callbacks" | "callback_settings" => {
            "there are no callbacks; see `telemetry`, `ledger` and `access_log`"
        }
        "alerting" | "alert_types" | "alerting_threshold" => "for budget alerts, see `rules.alerts`",
        "timezone" | "budget_reset_time" => "budgets reset at midnight in UTC, or in `defaults.time_zone`",
        "allowed_openai_params" | "additional_drop_params" => "the `parameters` of an endpoint say what it is sent",
        "ssl_certificate" => "give each provider that needs it `tls.cert` and `tls.key`",
        "ssl_verify" => "certificates are always verified; give the provider `tls.extra_roots`",
        "stream" | "stream_options" | "api_version" | "aws_session_name" | "budget_duration" | "use_in_pass_through" => "not carried over",
        "cache_control_injection_points" | "merge_reasoning_content_in_choices" | "keep_alive" | "num_ctx" => {
            return Some((ImportOutcome::Todo, "not carried over, so responses or their cost may differ"));
        }
        "mcp_servers" => "add each as a provider with `service: mcp`, and grant it in `rules.mcp_tools`",
        "cache_params" => "see `storage` for where cached responses are kept",
        _ if key.starts_with("redis_") => "to share limits between edges, set `quota.redis`",
        _ if key.starts_with("database_") => "Tidegate needs no database; `--keys` imports the keys in it",
        _ if key.contains("cost_per") || key.contains("token_cost") => {
            return Some((ImportOutcome::Todo, "this price is not charged; see `prices` of the endpoint"));
        }
        _ => return None,
    };
    Some((ImportOutcome::Dropped, advice))
}
