//! A little traffic, so that there is something to see.

use std::net::SocketAddr;
use std::time::Duration;

use tidegate_runtime::Tasks;
use tidegate_runtime::http_client::{HttpClient, Limits, Transport};

/// Demo requests to the address that callers use, at a steady pace.
pub(super) struct Traffic(Tasks);

impl Traffic {
    pub(super) fn start(edge: SocketAddr, key: &str, per_second: f64) -> Self {
        let tasks = Tasks::new();
        let (key, requests, shutdown) = (key.to_owned(), tasks.clone(), tasks.shutdown().clone());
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
                let (client, key, shutdown) = (client.clone(), key.clone(), shutdown.clone());
                // Ends with its answer, or when the traffic is stopped.
                requests.spawn("demo-request", async move {
                    // Losing either branch is safe: to the edge, a request that is cut off is a caller that left.
                    tokio::select! {
                        () = shutdown.requested() => {}
                        done = one(&client, edge, &key, number) => if let Err(error) = done {
                            tracing::debug!(%error, "a demo request failed");
                        }
                    }
                });
            }
        });
        Self(tasks)
    }

    pub(super) async fn stop(self) {
        if let Err(unfinished) = self.0.close(Duration::from_secs(1)).await {
            tracing::debug!(%unfinished, "demo requests were cut off");
        }
    }
}

async fn one(client: &HttpClient, edge: SocketAddr, key: &str, number: u64) -> anyhow::Result<()> {
    let body = serde_json::json!({
        "model": super::DEFAULT_MODEL,
        "stream": number.is_multiple_of(2),
        "max_tokens": 60,
        "messages": [{ "role": "user", "content": format!("How high is the tide? ({number})") }],
    });
    let request = http::Request::post(format!("http://{edge}/v1/chat/completions"))
        .header("authorization", format!("Bearer {key}"))
        .header("x-title", "demo traffic")
        .body(body.to_string().into())?;
    client.send(request).await?;
    Ok(())
}

/// The timeout is the edge's default deadline, so that the edge decides when a stalled provider has failed.
const LIMITS: Limits = Limits { timeout: Duration::from_secs(600), max_response_bytes: 1 << 20 };
/// Most demo requests at the same time: slow answers must not pile up.
const MOST_AT_ONCE: usize = 32;
