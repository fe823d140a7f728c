//! Generates light background traffic, so that the demo has data to show.

use std::net::SocketAddr;
use std::time::Duration;

use tidegate_console::demo::TENANTS;
use tidegate_runtime::Tasks;
use tidegate_runtime::http_client::{ClientLimits, HttpClient, Transport};

/// Demo requests to the address that clients use, at a steady pace.
pub(super) struct Traffic(Tasks);

impl Traffic {
    /// Calls the default model with `key`. The demo's tenants, whose keys are in their order, call it with a tool, and the other models without.
    pub(super) fn start(edge: SocketAddr, key: &str, tenant_keys: Vec<String>, per_second: f64) -> Self {
        let traffic = Self(Tasks::new());
        let key = key.to_owned();
        traffic.repeat(edge, per_second, move |_| Call {
            key: key.clone(),
            app: "demo traffic",
            model: super::DEFAULT_MODEL,
            has_tool: false,
        });
        let agent_keys = tenant_keys.clone();
        traffic.repeat(edge, per_second.min(AGENT_RATE), move |_| {
            let tenant = fastrand::usize(..TENANTS.len());
            Call { key: agent_keys[tenant].clone(), app: TENANTS[tenant].app, model: super::DEFAULT_MODEL, has_tool: true }
        });
        let models: Vec<&str> = super::fleet::slugs().filter(|model| *model != super::DEFAULT_MODEL).collect();
        traffic.repeat(edge, per_second.min(TENANT_RATE), move |number| {
            let tenant = fastrand::usize(..TENANTS.len());
            let model = models[number as usize % models.len()];
            Call { key: tenant_keys[tenant].clone(), app: TENANTS[tenant].app, model, has_tool: false }
        });
        traffic
    }

    fn repeat(&self, edge: SocketAddr, per_second: f64, call: impl Fn(u64) -> Call + Send + 'static) {
        let tasks = &self.0;
        let requests = tasks.clone();
        let shutdown = tasks.shutdown().clone();
        let client = HttpClient::new(Transport::Plain, LIMITS);
        // Ends when it is stopped.
        tasks.spawn("demo-traffic", async move {
            let mut ticks = tokio::time::interval(Duration::from_secs_f64(1.0 / per_second));
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
            for number in 0u64.. {
                // Losing a branch is safe: a lost tick comes again, and a request to stop stays set.
                tokio::select! {
                    () = shutdown.requested() => return,
                    _ = ticks.tick() => {}
                }
                if requests.len() > MOST_AT_ONCE {
                    continue;
                }
                let client = client.clone();
                let call = call(number);
                let shutdown = shutdown.clone();
                // Ends with its response, or when the traffic is stopped.
                requests.spawn("demo-request", async move {
                    // Losing either branch is safe: to the edge, a request that is cut off is a client that left.
                    tokio::select! {
                        () = shutdown.requested() => {}
                        done = one(&client, edge, &call, number) => if let Err(error) = done {
                            tracing::debug!(%error, "a demo request failed");
                        }
                    }
                });
            }
        });
    }

    pub(super) async fn stop(self) {
        if let Err(unfinished) = self.0.close(Duration::from_secs(1)).await {
            tracing::debug!(%unfinished, "demo requests were cut off");
        }
    }
}

struct Call {
    key: String,
    app: &'static str,
    model: &'static str,
    has_tool: bool,
}

async fn one(client: &HttpClient, edge: SocketAddr, Call { key, app, model, has_tool }: &Call, number: u64) -> anyhow::Result<()> {
    let mut body = serde_json::json!({
        "model": model,
        "stream": number.is_multiple_of(2),
        "max_tokens": 60,
        "messages": [{ "role": "user", "content": format!("How high is the tide? ({number})") }],
    });
    if *has_tool {
        let parameters = serde_json::json!({ "type": "object", "properties": { "port": { "type": "string" } }, "required": ["port"] });
        body["tools"] = serde_json::json!([{ "type": "function", "function": { "name": "tide_table", "parameters": parameters } }]);
        body["tool_choice"] = "required".into();
    }
    let request = http::Request::post(format!("http://{edge}/v1/chat/completions"))
        .header("authorization", format!("Bearer {key}"))
        .header("x-title", *app)
        .body(body.to_string().into())?;
    client.send(request).await?;
    Ok(())
}

/// The timeout is the edge's limit on a silence, so that the edge decides when a stalled provider has failed.
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(600), max_response_bytes: 1 << 20 };
/// Most demo requests at the same time: slow responses must not pile up.
const MOST_AT_ONCE: usize = 48;
/// Requests per second: enough to keep the state of most endpoints known.
const TENANT_RATE: f64 = 4.0;
/// Requests with a tool per second: enough to find broken tool calls within about a minute.
const AGENT_RATE: f64 = 2.0;
