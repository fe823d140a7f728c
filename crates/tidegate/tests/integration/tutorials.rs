//! Runs the shell commands of `docs/operate/control-plane.md` and `docs/operate/backup.md` in order, as a reader would paste them into a terminal.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

const PAGE: &str = include_str!("../../../../docs/operate/control-plane.md");
const BACKUP_PAGE: &str = include_str!("../../../../docs/operate/backup.md");

#[test]
fn the_commands_of_the_control_plane_page_run_as_pasted() {
    let (_, by_hand) = PAGE.split_once("\n## Three nodes on one machine\n").expect("where the tutorials begin");
    let (backup, _) = BACKUP_PAGE.split_once("\n## On Kubernetes\n").expect("where the tutorials end");
    let blocks = [by_hand, backup].into_iter().flat_map(|page| page.split("\n```sh\n").skip(1));
    let commands: Vec<&str> = blocks.map(|rest| rest.split("\n```").next().unwrap()).collect();
    assert!(commands.len() >= 8, "{commands:#?}");

    // The page has 7211 to 7244; a hundred free ports take their place. Below those that the system gives to outgoing connections.
    let free = |first: &u16| (11..45).all(|port| TcpListener::bind(("127.0.0.1", first * 100 + port)).is_ok());
    let hundred = (0..100).map(|_| fastrand::u16(100..300)).find(free).expect("a hundred free ports in a row");
    let commands = commands.join("\n").replace(":72", &format!(":{hundred}"));
    let script = format!("set -Eeuo pipefail\ntrap 'kill $(jobs -p)' EXIT\n{commands}\n");

    let folder = tempfile::tempdir().unwrap();
    let program = Path::new(env!("CARGO_BIN_EXE_tidegate")).parent().unwrap().display();
    let path = format!("{program}:{}", std::env::var("PATH").unwrap());
    // `timeout` ends what the shell has started too.
    let mut shell = Command::new("timeout");
    shell.args(["100", "bash", "-c", &script]).current_dir(folder.path()).env("PATH", path).env("XDG_DATA_HOME", folder.path());
    let output = shell.output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    let complained = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}\n{said}\n{complained}\n{script}", output.status);
    // The last command lists the keys of the restored cluster, among them the one that was created over HTTP.
    assert!(said.lines().rev().take(2).any(|line| line.split_whitespace().any(|word| word == "ci")), "{said}\n{complained}");
}
