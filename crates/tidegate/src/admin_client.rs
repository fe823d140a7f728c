//! The client through which commands call a control node's admin API.

use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::{Args, ValueHint};
use http::{Method, Request, StatusCode, Uri, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prometheus::Registry;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidegate_admin::api::requests::body_of;
use tidegate_admin::api::{ErrorBody, ErrorDetails, Received};
use tidegate_proto::Problem;
use tidegate_runtime::Clock;
use tidegate_runtime::http_client::{ClientLimits, Transport};
use tidegate_runtime::mesh::{Dial, Expect, Identity, IdentityFiles, MeshMetrics, MtlsDialer, MtlsOptions, PlainDialer, Role};

use crate::blocking_client::{BlockingClient, Chunks, is_connect_error};
use crate::data_dir::{DataDir, LocalServer, ServerState};
use crate::node_token;
use crate::output::{Colour, Output};

/// How every command finds a gateway on this machine, unless it is given a URL.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LocalGateway {
    /// Data directory of the `tidegate serve`, `dev` or `dev mesh` to use, which has its addresses. Default: that of the one that runs on this machine.
    #[arg(long, value_name = "DIR", env = "TIDEGATE_DATA_DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: Option<PathBuf>,
}

impl LocalGateway {
    /// See [`LocalServer::find`]. It fails if nothing runs on the flag's directory. The variable is also set in containers that run only an edge.
    pub(crate) fn find(&self, default: &str) -> anyhow::Result<Option<LocalServer>> {
        let found = LocalServer::find(self.data_dir.as_deref(), default);
        if found.is_none()
            && self.data_dir.is_none()
            && let Some(hint) = DataDir::dev_hint()
            && TcpStream::connect(default.trim_start_matches("http://")).is_err()
        {
            bail!(hint);
        }
        match self.data_dir.as_ref().filter(|path| std::env::var_os("TIDEGATE_DATA_DIR").is_none_or(|variable| variable != **path)) {
            Some(path) if found.is_none() => bail!("no gateway runs on {}", path.display()),
            _ => Ok(found),
        }
    }
}

/// Where the control node is, and who calls.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Control plane")]
pub(crate) struct ControlPlane {
    /// Admin API URL of any control node. `https` requires `--identity`. Default: the `tidegate serve`, `dev` or `dev mesh` that runs on this machine, else
    /// `http://127.0.0.1:7203`.
    #[arg(long = "control", value_name = "URL", env = "TIDEGATE_CONTROL", value_hint = ValueHint::Url)]
    pub(crate) url: Option<String>,
    #[command(flatten)]
    pub(crate) local: LocalGateway,
    /// Directory with an admin client certificate for mTLS: `tls.crt`, `tls.key` and `ca.crt`.
    #[arg(long, value_name = "DIR", env = "TIDEGATE_IDENTITY", value_hint = ValueHint::DirPath)]
    pub(crate) identity: Option<PathBuf>,
    /// Bearer token. Prefer the environment variable to the flag.
    #[arg(long, value_name = "TOKEN", env = "TIDEGATE_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<SecretString>,
    /// Print the response as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Seconds to retry while the control node is unreachable or there is no leader. The default covers a leader change and one connection timeout.
    /// Scripts that start together with the mesh need more.
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_TIMEOUT, env = "TIDEGATE_TIMEOUT")]
    pub(crate) timeout: u64,
}

impl ControlPlane {
    /// The control node at `url`, with the default timeout.
    pub(crate) fn at(url: String, identity: Option<PathBuf>, token: Option<SecretString>) -> Self {
        Self { url: Some(url), local: LocalGateway::default(), identity, token, json: false, timeout: DEFAULT_TIMEOUT }
    }

    /// Whether it names no control node, or only the default one.
    pub(crate) fn is_default(&self) -> bool {
        self.local.data_dir.is_none() && self.url.as_deref().is_none_or(|url| url == DEFAULT_CONTROL)
    }

    /// The URL to call, with the admin token of a local `tidegate serve` if that is what it reaches. Waits for a server that is starting.
    fn resolved(&self) -> anyhow::Result<(String, ControlPlane)> {
        let named = self.local.data_dir.as_deref();
        let since = Instant::now();
        let of_server = |server: LocalServer| {
            let token = self.token.clone().map_or_else(|| server.admin_token(), |token| Ok(Some(token)))?;
            let identity = self.identity.clone().or(server.addresses.identity);
            Ok((server.addresses.admin, ControlPlane { token, identity, ..self.clone() }))
        };
        if let Some(url) = &self.url {
            return match DataDir::find_server(named) {
                Ok(ServerState::Running(server)) if server.addresses.admin == url.trim_end_matches('/') => of_server(server),
                Ok(_) | Err(_) => Ok((url.clone(), self.clone())),
            };
        }
        loop {
            if let Some(url) = named.and_then(node_token::url_of) {
                return Ok((url, self.clone()));
            }
            // Before the look at the directory, which a server locks before it listens.
            let is_default_open = named.is_none() && TcpStream::connect(DEFAULT_CONTROL.trim_start_matches("http://")).is_ok();
            let is_late = since.elapsed().as_secs() >= self.timeout;
            match (DataDir::find_server(named)?, named) {
                (ServerState::Running(server), _) => return of_server(server),
                (ServerState::Starting, _) if is_late => bail!(NotYet("`tidegate serve` is starting or stopping; try again".to_owned())),
                (ServerState::Stopped, _) if !is_default_open && let Some(dev) = DataDir::find_dev(named) => {
                    // Its user may have meant a control node that is down.
                    static NOTED: Once = Once::new();
                    let which = if dev.addresses.identity.is_some() { "dev mesh`" } else { "dev`, which keeps no change when it stops" };
                    NOTED.call_once(|| Output::of_process(Colour::Never, false).note(format_args!("This is `tidegate {which}.")));
                    return of_server(dev);
                }
                (ServerState::Stopped, Some(path)) if is_late => bail!(NotYet(format!("no `tidegate serve` runs on {}", path.display()))),
                (ServerState::Stopped, None) if is_default_open => return Ok((DEFAULT_CONTROL.to_owned(), self.clone())),
                (ServerState::Stopped, None) if is_late && let Some(hint) = DataDir::dev_hint() => bail!(NotYet(hint)),
                (ServerState::Stopped, None) if is_late => {
                    return Ok((DEFAULT_CONTROL.to_owned(), ControlPlane { timeout: 0, ..self.clone() }));
                }
                (ServerState::Starting | ServerState::Stopped, _) => std::thread::sleep(LOOK_FOR_SERVER),
            }
        }
    }
}

/// Why something is changed; lands in the audit log.
#[derive(Debug, Clone, Args)]
pub(crate) struct Reason {
    /// Reason to record in the audit log. Default: the command itself.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
}

impl Reason {
    /// The reason that was given, or else the command.
    pub(crate) fn or(&self, command: impl Into<String>) -> String {
        self.reason.clone().unwrap_or_else(|| command.into())
    }
}

/// A control node on this machine.
const DEFAULT_CONTROL: &str = "http://127.0.0.1:7203";
/// The operations port of an edge on this machine.
pub(crate) const LOCAL_EDGE: &str = "http://127.0.0.1:9090";
/// A joining node may have to catch up before it responds.
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(90), max_response_bytes: 1 << 30 };
/// In seconds.
const DEFAULT_TIMEOUT: u64 = 10;
const LOOK_FOR_SERVER: Duration = Duration::from_millis(50);
/// Wait between two tries.
const AGAIN: Duration = Duration::from_millis(500);
/// Path that every route of the admin API begins with.
const PREFIX: &str = "/admin/v1";

/// Calls one control node.
pub(crate) struct AdminClient {
    client: BlockingClient,
    url: String,
    token: Option<SecretString>,
    /// Where a control node on this machine may have its token.
    data_dir: Option<PathBuf>,
    /// How long to retry while the node is unreachable or there is no leader.
    retry_for: Duration,
}

/// The control node did nothing; the same request may succeed later.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct NotYet(String);

/// The control node rejected a request.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Rejected {
    message: String,
    status: StatusCode,
    /// Each problem of an invalid configuration.
    pub(crate) problems: Vec<Problem>,
}

impl AdminClient {
    pub(crate) fn new(plane: &ControlPlane) -> anyhow::Result<AdminClient> {
        let (url, plane) = plane.resolved()?;
        let uri = url.parse::<Uri>().ok().filter(|uri| uri.path() == "/" && uri.port_u16().is_some());
        let Some((scheme, address)) = uri.as_ref().and_then(|uri| uri.scheme_str().zip(uri.authority())) else {
            bail!("`{url}` is not the admin address of a control node: write `http://127.0.0.1:7203`");
        };
        let dial: Arc<dyn Dial> = match (scheme, &plane.identity) {
            ("https", Some(folder)) => {
                let identity = Identity::load(IdentityFiles::in_dir(folder), Identity::DEFAULT_OVERLAP, Clock::start().unix_seconds())
                    .with_context(|| format!("load the identity in {}", folder.display()))?;
                let metrics = MeshMetrics::register(&Registry::new()).context("count connections")?;
                Arc::new(MtlsDialer::new(identity, metrics, MtlsOptions::default()))
            }
            ("https", None) => bail!("`https` needs `--identity DIR`: a certificate of role admin (`tidegate certs dev` makes one)"),
            ("http", _) => Arc::new(PlainDialer::default()),
            (other, _) => bail!("`{other}` is no scheme of the admin API: use `http` or `https`"),
        };
        let transport = Transport::Mesh(dial, Expect::role(Role::Control));
        Ok(AdminClient {
            client: BlockingClient::with_transport(&format!("{scheme}://{address}{PREFIX}"), transport, LIMITS)?,
            url,
            token: plane.token,
            data_dir: plane.local.data_dir,
            retry_for: Duration::from_secs(plane.timeout),
        })
    }

    /// For the read routes, which a standalone edge serves too. If no control node is named and none runs on this machine, it calls the local edge.
    pub(crate) fn for_reads(plane: &ControlPlane) -> anyhow::Result<AdminClient> {
        let at = |url: &str| ControlPlane { url: Some(url.to_owned()), ..plane.clone() };
        let is_absent = |plane: ControlPlane| {
            let client = Self::new(&ControlPlane { timeout: 0, ..plane });
            client.and_then(|client| client.get::<Value>("/models")).is_err_and(|error| is_connect_error(&error))
        };
        let is_standalone = plane.is_default() && is_absent(plane.clone()) && !is_absent(at(LOCAL_EDGE));
        Self::new(&if is_standalone { at(LOCAL_EDGE) } else { plane.clone() })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Reads JSON.
    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<Received<T>> {
        parse(&self.send(Method::GET, path, Bytes::new())?)
    }

    /// Reads a file of any size.
    pub(crate) fn download(&self, path: &str) -> anyhow::Result<Chunks<'_>> {
        self.with_retries(|| self.exchange_streams(Method::GET, path, Box::new(std::iter::empty())))
    }

    /// Sends a file of any size.
    pub(crate) fn upload<T: DeserializeOwned>(&self, path: &str, file: Chunks<'static>) -> anyhow::Result<Received<T>> {
        // The file can be read only once, so this waits for the node instead.
        self.get::<Value>("/status")?;
        parse(&self.exchange_streams(Method::POST, path, file)?.collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// Sends a request of [`tidegate_admin::api::requests`].
    pub(crate) fn send_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &(impl Serialize + Default),
    ) -> anyhow::Result<Received<T>> {
        parse(&self.send(method, path, body_of(body).to_string().into())?)
    }

    /// Sends a body of any kind.
    pub(crate) fn send(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Bytes> {
        self.with_retries(|| {
            let response = self.client.send(self.request(method.clone()), path, body.clone()).map_err(|error| self.explain(error))?;
            if response.status().is_success() { Ok(response.into_body()) } else { Err(self.rejection(response.status(), response.body())) }
        })
    }

    fn exchange_streams(&self, method: Method, path: &str, body: Chunks<'static>) -> anyhow::Result<Chunks<'_>> {
        let (head, body) = self.client.stream(self.request(method), path, body).map_err(|error| self.explain(error))?.into_parts();
        if head.status.is_success() { Ok(body) } else { Err(self.rejection(head.status, &body.collect::<Result<Vec<_>, _>>()?.concat())) }
    }

    fn with_retries<T>(&self, attempt: impl Fn() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let since = Instant::now();
        loop {
            let had_token = self.token().is_some();
            match attempt() {
                // The node has started during the attempt. It publishes its token before it responds.
                Err(error) if !had_token && is_unauthorized(&error) && self.token().is_some() => {}
                Err(error) if is_unavailable(&error) && since.elapsed() < self.retry_for => std::thread::sleep(AGAIN),
                outcome => return outcome,
            }
        }
    }

    /// That of a local node is looked for each time, because the node may start while this waits for it.
    fn token(&self) -> Option<SecretString> {
        self.token.clone().or_else(|| node_token::find(&self.url, self.data_dir.as_deref()))
    }

    fn request(&self, method: Method) -> http::request::Builder {
        let request = Request::builder().method(method);
        match self.token() {
            Some(token) => request.header(header::AUTHORIZATION, format!("Bearer {}", token.expose_secret())),
            None => request,
        }
    }

    fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        if !is_connect_error(&error) {
            return error;
        }
        error.context(NotYet(format!("reach the control node at {}: does it run, and is this its admin address?", self.url)))
    }

    fn rejection(&self, status: StatusCode, body: &[u8]) -> anyhow::Error {
        let unexplained = || ErrorDetails { message: format!("the control node returned {status}"), ..ErrorDetails::default() };
        let ErrorDetails { code, mut message, problems, .. } =
            parse::<ErrorBody>(body).map_or_else(|_| unexplained(), |reply| reply.body.error);
        let problems: Vec<Problem> = problems.into_iter().map(Problem::from).collect();
        if problems.len() > 1 {
            for problem in &problems {
                message.push_str(&format!("\n  {problem}"));
            }
        }
        if status == StatusCode::UNAUTHORIZED && self.token.is_none() {
            message.push_str(
                "\nFor `tidegate serve` or a local node, name its `--data-dir`, and run this as a user who can read that directory",
            );
        }
        // These codes say that the control node did nothing.
        if matches!(code.as_str(), "no_leader" | "not_running") {
            return NotYet(message).into();
        }
        Rejected { message, status, problems }.into()
    }
}

/// Whether the control node did nothing because it is unreachable or has no leader.
pub(crate) fn is_unavailable(error: &anyhow::Error) -> bool {
    error.is::<NotYet>()
}

fn is_unauthorized(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Rejected { status: StatusCode::UNAUTHORIZED, .. }))
}

/// Whether the control node has rejected a request because of what it has stored.
pub(crate) fn is_conflict(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Rejected { status: StatusCode::CONFLICT, .. }))
}

/// Turns a 404 into `None`.
pub(crate) fn if_found<T>(response: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match response {
        Err(error) if matches!(error.downcast_ref(), Some(Rejected { status: StatusCode::NOT_FOUND, .. })) => Ok(None),
        other => other.map(Some),
    }
}

/// Says that a list has items of a newer server, which a table leaves out.
pub(crate) fn warn_of_unreadable(count: usize, output: &mut Output) {
    if count > 0 {
        output.note(format_args!("warning: this version of `tidegate` cannot read {count} of the entries. `--json` shows all"));
    }
}

/// Percent-encodes a value for a query or a path.
pub(crate) fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> anyhow::Result<Received<T>> {
    let json = serde_json::from_slice(body).context("the response is not JSON: is this the right port?")?;
    Received::read(json).context("cannot read the response: use the server's version of `tidegate`")
}
