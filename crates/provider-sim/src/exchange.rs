//! Handles one request: parses it, draws its faults, and checks its credential and limits.

use std::io;
use std::sync::Arc;

use http::Response;
use serde_json::Value;

use crate::billing::Billing;
use crate::body::SimBody;
use crate::conversation::{self, Turn};
use crate::dialect::{ApiError, Dialect, signed_prefix};
use crate::fault::{DrawnFaults, Fault, RequestFacts};
use crate::media;
use crate::output::{ModelOutput, Words};
use crate::prompt_cache::Cached;
use crate::recorded::RecordedRequest;
use crate::request::ChatRequest;
use crate::retrieval::{self, Service};
use crate::script::{Script, ScriptError};
use crate::socket::ResetSwitch;
use crate::spec::{ResponseMode, Timing};
use crate::state::{Serving, Settings, State};

/// One request on its way to a response.
pub(crate) struct Exchange {
    pub(crate) state: Arc<State>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) dialect: Dialect,
    /// The service that is asked for, unless it is a conversation.
    pub(crate) service: Option<OtherService>,
    pub(crate) arrived: RecordedRequest,
    pub(crate) timing: Timing,
    /// Random numbers for this request alone.
    pub(crate) random: fastrand::Rng,
    pub(crate) serving: Serving,
}

/// What is asked for instead of a conversation.
#[derive(Clone, Copy)]
pub(crate) enum OtherService {
    Texts(Service),
    Media(media::Service),
}

impl Exchange {
    /// Responds, breaks the connection, or does not respond at all.
    pub(crate) async fn respond(
        mut self,
        path_model: Option<String>,
        path_stream: bool,
        reset: &ResetSwitch,
    ) -> io::Result<Response<SimBody>> {
        let script = match self.script() {
            Ok(script) => script,
            Err(error) => return Ok(self.reject(&error, None, None)),
        };
        let body = self.parse();
        let named = path_model.clone();
        let model = path_model.or_else(|| Some(body.as_ref()?.get("model")?.as_str()?.to_owned()));
        let drawn = self.draw_faults(script.as_ref(), model.as_deref().unwrap_or_default());
        match &drawn.fault {
            Some(Fault::Reset | Fault::Refuse) => {
                reset.turn();
                self.serving.finished();
                return Err(io::Error::from(io::ErrorKind::ConnectionReset));
            }
            // Ends when the client leaves, and then counts as a disconnect.
            Some(Fault::Hang) => std::future::pending().await,
            Some(Fault::Status { status, retry_after }) => {
                let error = ApiError::of_status(*status);
                return Ok(self.reject(&error, *retry_after, None));
            }
            Some(Fault::DeadAccount(account)) => return Ok(self.turn_away(account)),
            _ => {}
        }
        if let ResponseMode::Fixed(fixed) = &self.settings.response_mode {
            let fixed = Arc::clone(fixed);
            return self.respond_with_fixed(fixed, path_stream, drawn.fault).await;
        }
        match self.service {
            Some(OtherService::Texts(service)) => {
                return self.respond_with_texts(service, body.as_ref(), named, drawn.fault.as_ref()).await;
            }
            Some(OtherService::Media(service)) => return Ok(self.respond_with_media(service, named, drawn.fault.as_ref()).await),
            None => {}
        }
        let mut ask = match self.admit(body.as_ref()) {
            Ok(ask) => ask,
            Err(error) => return Ok(self.reject(&error, None, None)),
        };
        if self.dialect == Dialect::Gemini {
            ask.model = model.unwrap_or_default();
            ask.stream = path_stream;
        }
        if let Err(error) = self.check_vendor(&mut ask, body.as_ref()).and_then(|()| self.check_limits(&ask)) {
            return Ok(self.reject(&error, None, None));
        }
        let standing = self.state.take_rate(ask.prompt_tokens());
        if let Some(exceeded) = standing.filter(|standing| standing.exceeded) {
            let error = ApiError::of_status(429);
            return Ok(self.reject(&error, Some(exceeded.reset), Some(&exceeded)));
        }
        let turn = match body.as_ref().map_or(Ok(None), |body| conversation::due(body, &ask.tools)) {
            Ok(turn) => turn,
            Err(error) => return Ok(self.reject(&ApiError::invalid(format!("<sim-answers>: {error}"), None), None, None)),
        };
        let response = self.compose(&mut ask, body.as_ref(), script, turn, drawn.fault.as_ref());
        if ask.stream {
            Ok(self.stream(&ask, &response, drawn.fault.as_ref(), standing.as_ref()))
        } else {
            self.whole(&ask, &response, drawn.fault.as_ref(), standing.as_ref()).await
        }
    }

    /// A script in the request's header wins over the queue, and then no script of the queue is used up.
    fn script(&self) -> Result<Option<Script>, ApiError> {
        let Some(header) = self.arrived.headers.get(SCRIPT_HEADER) else {
            return Ok(self.state.next_script());
        };
        let text = String::from_utf8_lossy(header.as_bytes());
        text.parse().map(Some).map_err(|error: ScriptError| ApiError::invalid(error.to_string(), None))
    }

    /// The body as JSON. It is not parsed for a fixed response, which does not need it.
    fn parse(&self) -> Option<Value> {
        match self.settings.response_mode {
            ResponseMode::Fixed(_) => None,
            ResponseMode::Written | ResponseMode::Echo => serde_json::from_slice(&self.arrived.body).ok(),
        }
    }

    fn draw_faults(&mut self, script: Option<&Script>, model: &str) -> DrawnFaults {
        let drawn = match script {
            None => {
                let key = self.arrived.presented_key();
                let asked = RequestFacts { model, key: key.as_deref() };
                DrawnFaults::draw(&self.settings.faults, self.state.since_start(), asked, &mut self.random)
            }
            Some(script) => {
                let mut drawn = DrawnFaults { fault: None, slowness: 1.0 };
                let slow = script.slowness.map(|factor| Fault::Slow { factor });
                slow.iter().chain(&script.fault).for_each(|fault| drawn.add(fault));
                self.timing.first_token = script.first_token.unwrap_or(self.timing.first_token);
                self.timing.tokens_per_second = script.tokens_per_second.unwrap_or(self.timing.tokens_per_second);
                drawn
            }
        };
        self.timing = self.timing.slowed(drawn.slowness);
        drawn
    }

    fn admit(&self, body: Option<&Value>) -> Result<ChatRequest, ApiError> {
        let ask = self.dialect.read(self.authorized_body(body)?, &self.arrived.headers)?;
        // Only a vendor that bills for it warms its cache.
        if ask.max_tokens == Some(0) && self.billing(&ask.model).is_none() {
            return Err(ApiError::invalid("max_tokens: Field required", Some("max_tokens")));
        }
        Ok(ask)
    }

    pub(crate) fn billing(&self, model: &str) -> Option<Billing<'_>> {
        Billing::of(&self.state, model, self.serving.number)
    }

    /// The body, if the client's key is known; otherwise an error.
    pub(crate) fn authorized_body<'b>(&self, body: Option<&'b Value>) -> Result<&'b Value, ApiError> {
        let keys = &self.settings.keys;
        if !keys.is_empty() && !self.arrived.presented_key().is_some_and(|key| keys.contains(&key)) {
            return Err(ApiError::of_status(401));
        }
        body.ok_or_else(|| ApiError::invalid("We could not parse the JSON body of your request.", None))
    }

    /// What the vendor that is played rejects, and what it adds to a response.
    fn check_vendor(&self, ask: &mut ChatRequest, body: Option<&Value>) -> Result<(), ApiError> {
        let (Some(vendor), Some(body)) = (self.state.vendor, body) else {
            return Ok(());
        };
        vendor.admit(self.dialect, &ask.model, body).map_err(|rejected| {
            self.state.rejected(self.serving.number, &rejected);
            rejected.error
        })?;
        vendor.think(ask, body);
        ask.signature = Some(signed_prefix(body, usize::MAX));
        Ok(())
    }

    /// What the vendor that is played rejects of a request for vectors or a ranking.
    pub(crate) fn check_texts(&self, service: Service, model: &str, body: Option<&Value>) -> Result<(), ApiError> {
        let (Some(vendor), Some(body)) = (self.state.vendor, body) else { return Ok(()) };
        vendor.admit_texts(service, model, body).map_err(|rejected| {
            self.state.rejected(self.serving.number, &rejected);
            rejected.error
        })
    }

    pub(crate) fn check_model(&self, model: &str) -> Result<(), ApiError> {
        let models = &self.settings.models;
        if models.is_empty() || models.iter().any(|known| known == model) { Ok(()) } else { Err(ApiError::unknown_model(model)) }
    }

    fn check_limits(&self, ask: &ChatRequest) -> Result<(), ApiError> {
        self.check_model(&ask.model)?;
        if retrieval::is_no_chat_model(&ask.model) {
            let message = "This is not a chat model and thus not supported in the v1/chat/completions endpoint.";
            return Err(ApiError { status: 404, ..ApiError::invalid(message, Some("model")) });
        }
        match self.state.context_length {
            Some(limit) if ask.prompt_tokens() > limit => Err(ApiError::context_length(limit, ask.prompt_tokens())),
            _ => Ok(()),
        }
    }

    fn compose(
        &self,
        ask: &mut ChatRequest,
        body: Option<&Value>,
        script: Option<Script>,
        turn: Option<(usize, Turn)>,
        fault: Option<&Fault>,
    ) -> ModelOutput {
        let script = script.unwrap_or_default();
        let echo = script.echo || matches!(self.settings.response_mode, ResponseMode::Echo);
        let words = match (fault, script.text) {
            (Some(Fault::Empty), _) => Words::None,
            (_, Some(text)) => Words::Given(text),
            (_, None) if echo => Words::Given(self.arrived.echo()),
            (_, None) => turn.map_or(Words::Written, |(number, turn)| Words::Turn(number, turn)),
        };
        let response = if let (Some(billing), Some(body)) = (self.billing(&ask.model), body) {
            billing.serve(self.dialect, ask, body, words)
        } else {
            // Anthropic caches only what the client has marked; the others decide by themselves.
            let caches = self.dialect != Dialect::AnthropicMessages || ask.cache_marked;
            let cached = if caches { self.state.read_cache(&ask.prompt) } else { Cached::default() };
            ModelOutput::compose(ask, words, cached, self.state.seed)
        };
        match fault {
            Some(Fault::BadCalls(how)) => response.with_bad_calls(*how),
            _ => response,
        }
    }
}

/// Tells the fate of the request that carries it; see [`crate::Script`].
const SCRIPT_HEADER: &str = "x-sim-script";
