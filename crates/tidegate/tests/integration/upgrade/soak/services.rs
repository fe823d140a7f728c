//! What the soak needs besides chat providers: an issuer of JWTs, an MCP server, a pass-through API and a voice provider, with their clients.

use std::error::Error;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use serde_json::{Value, json};
use tidegate_testkit::Canned;
use tokio_tungstenite::tungstenite::{self, ClientRequestBuilder, Message, WebSocket};

use crate::upgrade::mesh::exchange;

/// The names of the providers.
pub(super) const SERVICES: [&str; 3] = ["tickets", "stores", "voice"];

pub(super) struct Services {
    signing_key: EcdsaKeyPair,
    issuer: Canned,
    tickets: Canned,
    stores: Canned,
    voice: SocketAddr,
    voice_turns: Arc<AtomicU64>,
}

impl Services {
    pub(super) async fn start() -> Self {
        let signing_key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = signing_key.public_key().as_ref()[1..].split_at(32);
        let keys = json!({"keys": [{"kty": "EC", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)}]});
        let result = json!({"jsonrpc": "2.0", "id": 1, "result": {"content": [{"type": "text", "text": "Ask ada@example.org."}]}});
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let voice_turns = Arc::<AtomicU64>::default();
        let voice = listener.local_addr().unwrap();
        let turns = Arc::clone(&voice_turns);
        std::thread::spawn(move || {
            let serve = &|stream| drop(serve_voice(stream, &turns));
            std::thread::scope(|scope| listener.incoming().flatten().for_each(|stream| drop(scope.spawn(move || serve(stream)))));
        });
        Self {
            signing_key,
            issuer: Canned::start("200 OK", &keys.to_string()).await,
            tickets: Canned::start("200 OK", &result.to_string()).await,
            stores: Canned::start("200 OK", r#"{"data": []}"#).await,
            voice,
            voice_turns,
        }
    }

    /// Adds them to the configuration of a mesh. People get the workspace `people`, and pass-through is for this API key of the workspace `apps`.
    pub(super) fn declare(&self, mesh: &mut Value, key_id: &str) {
        let issuer = self.issuer.url();
        mesh["issuers"]["company"] =
            json!({"issuer": issuer, "jwks": format!("{issuer}/keys"), "audiences": ["tidegate"], "mappings": [{"workspace": "people"}]});
        let grant = json!({"workspace": "apps", "keys": [key_id], "routes": [{"methods": ["POST"], "path": "/search", "price": 0.002}]});
        mesh["providers"]["stores"] = json!({"service": "pass-through", "base_url": self.stores.url(), "pass_through": grant});
        mesh["providers"]["tickets"] = json!({"service": "mcp", "base_url": self.tickets.url()});
        mesh["defaults"]["rules"]["mcp_tools"] = json!(["tickets/*"]);
        mesh["providers"]["voice"] = json!({"base_url": format!("http://{}/v1", self.voice), "credentials": ["none"]});
        mesh["models"]["voice/assistant"] = json!({"output_modalities": ["realtime"]});
        let audio = json!({"prompt": 4, "completion": 16, "audio": 32, "units": {"audio_output_tokens": 64}});
        mesh["endpoints"].as_array_mut().unwrap().extend([
            json!({"provider": "tickets", "model": "mcp/tickets", "context_length": 1, "prices": {"prompt": 0, "completion": 0, "request": 0.001}}),
            json!({"provider": "voice", "model": "voice/assistant", "context_length": 32000, "prices": audio}),
        ]);
    }

    /// Picodollars for each of the [`SERVICES`].
    pub(super) fn invoices(&self) -> [u64; 3] {
        let turn = AUDIO_TOKENS * (32 + 64);
        [self.tickets.hits() * 1_000, self.stores.hits() * 2_000, self.voice_turns.load(Relaxed) * turn].map(|micros| micros * 1_000_000)
    }

    /// A new JWT of one of 500 people.
    pub(super) fn token(&self) -> String {
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        let person = format!("person-{}", fastrand::u16(..500));
        let claims = json!({"iss": self.issuer.url(), "aud": "tidegate", "sub": person, "iat": now, "exp": now + 300});
        let signed = [json!({"alg": "ES256"}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("{signed}.{}", BASE64.encode(self.signing_key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap()))
    }

    /// Calls one of them through an edge, with the result of [`exchange`]. Voice and pass-through need an API key without guardrails.
    pub(super) fn call(&self, edge: &str, key: &str) -> (u16, Value) {
        let params = json!({"name": "find", "arguments": {"owner": "bob@example.org"}});
        let tool_call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        match fastrand::u8(..3) {
            0 => match exchange(edge, "POST /mcp/tickets", &self.token(), &tool_call.to_string()) {
                (200, body) if body.get("error").is_some() => (0, body),
                other => other,
            },
            1 => exchange(edge, "POST /pass-through/stores/search", key, r#"{"query": "tides"}"#),
            _ => talk(edge, key).map_or_else(|error| (0, error.to_string().into()), |()| (200, Value::Null)),
        }
    }
}

/// A session of two turns.
fn talk(edge: &str, key: &str) -> Result<(), Box<dyn Error>> {
    let stream = TcpStream::connect(edge)?;
    stream.set_read_timeout(Some(Duration::from_secs(60)))?;
    let request = ClientRequestBuilder::new(format!("ws://{edge}/v1/realtime?model=voice/assistant").parse()?);
    let (mut socket, _) = tungstenite::client(request.with_header("authorization", format!("Bearer {key}")), stream)?;
    for _ in 0..2 {
        send(&mut socket, &json!({"type": "response.create"}))?;
        read_until(&mut socket, "response.done")?;
    }
    Ok(socket.close(None)?)
}

/// Ends with an error when the edge closes the socket.
fn serve_voice(stream: TcpStream, turns: &AtomicU64) -> Result<(), Box<dyn Error>> {
    let mut socket = tungstenite::accept(stream)?;
    let audio = json!({"audio_tokens": AUDIO_TOKENS});
    let usage =
        json!({"input_tokens": AUDIO_TOKENS, "output_tokens": AUDIO_TOKENS, "input_token_details": audio, "output_token_details": audio});
    send(&mut socket, &json!({"type": "session.created", "session": {"type": "realtime"}}))?;
    loop {
        read_until(&mut socket, "response.create")?;
        let id = turns.fetch_add(1, Relaxed).to_string();
        send(&mut socket, &json!({"type": "response.created", "response": {"id": id}}))?;
        send(&mut socket, &json!({"type": "response.output_audio.delta", "delta": "A".repeat(16_000)}))?;
        send(&mut socket, &json!({"type": "response.done", "response": {"id": id, "usage": usage}}))?;
    }
}

fn send(socket: &mut WebSocket<TcpStream>, event: &Value) -> Result<(), Box<dyn Error>> {
    Ok(socket.send(Message::text(event.to_string()))?)
}

fn read_until(socket: &mut WebSocket<TcpStream>, wanted: &str) -> Result<(), Box<dyn Error>> {
    loop {
        let Message::Text(text) = socket.read()? else { continue };
        match serde_json::from_str::<Value>(&text)?["type"].as_str() {
            Some(kind) if kind == wanted => return Ok(()),
            Some("error") => return Err(text.as_str().into()),
            _ => {}
        }
    }
}

/// Of each turn, in each direction.
const AUDIO_TOKENS: u64 = 20;
