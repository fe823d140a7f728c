//! The processes of the mesh: this binary, started once for each role, and Redis. This process stops them before it exits.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};

pub(super) struct Processes {
    folder: PathBuf,
    all: Vec<Process>,
}

struct Process {
    name: String,
    command: Command,
    /// `None` once it has ended.
    child: Option<Child>,
    kill_at: Option<Instant>,
}

/// A process that has ended by itself.
pub(super) struct ExitedProcess {
    pub(super) name: String,
    pub(super) status: ExitStatus,
}

pub(super) fn this_program() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("find this program's own file")
}

/// Runs a command of this binary, which has to succeed, and returns its standard output.
pub(super) fn run(arguments: &[&str], variables: &[(&str, &str)]) -> anyhow::Result<String> {
    let mut command = Command::new(this_program()?);
    // A token of another control plane would be rejected here.
    command.args(arguments).envs(variables.iter().copied()).env_remove("TIDEGATE_TOKEN").stdin(Stdio::null());
    let output = command.output().with_context(|| format!("run `tidegate {}`", arguments.join(" ")))?;
    if !output.status.success() {
        bail!("`tidegate {}`: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    }
    String::from_utf8(output.stdout).context("the command's output is not text")
}

impl Processes {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { folder, all: Vec::new() }
    }

    /// What it says goes to `FOLDER/NAME.log`.
    pub(super) fn start(&mut self, name: &str, mut command: Command) -> anyhow::Result<()> {
        let log = log_of(&self.folder, name);
        let file = File::create(&log).with_context(|| format!("write {}", log.display()))?;
        // Ctrl-C in the terminal is meant for this process, which then ends the others.
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).process_group(0);
        self.all.push(Process { name: name.to_owned(), command, child: None, kill_at: None });
        self.start_again(name)
    }

    pub(super) fn start_again(&mut self, name: &str) -> anyhow::Result<()> {
        for process in self.all.iter_mut().filter(|process| process.name == name) {
            process.kill_at = None;
            if process.child.is_none() {
                process.child = Some(process.command.spawn().with_context(|| format!("start {name}"))?);
            }
        }
        Ok(())
    }

    /// Ends it without warning, as a crash does, at the first [`Self::ended`] after `delay`.
    pub(super) fn kill_after(&mut self, name: &str, delay: Duration) {
        self.all.iter_mut().filter(|process| process.name == name).for_each(|process| process.kill_at = Some(Instant::now() + delay));
    }

    /// The processes that have ended by themselves since the last call.
    pub(super) fn ended(&mut self) -> Vec<ExitedProcess> {
        let mut ended = Vec::new();
        for process in &mut self.all {
            if process.kill_at.is_some_and(|at| at <= Instant::now()) {
                process.kill();
            } else if let Some(Ok(Some(status))) = process.child.as_mut().map(Child::try_wait) {
                process.child = None;
                ended.push(ExitedProcess { name: process.name.clone(), status });
            }
        }
        ended
    }

    /// Asks all processes to stop, and kills those that take too long.
    pub(super) fn stop(&mut self) {
        for child in self.all.iter().filter_map(|process| process.child.as_ref()) {
            // It may have ended this moment.
            let _ = kill_process(Pid::from_child(child), Signal::TERM);
        }
        let asked = Instant::now();
        while self.all.iter().any(|process| process.child.is_some()) && asked.elapsed() < STOP_TIMEOUT {
            self.ended();
            std::thread::sleep(LOOK);
        }
        self.all.clear();
    }
}

impl Process {
    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended this moment.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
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
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
const LOOK: Duration = Duration::from_millis(20);
/// Bytes read from the end of a log: more than the longest line.
const LAST_WORDS: u64 = 4096;
