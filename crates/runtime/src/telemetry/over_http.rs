//! OTLP over HTTP with protobuf bodies, through the process's own HTTP client.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Uri};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use prost::Message;

use super::TelemetryConfig;
use crate::http_client::{ClientLimits, HttpClient, Transport};

#[derive(Debug)]
pub(super) struct HttpExporter {
    client: HttpClient,
    uri: Uri,
    headers: HeaderMap,
    resource: ResourceAttributesWithSchema,
}

impl HttpExporter {
    pub(super) fn new(config: &TelemetryConfig, resource: &Resource) -> Result<Self, String> {
        let base = config.endpoint.trim_end_matches('/').trim_end_matches(PATH);
        let uri = format!("{base}{PATH}").parse::<Uri>().map_err(|error| error.to_string())?;
        let transport = Transport::external(config.ca.as_deref()).map_err(|error| error.to_string())?;
        let mut headers = config.headers.clone();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        let client = HttpClient::new(transport, ClientLimits { timeout: config.timeout, max_response_bytes: 1 << 20 });
        Ok(Self { client, uri, headers, resource: resource.into() })
    }
}

impl SpanExporter for HttpExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let body = ExportTraceServiceRequest { resource_spans: group_spans_by_resource_and_scope(batch, &self.resource) };
        let mut request = Request::new(body.encode_to_vec().into());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        let status = self.client.send(request).await.map_err(|error| OTelSdkError::InternalFailure(error.to_string()))?.status();
        if status.is_success() {
            Ok(())
        } else {
            Err(OTelSdkError::InternalFailure(format!("{} responded with {status}", self.uri.path())))
        }
    }
}

const PATH: &str = "/v1/traces";
