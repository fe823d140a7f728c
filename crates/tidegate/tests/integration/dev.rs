//! Tests `tidegate dev` and `tidegate dev mesh` as a new user runs them: one command, then a failing provider.

use std::process::Command;

use tidegate_testkit::wait::blocking::until;

use crate::dev_mesh::{Dev, complete_with, exchange, fault, free_ports, is_free, port_of};

fn complete(edge: &(u16, String)) -> String {
    complete_with(edge, "")
}

#[test]
fn the_program_alone_serves_and_tells_when_a_provider_goes_down() {
    let elsewhere = tempfile::tempdir().unwrap();
    let program = elsewhere.path().join("tidegate");
    std::fs::copy(env!("CARGO_BIN_EXE_tidegate"), &program).unwrap();
    let any = "127.0.0.1:0";
    let mut dev = Dev::start(
        Command::new(program)
            .args(["dev", "--http", any, "--https", any, "--ops", any])
            .current_dir(elsewhere.path())
            .env_clear()
            .env("HOME", elsewhere.path()),
    );
    let api = port_of(&dev.until("  API "));
    let operations = port_of(&dev.until("  Operations "));
    let key = dev.until("export TIDEGATE_KEY=").split_once('=').unwrap().1.to_owned();
    assert!(complete(&(api, key)).starts_with("HTTP/1.1 200"));

    fault(operations, "gulfstream", "status=503");
    dev.until("0.00 s  gulfstream goes down");
    dev.until("s  a request that fails there fails over");
    assert_eq!(dev.stop(), Some(0));
}

#[test]
fn a_mesh_comes_back_as_it_was_and_a_second_one_finds_other_ports() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports();
    let mut mesh = Dev::mesh(folder.path(), port);
    let far = mesh.far_edge();
    assert!(complete(&far).starts_with("HTTP/1.1 200"));
    assert!(mesh.until("control status").ends_with(&format!(" --data-dir '{}'", folder.path().display())));

    let mut second = Dev::start(Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["dev", "mesh", "--data-dir"]).arg(folder.path()));
    let other = second.far_edge();
    assert!(other.0 != far.0 && other.1 != far.1 && complete(&other).starts_with("HTTP/1.1 200"));
    assert_eq!(second.stop(), Some(0));
    assert_eq!(mesh.stop(), Some(0));
    assert!(is_free(port), "something was left running");

    let mut mesh = Dev::mesh(folder.path(), port);
    assert_eq!(mesh.far_edge(), far, "the same mesh, with the same key");
    assert!(complete(&far).starts_with("HTTP/1.1 200"));
    assert_eq!(mesh.stop(), Some(0));
}

#[test]
fn a_killed_mesh_leaves_no_process_and_starts_again_after_changes() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports();
    let mut mesh = Dev::mesh(folder.path(), port);
    let (_, revoked) = mesh.far_edge();
    let changed = folder.path().join("changed.yaml");
    std::fs::write(&changed, "workspaces: { support: { organisation: acme, limits: [{ spend_per_month: 5 }] } }").unwrap();
    let apply = ["apply", "-f", changed.to_str().unwrap(), "--manager", "other", "--yes", "--immediate", "--force-conflicts"];
    for arguments in [&apply[..], &["keys", "revoke", "dev"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(arguments).arg("--data-dir").arg(folder.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    mesh.kill();
    until("all ports to be free", || is_free(port));

    let mut mesh = Dev::mesh(folder.path(), port);
    let far = mesh.far_edge();
    assert!(far.1 != revoked && complete(&far).starts_with("HTTP/1.1 200"));
    let blames_a_change = || std::fs::read_to_string(folder.path().join("edge-us-1.log")).unwrap().contains("exited soon after loading");
    assert!(!blames_a_change());

    let post = |query: &str| exchange(port, &format!("POST /demo?{query} HTTP/1.1\r\nhost: demo\r\nconnection: close\r\n\r\n"));
    let listens = || std::net::TcpStream::connect(("127.0.0.1", far.0)).is_ok();
    post("kind=stop&target=edge-us-1");
    until("the edge to stop", || !listens());
    post("kind=stop&target=edge-us-1&end=true");
    until("the edge to serve again", || listens() && complete(&far).starts_with("HTTP/1.1 200"));
    assert!(!blames_a_change());
}
