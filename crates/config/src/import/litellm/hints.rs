//! What to tell the operator about a setting that has no direct counterpart.

use crate::import::ImportOutcome;

pub(super) fn of(key: &str) -> (ImportOutcome, &'static str) {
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
            return (
                ImportOutcome::Todo,
                "this restriction is not enforced; see `limits`, `preferences` and `guardrails` in docs/reference/configuration.md",
            );
        }
        "store_model_in_db" => {
            return (ImportOutcome::Todo, "models in LiteLLM's database are not imported; add them to `model_list` first");
        }
        "environment_variables" => {
            return (ImportOutcome::Todo, "the values were not copied; set the variables that `tidegate check` asks for");
        }
        "enable_jwt_auth" | "litellm_jwtauth" => return (ImportOutcome::Todo, "configure `issuers`; see docs/guides/sign-in.md"),
        "rpm" | "tpm" | "itpm" | "otpm" | "weight" | "order" => {
            "endpoints are chosen by price, health and rate-limit headers; see docs/guides/routing.md"
        }
        "allowed_fails"
        | "allowed_fails_policy"
        | "cooldown_time"
        | "disable_cooldowns"
        | "background_health_checks"
        | "health_check_interval" => "circuit breakers are always on; see docs/operate/health.md",
        "timeout" | "request_timeout" | "stream_timeout" | "num_retries" | "max_retries" | "retry_policy" | "retry_after" => {
            "`defaults.deadline` and `defaults.max_attempts` apply to all endpoints"
        }
        "context_window_fallbacks" | "content_policy_fallbacks" => {
            "a model has one list of `fallbacks`; add these to it if they suit every failure"
        }
        "thinking" | "response_format" | "tools" => "a model's `default_parameters` cannot hold this field; use `presets`",
        "extra_headers" | "headers" => "headers may hold secrets; copy those that do not to the provider's `headers`",
        "success_callback" | "failure_callback" | "callbacks" | "service_callbacks" | "callback_settings" => {
            "there are no callbacks; see `telemetry`, `ledger` and `access_log`"
        }
        "alerting" | "alert_types" | "alerting_threshold" => "for budget alerts, see `rules.alerts`",
        "timezone" | "budget_reset_time" => "budgets reset at midnight in UTC, unless a limit has a `time_zone`",
        "mcp_servers" => "add each as a provider with `service: mcp`",
        "cache_params" => "see `storage` for where cached responses are kept",
        _ if key.starts_with("redis_") => "to share limits between edges, set `quota.redis`",
        _ if key.starts_with("database_") => "Tidegate needs no database; `--keys` imports the keys in it",
        _ if key.contains("cost_per") || key.contains("token_cost") => {
            return (ImportOutcome::Todo, "this price is not charged; see `prices` of the endpoint");
        }
        _ => "not carried over",
    };
    (ImportOutcome::Dropped, advice)
}
