//! Receives requests and routes them by their path.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use serde_json::{Value, json};

use crate::body::SimBody;
use crate::dialect::{ApiError, Dialect, Route};
use crate::exchange::{Exchange, OtherService};
use crate::invoice::Invoice;
use crate::media;
use crate::recorded::RecordedRequest;
use crate::socket::ResetSwitch;
use crate::state::{Serving, Settings, State};
use crate::text;

/// Serves one request. An error breaks the connection.
pub(crate) async fn serve(state: Arc<State>, reset: ResetSwitch, request: Request<Incoming>) -> io::Result<Response<SimBody>> {
    let serving = state.request_began();
    let settings = state.settings();
    let (head, body) = request.into_parts();
    let query = head.uri.query().unwrap_or_default().to_owned();
    let body = match Limited::new(body, LARGEST_BODY).collect().await {
        Ok(body) => body.to_bytes(),
        Err(_) => return Err(io::Error::from(io::ErrorKind::InvalidData)),
    };
    let arrived = RecordedRequest {
        number: serving.number,
        at: Instant::now(),
        method: head.method,
        path: head.uri.path().to_owned(),
        query,
        headers: head.headers,
        body,
    };
    if state.keep_requests > 0 {
        state.record(arrived.clone());
    }
    let media = media::Service::of(&arrived.path).filter(|_| arrived.method == http::Method::POST);
    let (dialect, service, path_model, path_stream) = if let Some((service, path_model)) = media {
        let dialect = if service == media::Service::Gemini { Dialect::Gemini } else { Dialect::OpenaiChat };
        (dialect, Some(OtherService::Media(service)), path_model, false)
    } else {
        match Route::of(&arrived.method, &arrived.path) {
            Route::Models(dialect) => return Ok(models(&state, &settings, dialect, serving)),
            Route::Invoices => return Ok(invoices(&state, serving)),
            Route::Nowhere => return Ok(nowhere(serving)),
            Route::Generate { dialect, path_model, path_stream } => (dialect, None, path_model, path_stream),
            Route::Texts { service, path_model } => (service.dialect(), Some(OtherService::Texts(service)), path_model, false),
        }
    };
    let random = text::generator(state.seed, &serving.number.to_string());
    let exchange = Exchange { dialect, service, timing: settings.timing, random, state, settings, arrived, serving };
    exchange.respond(path_model, path_stream, &reset).await
}

/// For tests in other processes.
fn invoices(state: &State, mut serving: Serving) -> Response<SimBody> {
    serving.record_status(200);
    let each = |invoice: &Invoice| json!({ "request": invoice.request, "picodollars": invoice.total(), "text": invoice.to_string() });
    let text = state.invoices_after(0).iter().map(each).collect::<Value>().to_string();
    respond(200, json_headers(), SimBody::whole(Bytes::from(text), serving))
}

fn models(state: &State, settings: &Settings, dialect: Dialect, mut serving: Serving) -> Response<SimBody> {
    serving.record_status(200);
    let text = dialect.models(&settings.models, &state.name).to_string();
    respond(200, json_headers(), SimBody::whole(Bytes::from(text), serving))
}

fn nowhere(mut serving: Serving) -> Response<SimBody> {
    serving.record_status(404);
    let text = Dialect::OpenaiChat.error(&ApiError::of_status(404)).to_string();
    respond(404, json_headers(), SimBody::whole(Bytes::from(text), serving))
}

fn json_headers() -> HeaderMap {
    HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))])
}

/// Puts a response together.
pub(crate) fn respond(status: u16, headers: HeaderMap, body: SimBody) -> Response<SimBody> {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    *response.headers_mut() = headers;
    response
}

/// Largest request body: more than gateways pass on.
const LARGEST_BODY: usize = 256 * 1024 * 1024;
