use http::{HeaderMap, HeaderName, HeaderValue};
use proptest::prelude::*;

use super::*;

const NOW: u64 = 1_792_567_680;

fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
}

fn openai(status: u16, body: &str) -> Failure {
    classify(status, &HeaderMap::new(), body.as_bytes(), NOW)
}

#[test]
fn meaning_comes_from_status_type_and_code() {
    use FailureKind::*;
    for (status, body, kind) in [
        (
            429,
            r#"{"error":{"message":"You exceeded your current quota","type":"insufficient_quota","code":"insufficient_quota"}}"#,
            CreditExhausted,
        ),
        (429, r#"{"error":{"message":"Rate limit reached for gpt","type":"requests","code":"rate_limit_exceeded"}}"#, RateLimited),
        (
            400,
            r#"{"error":{"message":"This model's maximum context length is 8192 tokens","type":"invalid_request_error","code":"context_length_exceeded"}}"#,
            ContextLength,
        ),
        (
            400,
            r#"{"object":"error","message":"This model's maximum context length is 4096 tokens","type":"BadRequestError","code":400}"#,
            ContextLength,
        ),
        (
            400,
            r#"{"error":{"message":"The response was filtered","code":"content_filter","innererror":{"code":"ResponsibleAIPolicyViolation"}}}"#,
            ContentPolicy,
        ),
        (400, r#"{"error":{"message":"Content Exists Risk","type":"invalid_request_error"}}"#, ContentPolicy),
        (401, r#"{"error":{"message":"Incorrect API key provided: sk-abcdefgh","code":"invalid_api_key"}}"#, Unauthorized),
        (402, r#"{"error":{"message":"Insufficient Balance"}}"#, CreditExhausted),
        (403, r#"{"error":{"message":"no","type":"permission_error"}}"#, Forbidden),
        (404, r#"{"error":{"message":"The model `x` does not exist","code":"model_not_found"}}"#, ModelNotFound),
        (
            400,
            r#"{"error":{"message":"The model `x` is retired.","type":"invalid_request_error","code":"model_decommissioned"}}"#,
            ModelNotFound,
        ),
        (400, r#"{"error":{"code":400,"message":"Corrupted thought signature.","status":"INVALID_ARGUMENT"}}"#, ForeignReasoning),
        (400, r#"{"error":{"message":"messages.1.content.0: Invalid `signature` in `thinking` block"}}"#, ForeignReasoning),
        (400, r#"{"error":{"message":"messages.1.content.0.thinking.signature: Field required"}}"#, InvalidRequest),
        (404, r#"{"type":"error","error":{"type":"not_found_error","message":"model: claude-x"}}"#, ModelNotFound),
        (404, r#"{"error":{"code":404,"message":"models/x is not found for API version v1beta","status":"NOT_FOUND"}}"#, ModelNotFound),
        (404, r#"{"error":{"message":"Invalid URL (POST /chat/completions)","type":"invalid_request_error"}}"#, ModelNotFound),
        (404, r#"{"detail":"Not Found"}"#, ModelNotFound),
        (404, "404 page not found", ModelNotFound),
        (404, "", ModelNotFound),
        (404, "default backend - 404", ModelNotFound),
        (404, "The model `file-search` does not exist", ModelNotFound),
        (404, "File not found: data-model.pdf", NotFound),
        (404, "Requested entity was not found.", NotFound),
        (404, r#"{"type":"error","error":{"type":"not_found_error","message":"File not found: file_01"}}"#, NotFound),
        (404, r#"{"error":{"message":"Container with id 'cntr_1' not found.","type":"invalid_request_error"}}"#, NotFound),
        (403, r#"{"error":{"message":"You do not have permission to access the File a1 or it may not exist.","code":403}}"#, NotFound),
        (421, "Misdirected Request", ModelNotFound),
        (400, r#"{"object":"error","message":"Invalid model: x","type":"invalid_model","code":"1500"}"#, ModelNotFound),
        (422, r#"{"detail":[{"loc":["body","temperature"],"msg":"must be at most 1","type":"value_error"}]}"#, Unprocessable),
        (500, r#"{"error":{"message":"Stopped.","code":"some_new_policy"}}"#, ContentPolicy),
        (200, r#"{"base_resp":{"status_code":1008,"status_msg":"insufficient balance"}}"#, CreditExhausted),
        (413, "", PayloadTooLarge),
        (400, r#"{"message":"invalid request: bad role"}"#, InvalidRequest),
        (500, r#"{"error":"something broke","error_type":"generation"}"#, Server),
        (500, "prompt is too long, said the stack trace", Server),
        (503, r#"{"error":{"message":"The engine is currently overloaded"}}"#, Overloaded),
        (429, r#"{"error":{"message":"The engine is currently overloaded","type":"engine_overloaded_error"}}"#, Overloaded),
        (529, r#"{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}"#, Overloaded),
        (504, "<html>gateway timeout</html>", Timeout),
        (502, "<html>bad gateway</html>", Server),
        (403, "<!DOCTYPE html><html><title>Blocked</title></html>", Server),
        (401, "\n<html><head><title>401 Authorization Required</title></head></html>", Server),
        (429, "error code: 1015", Server),
        (413, "<html><head><title>413 Request Entity Too Large</title></head></html>", PayloadTooLarge),
        (403, "<Error><Code>AccessDenied</Code></Error>", Forbidden),
        (429, r#"{"error":{"type":"rate_limit_error","details":{"error_code":"enforced_spend_limit_reached"}}}"#, CreditExhausted),
        (429, r#"{"error":{"status":"RESOURCE_EXHAUSTED","message":"Project 7 has exceeded its monthly spending cap."}}"#, CreditExhausted),
    ] {
        assert_eq!(openai(status, body).kind, kind, "{status} {body}");
    }
}

#[test]
fn anthropic_bedrock_and_gemini_speak_their_own_way() {
    let low = r#"{"type":"error","error":{"type":"invalid_request_error","message":"Your credit balance is too low to access the API"},"request_id":"r"}"#;
    let failure = classify(400, &HeaderMap::new(), low.as_bytes(), NOW);
    assert_eq!(failure.kind, FailureKind::CreditExhausted);
    assert_eq!(failure.error_type, ErrorType::ProviderUnavailable);

    let throttled = headers(&[("x-amzn-errortype", "ThrottlingException:http://internal")]);
    let failure = classify(400, &throttled, br#"{"message":"slow down"}"#, NOW);
    assert_eq!((failure.kind, failure.provider_code.as_deref()), (FailureKind::RateLimited, Some("ThrottlingException")));

    let gemini = r#"[{"error":{"code":429,"message":"You exceeded your current quota, please check your plan and billing details","status":"RESOURCE_EXHAUSTED",
        "details":[{"@type":"type.googleapis.com/google.rpc.RetryInfo","retryDelay":"34.5s"}]}}]"#;
    let failure = classify(429, &HeaderMap::new(), gemini.as_bytes(), NOW);
    assert_eq!(failure.kind, FailureKind::RateLimited);
    assert_eq!(failure.retry_after, Some(Duration::from_millis(34_500)));
    let key = r#"{"error":{"code":400,"message":"API key not valid","status":"INVALID_ARGUMENT","details":[{"@type":"t/google.rpc.ErrorInfo","reason":"API_KEY_INVALID"}]}}"#;
    assert_eq!(classify(400, &HeaderMap::new(), key.as_bytes(), NOW).kind, FailureKind::Unauthorized);
}

#[test]
fn retry_after_is_read_in_every_form() {
    for (name, value, millis) in [
        ("retry-after", "30", 30_000),
        ("retry-after", "Wed, 21 Oct 2026 07:29:30 GMT", 90_000),
        ("retry-after", "2026-10-21T07:29:30Z", 90_000),
        ("retry-after", "1m2s", 62_000),
        ("retry-after-ms", "150", 150),
    ] {
        assert_eq!(retry_after(&headers(&[(name, value)]), NOW), Some(Duration::from_millis(millis)), "{value}");
    }
    let both = headers(&[("retry-after-ms", "150"), ("retry-after", "1")]);
    assert_eq!(retry_after(&both, NOW), Some(Duration::from_millis(150)));
    assert_eq!(retry_after(&headers(&[("retry-after", "later")]), NOW), None);
}

#[test]
fn credentials_do_not_get_out() {
    let failure = openai(401, r#"{"error":{"message":"Incorrect API key provided: sk-proj-abc123. Bad.","code":"invalid_api_key"}}"#);
    assert!(!failure.message.contains("abc123") && failure.raw.is_none(), "{failure:?}");
    assert!(!failure.public_message().contains("key provided"));
    let failure = openai(400, r#"{"error":{"message":"No such tool in sk-proj-abc123","code":"invalid_value"}}"#);
    assert!(!failure.message.contains("abc123") && !failure.raw.unwrap().contains("abc123"));
}

#[test]
fn the_names_of_accounts_do_not_get_out() {
    for (said, shown) in [
        (
            "Rate limit reached for gpt-5 in organization org-uOtiSE on tokens per min (TPM)",
            "Rate limit reached for gpt-5 in organization [account] on tokens per min (TPM)",
        ),
        (
            "Content violates usage guidelines. Team: 16f2151a-40f4-4a80-8ad0-cae00c27e8dd, Model: grok",
            "Content violates usage guidelines. Team: [account], Model: grok",
        ),
        ("Request 16f2151a-40f4-4a80-8ad0-cae00c27e8dd is not valid", "Request 16f2151a-40f4-4a80-8ad0-cae00c27e8dd is not valid"),
    ] {
        assert_eq!(error_body::shown(said, MAX_MESSAGE), shown);
    }
}

/// What vendors return, and with which status, when an account has no money left, is closed, has lost its key or is in a place that is not
/// served.
#[test]
fn an_accounts_fault_is_told_from_a_requests() {
    use FailureKind::*;
    let said = |message: &str| serde_json::json!({ "error": { "type": "invalid_request_error", "message": message } }).to_string();
    let coded = |code: &str| serde_json::json!({ "error": { "type": "invalid_request_error", "message": "no", "code": code } }).to_string();
    let afford = |left: &str| {
        said(&format!(
            "This request requires more credits, or fewer max_tokens. You requested up to 32000 tokens, but can only afford {left}. To increase, visit"
        ))
    };
    for (status, body, kind) in [
        (400, said("You have reached your specified workspace API usage limits."), CreditExhausted),
        (400, said("You have reached your specified API usage limits. You will regain access on 2026-04-01 at 00:00 UTC."), CreditExhausted),
        (400, said("This organization has been disabled."), AccountDisabled),
        (400, coded("organization_restricted"), AccountDisabled),
        (400, coded("Arrearage"), CreditExhausted),
        (412, said("Account acme is suspended, possibly due to reaching the monthly spending limit or failure to pay past invoices."), CreditExhausted),
        (
            403,
            r#"{"code":"The caller does not have permission to execute the specified operation","error":"Your team 16f2151a has either used all available credits or reached its monthly spending limit."}"#.to_owned(),
            CreditExhausted,
        ),
        (429, r#""Your team 16f2151a has either used all available credits or reached its monthly spending limit.""#.to_owned(), CreditExhausted),
        (
            403,
            r#"{"error":{"code":403,"message":"Your API key was reported as leaked. Please use another API key.","status":"PERMISSION_DENIED"}}"#.to_owned(),
            KeyLeaked,
        ),
        (
            403,
            r#"{"error":{"code":403,"message":"Permission denied: Consumer 'api_key:x' has been suspended.","status":"PERMISSION_DENIED"}}"#.to_owned(),
            AccountDisabled,
        ),
        (
            400,
            r#"{"error":{"code":400,"message":"User location is not supported for the API use.","status":"FAILED_PRECONDITION"}}"#.to_owned(),
            WrongRegion,
        ),
        (403, coded("unsupported_country_region_territory"), WrongRegion),
        // The account works, but the request is more than it allows.
        (402, afford("3919"), TooLargeForAccount),
        (402, afford("0"), CreditExhausted),
        (
            429,
            r#"{"error":{"message":"Request too large for gpt-4o in organization org-7 on tokens per min (TPM): Limit 30000, Requested 31538.","type":"tokens","code":"rate_limit_exceeded"}}"#.to_owned(),
            TooLargeForAccount,
        ),
        // An error that repeats the client's text.
        (400, said("Invalid value: 'your credit balance is too low'. Supported values are: 'low' and 'high'."), InvalidRequest),
        (400, said("tools.0.name: `This organization has been disabled` is not a name"), InvalidRequest),
        (422, r#"{"detail":[{"msg":"Input should be 'low', not 'invalid api key'","type":"literal_error"}]}"#.to_owned(), Unprocessable),
        // A stack trace may contain any phrase.
        (500, r#"{"error":{"message":"This organization has been disabled."}}"#.to_owned(), Server),
    ] {
        let failure = openai(status, &body);
        assert_eq!(failure.kind, kind, "{status} {body}");
        if kind.is_about_account() {
            assert!(failure.raw.is_none() && !failure.public_message().contains("acme"), "{failure:?}");
        }
    }
}

#[test]
fn errors_inside_successes_are_read_too() {
    let failure = reported_in_body(br#"{"code":429,"message":"slow down","metadata":{"error_type":"rate_limit_exceeded"}}"#);
    assert_eq!((failure.kind, failure.status), (FailureKind::RateLimited, Some(429)));
    assert_eq!(reported_in_body(br#""out of memory""#).message, "out of memory");
    assert_eq!(without_choices(b"{}").kind, FailureKind::Empty);
    assert_eq!(without_choices(br#"{"message":"boom"}"#).kind, FailureKind::Server);
}

proptest! {
    #[test]
    fn any_body_is_classified_within_bounds(status in 100..600_u16, body in prop::collection::vec(any::<u8>(), 0..4000)) {
        let failure = classify(status, &HeaderMap::new(), &body, NOW);
        prop_assert!(failure.message.len() <= MAX_MESSAGE.max(64));
        prop_assert!(failure.raw.is_none_or(|raw| raw.len() <= MAX_RAW));
    }
}

#[test]
fn a_code_is_read_as_its_vendor_means_it() {
    use FailureKind::*;
    let vendor = |means: &str| {
        let source = "source = 'test'\ndate = '2027-01'";
        let api = format!("name = 'A'\nchecked = 'sdk'\n[api]\nbase_url = 'https://a.example'\n{source}");
        crate::Vendor::parse("acme", &format!("{api}\n[[errors]]\n{means}\n{source}")).unwrap().errors
    };
    let only_429 = vendor("means = 'overloaded'\ncodes = ['busy']\nstatus = [429]");
    assert_eq!([Some(429), Some(400), None].map(|status| only_429[0].applies(status, &["busy".into()], "")), [true, false, false]);

    let coded = |code: &str, message: &str| format!(r#"{{"error":{{"code":"{code}","message":"{message}"}}}}"#);
    let base = |code: u32, message: &str| format!(r#"{{"base_resp":{{"status_code":{code},"status_msg":"{message}"}}}}"#);
    for (provider, status, body, kind, code) in [
        ("openai", Some(429), coded("insufficient_quota", "no"), CreditExhausted, "insufficient_quota"),
        ("alibaba", Some(429), coded("insufficient_quota", "no"), RateLimited, "insufficient_quota"),
        ("alibaba", None, coded("insufficient_quota", "no"), RateLimited, "insufficient_quota"),
        ("z-ai", Some(429), coded("1113", "no"), CreditExhausted, "1113"),
        ("groq", Some(429), coded("1113", "no"), RateLimited, "1113"),
        ("z-ai", None, coded("1301", "no"), ContentPolicy, "1301"),
        ("minimax", None, base(1008, "no"), CreditExhausted, "1008"),
        ("minimax", None, base(2013, "invalid params"), InvalidRequest, "2013"),
        ("minimax", None, base(2013, "prompt is too long"), ContextLength, "2013"),
        ("minimax", Some(500), coded("server_error", "input new_sensitive (1026)"), ContentPolicy, "server_error"),
        ("z-ai", None, coded("1214", "no"), InvalidRequest, "1214"),
        ("openai", None, coded("cyber_policy", "no"), ContentPolicy, "cyber_policy"),
        ("azure", None, coded("future_policy_violation", "no"), ContentPolicy, "future_policy_violation"),
        ("openai", None, coded("something_new", "no"), Server, "something_new"),
    ] {
        let failure = status.map_or_else(|| reported_in_body(body.as_bytes()), |status| openai(status, &body));
        let failure = failure.meant_by(crate::ProviderCatalog::shipped().get(provider).unwrap());
        assert_eq!((failure.kind, failure.provider_code.as_deref()), (kind, Some(code)), "{provider} {body}");
    }
    let ours = Failure::seen(Cut, "exceeded model token limit");
    assert_eq!(ours.clone().meant_by(crate::ProviderCatalog::shipped().get("moonshot").unwrap()), ours);
}

#[test]
fn a_residency_mismatch_in_a_stream_is_no_failure_of_the_server() {
    let failure = reported_in_body(br#"{"code":"data_residency_mismatch","message":"The project's region does not allow this request"}"#);
    assert_eq!(failure.kind, FailureKind::InvalidRequest);
    assert!(failure.public_message().contains("region"));
}

#[test]
fn a_rejected_client_certificate_is_a_fault_of_the_account() {
    let page = |title: &str| format!("<html>\r\n<head><title>400 {title}</title></head>\r\n</html>");
    let of = |status, body: &str| classify(status, &http::HeaderMap::new(), body.as_bytes(), 0);
    let openai = r#"{"error": {"message": "No.", "type": "invalid_request_error", "code": "certificate_required"}}"#;
    for failure in [of(400, &page("The SSL certificate error")), of(400, openai), of(403, openai)] {
        assert_eq!(failure.kind, FailureKind::Unauthorized);
        assert!(failure.is_about_certificate());
    }
    assert_eq!(of(400, &page("Bad Request")).kind, FailureKind::Server);
}
