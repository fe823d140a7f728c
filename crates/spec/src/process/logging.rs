//! Logs and traces.

use std::path::PathBuf;

use schemars::JsonSchema;
use secrecy::ExposeSecret;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_runtime::logging::{LogConfig, LogFormat};
use tidegate_runtime::telemetry::{OtlpProtocol, TelemetryConfig};

use crate::document::Place;
use crate::validator::Validator;
use crate::value::{Named, SecretRef};

/// Logging. Command-line options take precedence.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    /// Log format.
    pub format: LogFormat,
    /// Level, or levels by target such as `info,tidegate_edge=debug`. Libraries log errors only, unless named or from `debug` on. Default: `info`.
    pub level: Option<String>,
    /// Write the client's IP address to the access log, request records and security events. `allowed_addresses` works either way.
    #[default(true)]
    pub client_addresses: bool,
    /// A file that gets only the security events, as JSON lines. They are in the log too. It can be rotated without a signal.
    pub security_file: Option<PathBuf>,
}

impl Log {
    /// The same for the logger.
    #[must_use]
    pub fn config(&self) -> LogConfig {
        LogConfig {
            format: self.format,
            filter: self.level.clone().unwrap_or_else(|| LogConfig::default().filter),
            security_file: self.security_file.clone(),
        }
    }
}

/// Traces to an OpenTelemetry collector or another OTLP receiver, such as Langfuse or Phoenix.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Telemetry {
    /// The collector, such as `http://127.0.0.1:4317`. If unset, no traces are sent.
    pub otlp_endpoint: Option<String>,
    /// Where the receiver keeps traces, such as `eu` or `us-east-1`. It gets no content of a request whose `data_region` it is not within.
    pub receiver_region: Option<String>,
    /// `grpc` or `http`.
    pub protocol: OtlpProtocol,
    /// Headers of every export, by name. Each value is `env:NAME` or `file:PATH`.
    pub headers: Named<SecretRef>,
    /// PEM file of CAs to trust for an `https` collector, besides the system's.
    pub ca: Option<PathBuf>,
    /// Share of traces that are recorded, 0 to 1. A client's own sampling decision wins.
    #[default(0.01)]
    pub sample_ratio: f64,
    /// Record failed requests whatever the ratio.
    #[default(true)]
    pub always_on_error: bool,
}

impl Validator<'_> {
    pub(crate) fn telemetry(&mut self, raw: &Telemetry, region: &str, place: Place<'_>) -> Option<TelemetryConfig> {
        if !(0.0..=1.0).contains(&raw.sample_ratio) {
            self.error(
                place.get("sample_ratio"),
                format!("{} is not a share", raw.sample_ratio),
                "use 0 to 1: `0.01` records one in a hundred",
            );
        }
        let endpoint = raw.otlp_endpoint.as_ref()?;
        if !(endpoint.starts_with("http://") || endpoint.starts_with("https://")) || endpoint.parse::<http::Uri>().is_err() {
            self.error(place.get("otlp_endpoint"), format!("`{endpoint}` is not an address"), "write `http://127.0.0.1:4317`");
        }
        self.optional_file(raw.ca.as_deref(), place.get("ca"));
        if raw.protocol == OtlpProtocol::Grpc && endpoint.parse::<http::Uri>().is_ok_and(|uri| uri.path().len() > 1) {
            self.warning(place.get("otlp_endpoint"), "an address with a path is usually one for HTTP", "set `protocol: http`");
        }
        if raw.receiver_region.as_deref() == Some("") {
            self.error(place.get("receiver_region"), "an empty region", "leave the key out when it is unknown");
        }
        Some(TelemetryConfig {
            receiver_region: raw.receiver_region.clone(),
            protocol: raw.protocol,
            headers: self.export_headers(&raw.headers, place.get("headers")),
            ca: raw.ca.clone(),
            sample_ratio: raw.sample_ratio,
            always_on_error: raw.always_on_error,
            region: region.to_owned(),
            ..TelemetryConfig::new(endpoint)
        })
    }

    fn export_headers(&mut self, raw: &Named<SecretRef>, place: Place<'_>) -> http::HeaderMap {
        let mut headers = http::HeaderMap::new();
        for (name, reference) in &raw.0 {
            let value = self.secret(reference, place.get(name)).map(|secret| http::HeaderValue::from_str(secret.expose_secret()));
            match (http::HeaderName::try_from(name), value) {
                (Err(_), _) => {
                    self.error_of_key(place, name, format!("`{name}` cannot be the name of a header"), "use letters, digits and `-`")
                }
                (_, Some(Err(_))) => self.error(place.get(name), "the value cannot be sent in a header", "remove line breaks from it"),
                (Ok(name), Some(Ok(mut value))) => {
                    value.set_sensitive(true);
                    headers.insert(name, value);
                }
                (Ok(_), None) => {}
            }
        }
        headers
    }
}
