//! The processes of the mesh: this binary, started once for each role. They exit with this process.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};

/// The running processes of the mesh.
pub(super) struct Processes {
    binary: PathBuf,
    running: Vec<Process>,
}

struct Process {
    name: String,
    child: Child,
}

/// A process that has ended by itself.
pub(super) struct ExitedProcess {
    pub(super) name: String,
    pub(super) status: ExitStatus,
}

impl Processes {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Self { binary: std::env::current_exe().context("find this program's own file")?, running: Vec::new() })
    }

    /// Starts a role with `FOLDER/NAME.yaml`. What it says goes to `FOLDER/NAME.log`.
    pub(super) fn start(&mut self, role: &str, folder: &Path, name: &str) -> anyhow::Result<()> {
        let log = log_of(folder, name);
        let file = File::create(&log).with_context(|| format!("write {}", log.display()))?;
        let mut command = Command::new(&self.binary);
        command.args([role, "--no-color", "--config"]).arg(folder.join(format!("{name}.yaml")));
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // Ctrl-C in the terminal is meant for this process, which then ends the others.
        let child = command.process_group(0).spawn().with_context(|| format!("start {name}"))?;
        self.running.push(Process { name: name.to_owned(), child });
        Ok(())
    }

    /// Runs a command of this binary, which has to succeed, and returns its standard output.
    pub(super) fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> anyhow::Result<String> {
        let mut command = Command::new(&self.binary);
        // A token of another control plane would be rejected here.
        command.args(arguments).envs(variables.iter().copied()).env_remove("TIDEGATE_TOKEN").stdin(Stdio::null());
        let output = command.output().with_context(|| format!("run `tidegate {}`", arguments.join(" ")))?;
        if !output.status.success() {
            bail!("`tidegate {}`: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr).trim());
        }
        String::from_utf8(output.stdout).context("the command's output is not text")
    }

    /// The processes that have ended since the last call.
    pub(super) fn ended(&mut self) -> Vec<ExitedProcess> {
        let mut ended = Vec::new();
        self.running.retain_mut(|process| match process.child.try_wait() {
            Ok(Some(status)) => {
                ended.push(ExitedProcess { name: process.name.clone(), status });
                false
            }
            Ok(None) | Err(_) => true,
        });
        ended
    }

    /// Asks all processes to stop, and kills those that take too long: a sudden end does no harm to any of them.
    pub(super) fn stop(mut self) {
        for Process { name, child } in &self.running {
            if let Err(error) = kill_process(Pid::from_child(child), Signal::TERM) {
                tracing::debug!(%error, name, "ask a process to stop");
            }
        }
        let asked = Instant::now();
        while !self.running.is_empty() && asked.elapsed() < STOP_TIMEOUT {
            self.ended();
            std::thread::sleep(LOOK);
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for Process { child, .. } in &mut self.running {
            // It may have ended this moment.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The log file of a process.
pub(super) fn log_of(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.log"))
}

/// The last line that a process has said.
pub(super) fn last_words(folder: &Path, name: &str) -> String {
    let read = || -> std::io::Result<String> {
        let mut file = File::open(log_of(folder, name))?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LAST_WORDS)))?;
        let mut tail = Vec::new();
        file.read_to_end(&mut tail)?;
        Ok(String::from_utf8_lossy(&tail).into_owned())
    };
    read().unwrap_or_default().lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().trim().to_owned()
}

/// Longest wait for processes to stop. A drained edge takes less; the last of three control nodes would wait for a successor that does not exist.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(20);
/// Bytes read from the end of a log: more than the longest line.
const LAST_WORDS: u64 = 4096;
