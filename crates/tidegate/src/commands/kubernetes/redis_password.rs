//! `tidegate kubernetes redis-password`: creates the password of the Redis servers that the chart bundles.

use std::process::ExitCode;

use super::Cluster;
use super::api::{ApiServer, CALL, Content};
use crate::console::new_session_key;
use crate::output::Output;

/// An existing password stays, because a running Redis would not learn of a new one.
pub(super) fn run(cluster: &Cluster, output: &mut Output) -> anyhow::Result<ExitCode> {
    let server = ApiServer::of(cluster, CALL)?;
    let secret = format!("{}-redis-password", cluster.name);
    if server.secret(&secret)?.is_none() {
        server.put(&secret, None, &Content::from([("password".to_owned(), new_session_key()?)]))?;
        output.line(format_args!("{secret}  password of the bundled Redis"));
    }
    Ok(ExitCode::SUCCESS)
}
