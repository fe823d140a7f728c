//! The gateways under test, and how each is started.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::config;
use super::provider::Providers;
use crate::compare::launch::{Process, free_address};
use crate::compare::tidegate::{UPSTREAM_KEY_VARIABLE, key};
use crate::compare::{self, packages};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Gateway {
    Tidegate,
    Litellm,
    Envoy,
}

impl Gateway {
    /// LiteLLM takes long to start. It keeps failures and cooldowns per deployment, so cells can share a process as separate models.
    pub(super) fn cells_per_process(self) -> usize {
        match self {
            Self::Tidegate | Self::Envoy => 1,
            Self::Litellm => usize::MAX,
        }
    }
}

/// A column of the table.
#[derive(Clone, Copy)]
pub(super) struct Contender {
    pub(super) gateway: Gateway,
    /// The timeout of a tuned gateway; `None` for one with its defaults.
    pub(super) timeout: Option<Duration>,
}

impl Contender {
    pub(super) fn name(self) -> String {
        let gateway = match self.gateway {
            Gateway::Tidegate => "tidegate",
            Gateway::Litellm => "litellm",
            Gateway::Envoy => "envoy",
        };
        format!("{gateway}{}", if self.timeout.is_some() { " tuned" } else { "" })
    }

    /// Starts a process without waiting for it. LiteLLM and Envoy get 1 worker, which then sees every failure.
    pub(super) fn start(self, models: &[Providers], tidegate: Option<&Path>, folder: &Path) -> Result<(Process, SocketAddr)> {
        let listen = unique_address()?;
        let file = folder.join(CONFIG);
        let (mut command, config) = match self.gateway {
            Gateway::Tidegate => {
                let mut command = Command::new(tidegate.context("there is no Tidegate binary")?);
                command.args(["edge", "--config"]).arg(&file).env_clear().env(UPSTREAM_KEY_VARIABLE, "sk-loadtest-provider");
                command.env("XDG_DATA_HOME", std::path::absolute(folder)?);
                (command, config::tidegate(listen, &models[0], self.timeout))
            }
            Gateway::Litellm => {
                let mut command = packages::litellm_command(&file, listen, 1)?;
                // A traceback for each failure would take CPU from the other cells.
                command.env("LITELLM_MASTER_KEY", key(0)).env("LITELLM_LOG", "CRITICAL");
                (command, config::litellm(models, self.timeout))
            }
            Gateway::Envoy => (packages::envoy_command(&file, 1)?, config::envoy::bootstrap(listen, &models[0], self.timeout)),
        };
        std::fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
        compare::write(folder, CONFIG, &format!("{config:#}\n"))?;
        Ok((Process::start(&self.name(), command.current_dir(folder), folder)?, listen))
    }
}

/// Waits with a request that reaches no provider.
pub(super) fn wait_until_ready(process: &mut Process, address: SocketAddr, key: &str) -> Result<()> {
    let request = format!("GET /v1/models HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {key}\r\n\r\n");
    process.wait_for_response(address, request.as_bytes(), START).map(drop)
}

/// A free port on a loopback IP of its own. Dozens of ports are taken on 127.0.0.1 before a slow gateway binds its port.
pub(super) fn unique_address() -> Result<SocketAddr> {
    Ok(([127, 1, fastrand::u8(..), fastrand::u8(1..255)], free_address()?.port()).into())
}

const CONFIG: &str = "config.yaml";
/// All processes of a round start at once.
pub(super) const START: Duration = Duration::from_secs(300);
