//! A large company with a year of usage: what its installation costs to start and run, and the first view of every console page, admin
//! route and CLI command. See "A large company" in `docs/internals/testing.md`.
//!
//! It reports figures and verdicts, and fails only if it cannot measure. The product is a black box, apart from its gRPC messages.
//!
//! | file | job |
//! |---|---|
//! | `shape` | the sizes, their limits, and the company's names and configuration |
//! | `history` | its usage, as edges report it |
//! | `generate` | builds the installation, which later runs can reuse |
//! | `site` | starts servers and commands in a directory |
//! | `client` | HTTP requests |
//! | `meter` | CPU, wall time and peak memory of a piece of work |
//! | `operations` | what there is to time: the product's route tables, joined with `examples.txt` |
//! | `views` | times those operations |
//! | `server`, `mesh` | times the start, rest and changes of `tidegate serve`, and of an edge with its control node |
//! | `report` | verdicts and the table |

mod client;
mod generate;
mod history;
mod mesh;
mod meter;
mod operations;
mod report;
mod server;
mod shape;
mod site;
mod views;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use self::generate::Installation;
use self::report::Report;
use self::shape::{Shape, Size};
use self::site::Site;
use crate::compare::launch::{Process, output_of};
use crate::console;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The `tidegate` binary, built with `--release`.
    #[arg(long, default_value = "target/release/tidegate")]
    binary: PathBuf,
    /// The size of the company.
    #[arg(long, value_enum, default_value_t = Size::Large)]
    size: Size,
    /// Varies the shape. 0 is the usual company; 1, 2 and 3 have many end users, workspaces and models, and so on in turn.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Keep the generated installation in this directory, and reuse it. Each run works on a copy [default: a temporary directory].
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Measure only the operations whose name contains this text. Can be repeated.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = arguments.binary.canonicalize().with_context(|| format!("find {}", arguments.binary.display()))?;
    let shape = Shape::new(arguments.size, arguments.seed);
    let temporary = tempfile::tempdir().context("create a temporary directory")?;
    let data = std::path::absolute(arguments.data.as_deref().unwrap_or(temporary.path()))?;
    fs::create_dir_all(&data).with_context(|| format!("create {}", data.display()))?;
    console::result(shape.to_string());
    let installation = Installation::open(&binary, &data, shape)?;

    let copy = tempfile::Builder::new().prefix("run-").tempdir_in(&data)?;
    let site = Site { binary, directory: copy.path().to_owned() };
    let _provider = installation.start_provider(&site)?;
    let mut report = Report::new(arguments.only.clone());
    let measured = measure(&site, &installation, &data, &mut report);
    // What was measured before a failure has taken long, too.
    for line in report.table(shape.size.limits().page) {
        console::result(line);
    }
    measured
}

fn measure(site: &Site, installation: &Installation, data: &Path, report: &mut Report) -> Result<()> {
    let copy = |name: &str| {
        console::progress(format!("copying {}", data.join(name).display()));
        output_of(Command::new("cp").args(["-a", "--reflink=auto"]).arg(data.join(name)).arg(&site.directory))
    };
    copy(generate::COMPANY_FILE)?;
    if mesh::NAMES.iter().any(|name| report.wants(name)) {
        copy(site::CONTROL_DIRECTORY)?;
        mesh::measure(site, installation, report)?;
        fs::remove_dir_all(site.directory.join(site::CONTROL_DIRECTORY))?;
    }
    copy(site::SERVE_DIRECTORY)?;
    let server = server::measure(site, installation, report)?;
    views::measure(site, installation, &server, report)
}

impl Installation {
    /// Starts the mock that stands in for all providers.
    fn start_provider(&self, site: &Site) -> Result<Process> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["mock", "--listen", &self.provider.to_string()]);
        let mut mock = Process::start("provider", &mut command, &site.directory)?;
        let request = b"POST /v1/chat/completions HTTP/1.1\r\nhost: mock\r\ncontent-length: 16\r\n\r\n{\"model\":\"json\"}";
        mock.wait_for_response(self.provider, request, site::TIMEOUT)?;
        Ok(mock)
    }
}
