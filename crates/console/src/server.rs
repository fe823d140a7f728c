//! The console's listener and threads, and the headers of every response.

mod listener;

use std::io::Write;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::{TryStreamExt, stream};
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, HOST};
use http::{HeaderName, HeaderValue, StatusCode};
use thiserror::Error;
use tidegate_admin::{ServerLimits, Token};
use tidegate_ledger::Period;
use tidegate_runtime::listen::{self, BindError};
use tidegate_runtime::mesh::PlainListener;
use tidegate_runtime::{Clock, Tasks};
use tokio::runtime::Runtime;
use tokio_rustls::rustls::ServerConfig;

use crate::app::App;
use crate::config::{ConsoleConfig, PublicUrl};
use crate::data::Slice;
use crate::pages::{rankings, usage};
use crate::source::Source;
use crate::ui::assets::POLICY;
use crate::{failure_log, refresh, routes};

/// A running console. Dropping it stops it at once.
pub struct Console {
    url: PublicUrl,
    address: SocketAddr,
    app: Arc<App>,
    tasks: Tasks,
    runtime: Option<Runtime>,
}

/// Why the console did not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// Its address is taken.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A setting cannot be used.
    #[error("{0}")]
    Setting(String),
    /// Its threads or its socket.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl Console {
    /// Binds the address and serves. `tokens` are the admin tokens of the process, which also sign in.
    pub fn start(config: ConsoleConfig, tokens: Vec<Token>, source: Arc<dyn Source>) -> Result<Self, StartError> {
        Self::start_with_tls(config, tokens, source, None)
    }

    /// Like [`Self::start`], but the listener terminates TLS if `tls` is given.
    pub fn start_with_tls(
        mut config: ConsoleConfig,
        tokens: Vec<Token>,
        source: Arc<dyn Source>,
        tls: Option<Arc<ServerConfig>>,
    ) -> Result<Self, StartError> {
        let listener = listen::bind(config.listen).map_err(|error| error.with_setting("console.listen"))?;
        let address = listener.local_addr()?;
        config.url = config.url.with_bound_port(address.port());
        let url = config.url.clone();
        let proxies = config.proxy_protocol.then(|| config.clients.clone());
        let is_proxied = tls.is_none() || !config.clients.trusted_proxies.is_empty();
        let limits = if is_proxied { ServerLimits::PROXIED_CONSOLE } else { ServerLimits::CONSOLE };
        let tasks = Tasks::new();
        let app = Arc::new(App::new(config, tokens, source, Clock::start()).map_err(StartError::Setting)?);
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(THREADS).thread_name("tidegate-console").enable_all().build()?;
        let handle = runtime.handle().clone();
        let console = Self { url, address, app: Arc::clone(&app), tasks: tasks.clone(), runtime: Some(runtime) };
        let _inside = handle.enter();
        let plain = PlainListener::new(listen::into_tokio(listener)?);
        let listener = Arc::new(listener::Listener { plain, proxies, tls: tls.map(Into::into) });
        tasks.spawn("console-accept", tidegate_admin::serve(router(&app), listener, limits, tasks.clone()));
        tasks.spawn("console-failure-log", follow_edges(Arc::clone(&app), tasks.clone()));
        let refreshing = Arc::clone(&app);
        let shutdown = tasks.shutdown().clone();
        tasks.spawn("console-refresh", async move { refresh::run(&refreshing, &shutdown).await });
        tasks.spawn("console-warm-up", warm_up(app, tasks.clone()));
        Ok(console)
    }

    /// Where browsers reach it.
    pub fn url(&self) -> &PublicUrl {
        &self.url
    }

    /// The address that was bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stores the newest detours. Call it before an edge of this process stops, because it has them only in memory.
    pub async fn store_failures(&self) {
        let Some(log) = &self.app.failure_log else { return };
        if let Ok(Err(error)) = tokio::time::timeout(Duration::from_secs(1), failure_log::catch_up(&self.app, log)).await {
            tracing::warn!(%error, "cannot store the detours of requests");
        }
    }

    /// Lets running requests end, and stops.
    pub async fn shutdown(self) {
        if let Err(unfinished) = self.tasks.close(Duration::from_secs(2)).await {
            tracing::debug!(%unfinished, "requests to the console were cut off");
        }
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        // A plain drop would block, which panics inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Keeps the weekly totals in the cache, so that no visitor waits for a year of them. Unchanged ones are not read again.
async fn warm_up(app: Arc<App>, tasks: Tasks) {
    // A standalone edge may have its totals in the Redis that counts limits, which is read only when somebody asks.
    if app.source.admin().is_none() && !app.config.demo {
        return;
    }
    let forever = async {
        loop {
            tokio::time::sleep(WARM_UP_EVERY).await;
            let data = app.demo().unwrap_or(&app.recorded);
            let today = Period::day_of(app.clock.unix_millis()).number();
            // A page that needs these totals reports the error.
            let _ = data.read_ahead(&read_ahead(today)).await;
        }
    };
    // Dropping either branch is safe: a cache entry is inserted whole or not at all.
    tokio::select! {
        () = tasks.shutdown().requested() => {}
        () = forever => {}
    }
}

/// What the pages that cover a year read by default.
pub(crate) fn read_ahead(today: u32) -> Vec<(Slice, Vec<Range<u32>>)> {
    [rankings::read_ahead(today), usage::read_ahead(today)].concat()
}

async fn follow_edges(app: Arc<App>, tasks: Tasks) {
    let failures = async {
        if let Some(log) = &app.failure_log {
            failure_log::follow(&app, log).await;
        }
    };
    // Dropping either branch is safe: files are written on another thread, which goes on.
    tokio::select! {
        () = tasks.shutdown().requested() => {}
        _ = async { tokio::join!(failures, app.look_for_files()) } => {}
    }
}

pub(crate) fn router(app: &Arc<App>) -> Router {
    Router::new().fallback_service(routes::router(app)).layer(from_fn_with_state(Arc::clone(app), front))
}

async fn front(State(app): State<Arc<App>>, mut request: Request, next: Next) -> Response {
    let url = &app.config.url;
    let host = request.uri().authority().map(|authority| authority.as_str()).or(header(&request, HOST)).unwrap_or_default();
    let default_port = if url.is_https() { ":443" } else { ":80" };
    let host = host.strip_suffix(default_port).unwrap_or(host).to_ascii_lowercase();
    // Secrets are only in the responses to forms. Those are not compressed, so that their size says nothing.
    let compresses = request.method().is_safe()
        && header(&request, ACCEPT_ENCODING).is_some_and(|codings| codings.split(',').any(|one| one.trim() == "gzip"));
    let mut response = if request.uri().path() == "/livez" {
        // For load balancers, which probe with an IP address as the host.
        "alive\n".into_response()
    } else if host == url.authority() || host == url.host() {
        // nginx's `$host` has no port.
        restore_prefix(&mut request, url.prefix());
        next.run(request).await
    } else {
        let help = "Open that address, or change `console.url`. A proxy must pass the `Host` header on.";
        (StatusCode::MISDIRECTED_REQUEST, format!("The console is at {url}/. {help}\n")).into_response()
    };
    let hsts = url.is_https().then_some(("strict-transport-security", "max-age=31536000"));
    for (name, value) in HEADERS.into_iter().chain([("content-security-policy", POLICY)]).chain(hsts) {
        response.headers_mut().entry(HeaderName::from_static(name)).or_insert(HeaderValue::from_static(value));
    }
    if compresses { compressed(response).await } else { response }
}

/// A proxy may have stripped the path of the console's URL.
fn restore_prefix(request: &mut Request, prefix: &str) {
    let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
    if !target.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
        && let Ok(whole) = format!("{prefix}{target}").parse()
    {
        *request.uri_mut() = whole;
    }
}

fn header(request: &Request, name: HeaderName) -> Option<&str> {
    request.headers().get(name)?.to_str().ok()
}

async fn compressed(response: Response) -> Response {
    let (mut parts, body) = response.into_parts();
    if body.size_hint().exact().is_none() {
        parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        return Response::from_parts(parts, compressed_stream(body));
    }
    // A body of known size is in memory.
    let plain = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(4));
    match (plain.len() > 1_024).then(|| encoder.write_all(&plain).and_then(|()| encoder.finish())) {
        Some(Ok(packed)) => {
            parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            parts.headers.remove(CONTENT_LENGTH);
            Response::from_parts(parts, Body::from(packed))
        }
        Some(Err(_)) | None => Response::from_parts(parts, Body::from(plain)),
    }
}

/// An error passes through, and leaves the stream without the end that gzip checks.
fn compressed_stream(plain: Body) -> Body {
    let start = (plain.into_data_stream(), GzEncoder::new(Vec::new(), Compression::fast()));
    Body::from_stream(stream::try_unfold(Some(start), |state| async move {
        let Some((mut plain, mut encoder)) = state else { return Ok::<_, axum::BoxError>(None) };
        let Some(chunk) = plain.try_next().await? else { return Ok(Some((encoder.finish()?, None))) };
        encoder.write_all(&chunk)?;
        Ok(Some((std::mem::take(encoder.get_mut()), Some((plain, encoder)))))
    }))
}

/// With `no-referrer`, browsers would send `Origin: null` with our own forms.
const HEADERS: [(&str, &str); 5] = [
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("vary", "accept-encoding"),
    ("x-content-type-options", "nosniff"),
];
/// One slow page does not hold up all others, and the console never takes more than two cores.
const THREADS: usize = 2;
const WARM_UP_EVERY: Duration = Duration::from_secs(30);
