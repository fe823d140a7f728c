//! Sends responses, whole or as events, at the simulated model's speed and with the injected faults.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use serde_json::Value;

use crate::body::{Due, End, Events, SimBody};
use crate::dialect::{ApiError, Dialect, Event, Reply};
use crate::exchange::Exchange;
use crate::fault::Fault;
use crate::invoice::Invoice;
use crate::media::{self, Output};
use crate::output::ModelOutput;
use crate::rate_limit::RateLimitStatus;
use crate::rates::RateCard;
use crate::request::ChatRequest;
use crate::retrieval::Service;
use crate::server::respond;
use crate::spec::FixedResponse;
use crate::vendor::DeadAccount;

impl Exchange {
    fn reply<'r>(&self, ask: &'r ChatRequest, response: &'r ModelOutput) -> Reply<'r> {
        Reply {
            ask,
            response,
            number: self.serving.number,
            created: self.state.clock.unix_seconds(),
            tokens_per_chunk: usize::try_from(self.timing.tokens_per_chunk).unwrap_or(1),
        }
    }

    /// Sends the head at once and then each event when the tokens before it would have been made.
    pub(crate) fn stream(
        mut self,
        ask: &ChatRequest,
        response: &ModelOutput,
        fault: Option<&Fault>,
        standing: Option<&RateLimitStatus>,
    ) -> Response<SimBody> {
        let mut events = self.dialect.events(&self.reply(ask, response));
        let end = misfortune_of_stream(self.dialect, fault, &mut events);
        let first_token = self.timing.draw_first_token(&mut self.random);
        let mut tokens_before = 0;
        let events = events
            .into_iter()
            .map(|event| {
                let after = first_token + self.timing.span(tokens_before);
                tokens_before += event.tokens;
                Due { event, after }
            })
            .collect();
        let mut headers = self.head(200, "text/event-stream; charset=utf-8", standing);
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        respond(200, headers, SimBody::stream(Events::Made(events), end, self.serving))
    }

    /// Waits for the whole response to be made, and sends it.
    pub(crate) async fn whole(
        mut self,
        ask: &ChatRequest,
        output: &ModelOutput,
        fault: Option<&Fault>,
        standing: Option<&RateLimitStatus>,
    ) -> io::Result<Response<SimBody>> {
        let time = self.timing.draw_first_token(&mut self.random) + self.timing.span(output.usage.completion);
        pause(time).await;
        if let Some(Fault::ErrorEvent { .. }) = fault {
            return Ok(self.reject(&ApiError::of_status(500), None, standing));
        }
        let text = Bytes::from(self.dialect.whole(&self.reply(ask, output)).to_string());
        let headers = self.head(200, "application/json", standing);
        Ok(self.send_whole(text, output.usage.completion, headers, fault))
    }

    /// Waits for vectors or a ranking to be made, and sends them.
    pub(crate) async fn respond_with_texts(
        mut self,
        service: Service,
        body: Option<&Value>,
        path_model: Option<String>,
        fault: Option<&Fault>,
    ) -> io::Result<Response<SimBody>> {
        let request = self.authorized_body(body).and_then(|body| service.read(body, path_model)).and_then(|request| {
            self.check_model(&request.model)?;
            self.check_texts(service, &request.model, body)?;
            Ok(request)
        });
        let request = match request {
            Ok(request) => request,
            Err(error) => return Ok(self.reject(&error, None, None)),
        };
        let standing = self.state.take_rate(request.tokens);
        if let Some(exceeded) = standing.filter(|standing| standing.exceeded) {
            return Ok(self.reject(&ApiError::of_status(429), Some(exceeded.reset), Some(&exceeded)));
        }
        pause(self.timing.draw_first_token(&mut self.random)).await;
        if matches!(fault, Some(Fault::ErrorEvent { .. })) {
            return Ok(self.reject(&ApiError::of_status(500), None, standing.as_ref()));
        }
        let mut response =
            if matches!(fault, Some(Fault::Empty)) { Value::Object(serde_json::Map::new()) } else { service.respond(&request) };
        if let Some(billing) = self.billing(&request.model) {
            billing.bill_texts(service, &request, &mut response);
        }
        let headers = self.head(200, "application/json", standing.as_ref());
        Ok(self.send_whole(Bytes::from(response.to_string()), 0, headers, fault))
    }

    /// Waits for images, audio or a moderation to be made, and sends them.
    pub(crate) async fn respond_with_media(
        mut self,
        service: media::Service,
        path_model: Option<String>,
        fault: Option<&Fault>,
    ) -> Response<SimBody> {
        let served = self.authorized_body(Some(&Value::Null)).and_then(|_| {
            let request = service.read(&self.arrived, path_model)?;
            let rates = RateCard::of_media(&request.model);
            if rates.is_none() {
                self.check_model(&request.model)?;
            }
            request.serve(&rates.cloned().unwrap_or_default(), self.state.clock.unix_seconds())
        });
        let (output, invoice) = match served {
            Ok(served) => served,
            Err(error) => return self.reject(&error, None, None),
        };
        pause(self.timing.draw_first_token(&mut self.random)).await;
        self.state.billed(Invoice { request: self.serving.number, ..invoice });
        match output {
            Output::Json(json) => {
                let text = if matches!(fault, Some(Fault::Empty)) { "{}".to_owned() } else { json.to_string() };
                let headers = self.head(200, "application/json", None);
                self.send_whole(text.into(), 0, headers, fault)
            }
            Output::Chunks(content_type, chunks) => {
                let mut events =
                    chunks.into_iter().filter(|_| !matches!(fault, Some(Fault::Empty))).map(|bytes| Event { bytes, tokens: 1 }).collect();
                let end = misfortune_of_stream(self.dialect, fault, &mut events);
                let due = events.into_iter().zip(0..).map(|(event, step)| Due { event, after: self.timing.span(step) }).collect();
                let headers = self.head(200, content_type, None);
                respond(200, headers, SimBody::stream(Events::Made(due), end, self.serving))
            }
        }
    }

    /// Sends the fixed response that everyone gets. Of the request, it matters only whether a stream is wanted.
    pub(crate) async fn respond_with_fixed(
        mut self,
        fixed: Arc<FixedResponse>,
        path_stream: bool,
        fault: Option<Fault>,
    ) -> io::Result<Response<SimBody>> {
        let streams = path_stream || self.arrived.asks_for_stream();
        let delay = self.timing.draw_first_token(&mut self.random);
        if streams {
            let headers = self.head(200, "text/event-stream; charset=utf-8", None);
            let (events, end) = match fault {
                None => (Events::Fixed { response: fixed, delay }, End::Regular),
                Some(_) => self.broken_fixed(&fixed, delay, fault.as_ref()),
            };
            return Ok(respond(200, headers, SimBody::stream(events, end, self.serving)));
        }
        pause(delay).await;
        let headers = self.head(200, "application/json", None);
        Ok(self.send_whole(fixed.json.clone(), 0, headers, fault.as_ref()))
    }

    /// A response at once, or the part of it that the fault leaves.
    fn send_whole(mut self, text: Bytes, tokens: u32, mut headers: HeaderMap, fault: Option<&Fault>) -> Response<SimBody> {
        let half = text.slice(..text.len() / 2);
        let end = match fault {
            Some(Fault::Cut { .. }) => End::Break,
            Some(Fault::Stall { .. }) => End::Silence,
            Some(Fault::Malformed) => {
                return respond(200, headers, SimBody::whole(half, self.serving));
            }
            _ => {
                self.serving.sent(tokens);
                return respond(200, headers, SimBody::whole(text, self.serving));
            }
        };
        // The full length is announced, so the client knows that something is missing.
        headers.insert(CONTENT_LENGTH, HeaderValue::from(text.len()));
        let first = Due { event: Event { bytes: half, tokens: 0 }, after: Duration::ZERO };
        let body = SimBody::stream(Events::Made(vec![first]), end, self.serving);
        respond(200, headers, body)
    }

    fn broken_fixed(&self, fixed: &FixedResponse, delay: Duration, fault: Option<&Fault>) -> (Events, End) {
        let mut events: Vec<Event> = fixed.events.iter().map(|bytes| Event { bytes: bytes.clone(), tokens: 1 }).collect();
        let end = misfortune_of_stream(self.dialect, fault, &mut events);
        let due = (0_u32..).zip(events).map(|(step, event)| Due { event, after: delay + fixed.pace.saturating_mul(step) });
        (Events::Made(due.collect()), end)
    }

    /// Responds with an error of the dialect.
    pub(crate) fn reject(
        mut self,
        error: &ApiError,
        retry_after: Option<Duration>,
        standing: Option<&RateLimitStatus>,
    ) -> Response<SimBody> {
        let shaped = self.state.vendor.and_then(|vendor| vendor.error(error));
        let (text, content_type) = match shaped.unwrap_or_else(|| self.dialect.error(error)) {
            Value::String(text) => (text, "text/plain; charset=utf-8"),
            body => (body.to_string(), "application/json"),
        };
        let mut headers = self.head(error.status, content_type, standing);
        if let Some(after) = retry_after {
            // Whole seconds, rounded up: rounded down, the header would let clients come back too early.
            headers.insert(RETRY_AFTER, HeaderValue::from(after.as_millis().div_ceil(1_000) as u64));
        }
        respond(error.status, headers, SimBody::whole(Bytes::from(text), self.serving))
    }

    /// Responds to an account that is no longer served.
    pub(crate) fn turn_away(mut self, account: &DeadAccount) -> Response<SimBody> {
        let headers = self.head(account.status, "application/json", None);
        respond(account.status, headers, SimBody::whole(Bytes::from(account.body.to_string()), self.serving))
    }

    /// Counts the response and makes its headers.
    fn head(&mut self, status: u16, content_type: &'static str, standing: Option<&RateLimitStatus>) -> HeaderMap {
        self.serving.record_status(status);
        let mut headers = HeaderMap::with_capacity(12);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        if let Ok(id) = HeaderValue::try_from(format!("req_{:016x}", self.serving.number)) {
            headers.insert(HeaderName::from_static(self.dialect.request_id_header()), id);
        }
        if let Some(standing) = standing {
            self.dialect.rate_headers(standing, self.state.clock.unix_seconds(), &mut headers);
        }
        headers
    }
}

/// Changes the events as the fault wants it, and says how they end.
fn misfortune_of_stream(dialect: Dialect, fault: Option<&Fault>, events: &mut Vec<Event>) -> End {
    match fault {
        Some(Fault::Stall { after }) => {
            events.truncate(*after);
            End::Silence
        }
        Some(Fault::Cut { after }) => {
            events.truncate(*after);
            End::Break
        }
        Some(Fault::ErrorEvent { after }) => {
            events.truncate(*after);
            let status = if dialect == Dialect::AnthropicMessages { 529 } else { 500 };
            events.push(dialect.error_event(&ApiError::of_status(status), events.len()));
            End::Regular
        }
        Some(Fault::Malformed) => {
            events.insert(0, dialect.broken_event());
            End::Regular
        }
        None
        | Some(
            Fault::Status { .. }
            | Fault::DeadAccount(_)
            | Fault::Refuse
            | Fault::Reset
            | Fault::Hang
            | Fault::Empty
            | Fault::BadCalls(_)
            | Fault::Slow { .. },
        ) => End::Regular,
    }
}

async fn pause(time: Duration) {
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}
