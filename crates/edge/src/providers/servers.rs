//! Keeps the replicas, the models and the load of inference servers up to date.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use http::uri::Authority;
use tidegate_runtime::Tasks;
use tokio::sync::oneshot;

use super::{engines, known_models};
use crate::active_config::discovery::{Server, mark_ambiguous};
use crate::active_config::state::{Provider, RoutingState};
use crate::net::shortage::Shortage;
use crate::net::upstream::{ConnectionPool, Origin, Replica, resolve};
use crate::provider_client::ProviderClient;
use crate::shared::Shared;

/// How often queues are read, and discovery is repeated while a replica is down.
const TICK: Duration = Duration::from_secs(1);
const MAX_REPLICAS: usize = 256;

/// Runs until `tasks` shut down. `first` is dropped when the servers of the first configuration have all been asked once.
pub(crate) async fn run(shared: Arc<Shared>, tasks: Tasks, first: oneshot::Sender<()>) {
    let pool = ConnectionPool::new(tasks.clone());
    let mut first = Some(Arc::new(first));
    // Each server has a task of its own, so that a slow one delays no other. The task holds a clone of the value while it runs.
    let mut watched: HashMap<String, Arc<()>> = HashMap::new();
    loop {
        watched.retain(|_, running| Arc::strong_count(running) > 1);
        for slug in shared.state.load().servers.keys().filter(|slug| !watched.contains_key(*slug)).cloned().collect::<Vec<_>>() {
            let running = Arc::clone(watched.entry(slug.clone()).or_default());
            let work = watch(Arc::clone(&shared), Arc::clone(&pool), slug, first.clone());
            let stop = tasks.shutdown().clone();
            // Dropping the work is safe: what it has found is stored in single steps.
            tasks.spawn("server", async move {
                tokio::select! {
                    () = stop.requested() => {}
                    () = work => drop(running),
                }
            });
        }
        first = None;
        if shared.state.load().next_change_at.is_some() {
            compile(&shared);
        }
        pool.sweep(Instant::now());
        tokio::select! {
            () = tasks.shutdown().requested() => return,
            () = shared.clock.tick(TICK) => {}
        }
    }
}

/// Ends when the configuration no longer has this server.
async fn watch(shared: Arc<Shared>, pool: Arc<ConnectionPool>, slug: String, mut first: Option<Arc<oneshot::Sender<()>>>) {
    let mut discovered_at = Instant::now();
    let mut problem = None;
    let mut has_metrics = true;
    loop {
        let state = shared.state.load_full();
        let Some((provider, server)) = state.servers.get(&slug).and_then(|provider| Some((provider, provider.server.as_deref()?))) else {
            return;
        };
        let Some(http_client) = ProviderClient::of(&pool, provider, &state.config.providers, shared.clock.unix_seconds()) else { return };
        if server.found.replicas.all.load().is_empty()
            && server.found.models.load().is_empty()
            && let Some(known) = known_models::load(&shared, provider).await
        {
            server.found.models.store(Arc::new(known));
            compile(&shared);
        }
        let replicas = &server.found.replicas;
        let is_whole = |all: &[Arc<Replica>]| !all.is_empty() && all.iter().all(|replica| !replica.is_down.load(Relaxed));
        if !is_whole(&replicas.all.load()) || discovered_at.elapsed() >= server.config.refresh {
            let before = server.found.models.load_full();
            let latest = discover(&http_client, server).await.err();
            let models = server.found.models.load_full();
            if models != before {
                known_models::store(&shared, provider, models.to_vec()).await;
            }
            if let Some(problem) = latest.as_ref().filter(|_| problem.is_none()) {
                tracing::warn!(provider = slug, problem, "model discovery failed; the known models stay in use");
            }
            discovered_at = Instant::now();
            problem = latest;
            has_metrics = true;
        }
        compile(&shared);
        drop(first.take());
        if has_metrics {
            let all = replicas.all.load_full();
            // A reading that takes longer is out of date.
            let read = |replica: &Arc<Replica>| {
                let http_client = &http_client;
                let origin = Arc::clone(&replica.origin);
                async move { tokio::time::timeout(TICK, engines::waiting(http_client, &origin)).await }
            };
            let readings = join_all(all.iter().map(read)).await;
            has_metrics = readings.iter().any(|reading| !matches!(reading, Ok(None)));
            all.iter().zip(readings).for_each(|(replica, reading)| replica.waiting.store(reading.ok().flatten().unwrap_or(0), Relaxed));
        }
        replicas.wake_head();
        drop(http_client);
        drop(state);
        tokio::time::sleep(TICK).await;
    }
}

/// Takes what it can find, and returns the first failure.
async fn discover(http_client: &ProviderClient<'_>, server: &Server) -> Result<(), String> {
    let provider = http_client.provider;
    let found = &server.found;
    let known = found.replicas.all.load_full();
    let replica = |(host, port): (String, u16)| {
        let same = known.iter().find(|replica| replica.origin.host == host && replica.origin.port == port);
        same.cloned().unwrap_or_else(|| Arc::new(Replica::new(provider.origin.at(host, port))))
    };
    let (all, mut problem) = match addresses(provider, server).await {
        Ok(addresses) => (Arc::new(addresses.into_iter().take(MAX_REPLICAS).map(replica).collect::<Vec<_>>()), None),
        Err(problem) => (Arc::clone(&known), Some(problem)),
    };
    let mut has_listed = false;
    let mut models = Vec::new();
    let before = found.models.load_full();
    for (replica, response) in
        all.iter().zip(join_all(all.iter().map(|replica| engines::models(http_client, &replica.origin, &before))).await)
    {
        if response.is_ok() || Shortage::now().is_none() {
            replica.is_down.store(response.is_err(), Relaxed);
        }
        match response {
            Ok((served, slots)) => {
                replica.slots.store(slots.unwrap_or(0), Relaxed);
                replica.models.store(Arc::new(served.iter().map(|model| model.name.clone()).collect()));
                models.extend(served);
                has_listed = true;
            }
            Err(failure) => problem = problem.or(Some(failure)),
        }
    }
    found.replicas.all.store(all);
    if problem.is_some() {
        let missing: Vec<_> = before.iter().filter(|old| !models.iter().any(|new| new.name == old.name)).cloned().collect();
        models.extend(missing);
    }
    // Where replicas differ, the shortest context holds.
    models.sort();
    models.dedup_by(|later, first| later.name == first.name);
    mark_ambiguous(&mut models, &before);
    if **found.models.load() != models {
        tracing::info!(provider = provider.info.slug, models = models.len(), "discovered models");
        found.models.store(Arc::new(models));
    }
    found.has_listed.fetch_or(has_listed, Relaxed);
    problem.map_or(Ok(()), Err)
}

async fn addresses(provider: &Provider, server: &Server) -> Result<Vec<(String, u16)>, String> {
    let origin: &Origin = &provider.origin;
    if !server.config.replicas.is_empty() {
        let parse = |replica: &String| {
            let authority: Authority = replica.parse().ok()?;
            Some((authority.host().trim_matches(['[', ']']).to_owned(), authority.port_u16()?))
        };
        return Ok(server.config.replicas.iter().filter_map(parse).collect());
    }
    if origin.proxy.is_some() {
        return Ok(vec![(origin.host.clone(), origin.port)]);
    }
    let mut found = resolve(origin).await.map_err(|error| error.to_string())?;
    // A dual-stack name has each replica twice.
    if found.iter().any(SocketAddr::is_ipv4) {
        found.retain(SocketAddr::is_ipv4);
    }
    found.sort();
    found.dedup();
    Ok(found.into_iter().map(|address| (address.ip().to_string(), address.port())).collect())
}

/// Builds the state again if a server's models have changed, a price begins or a name moves. A reload that comes between wins, and the next tick looks at its state.
fn compile(shared: &Shared) {
    let before = shared.state.load_full();
    let is_stale = before.servers.values().filter_map(|provider| provider.server.as_ref()).any(|server| !server.is_compiled());
    let is_due = before.next_change_at.is_some_and(|at| at <= shared.clock.unix_seconds());
    if let Some(declared) = before.declared.as_deref()
        && (is_stale || is_due)
    {
        match RoutingState::build(declared.clone(), Some(&before), &shared.metrics) {
            Ok(state) => drop(shared.state.compare_and_swap(&before, Arc::new(state))),
            Err(problems) => tracing::warn!(?problems, "discovered models cannot be served"),
        }
    }
}
