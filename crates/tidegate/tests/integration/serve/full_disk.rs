//! `tidegate serve` on a disk that something else fills.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tidegate_testkit::SmallDisk;
use tidegate_testkit::wait::blocking::until;

use super::rig::{MODEL, Machine, Server, curl};

struct Key {
    id: String,
    text: String,
}

fn create_key(machine: &Machine) -> Key {
    let key: Value = serde_json::from_str(&machine.create_key("--json")).unwrap();
    Key { id: key["id"].as_str().unwrap().to_owned(), text: key["key"].as_str().unwrap().to_owned() }
}

fn small_disk(machine: &Machine) -> SmallDisk {
    SmallDisk::mount(machine.data("").to_str().unwrap(), 400).expect("this test needs root, to mount a small disk")
}

fn status(machine: &Machine) -> String {
    let output = machine.tidegate("status").output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Runs `work` while all room that appears is taken at once, by the file `filler`.
fn while_it_is_filled(machine: &Machine, work: impl FnOnce()) {
    struct SetOnDrop<'a>(&'a AtomicBool);
    impl Drop for SetOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let mut filler = std::fs::File::options().append(true).create(true).open(machine.data("filler")).unwrap();
    let mut fill = || std::io::copy(&mut std::io::repeat(7), &mut filler).expect_err("a full disk");
    fill();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                fill();
                std::thread::sleep(std::time::Duration::from_millis(1));
            }
        });
        let _stop = SetOnDrop(&is_done);
        work();
    });
}

fn erase_end_user(machine: &Machine, server: &Server, name: &str) -> Value {
    let token = std::fs::read_to_string(machine.data("secrets/admin-token")).unwrap();
    let url = format!("{}/admin/v1/usage/users?user={name}", server.url("admin"));
    curl(&["-X", "DELETE", &url, "--oauth2-bearer", token.trim(), "-H", "x-reason: asked for"]).expect(200).json()
}

#[test]
fn access_is_taken_away_on_a_full_disk_and_stays_so_after_a_restart() {
    let machine = Machine::new();
    let disk = small_disk(&machine);
    machine.write("tidegate.yaml", "ledger: { end_users: true }");
    let server = machine.serve("--config tidegate.yaml");
    machine.add_provider();
    let [kept, revoked, disabled, rotated, revoked_later] = std::array::from_fn(|_| create_key(&machine));
    let request = json!({ "model": MODEL, "user": "ann", "messages": [{ "role": "user", "content": "Hello" }] });
    server.call(&kept.text, "/chat/completions", &request).expect(200);
    until("usage totals", || machine.requests() == 1);

    while_it_is_filled(&machine, || {
        // Before the server has noticed, a change may succeed or fail.
        machine.tidegate("keys create --name early").output().unwrap();
        until("the status names the disk", || status(&machine).contains("nearly full"));
        until("the ballast is gone too", || !disk.has("control/ballast") && disk.free() == 0);
        assert!(machine.fail("keys create --name late").contains("nearly full"));

        machine.run(&format!("keys revoke {}", revoked.id));
        machine.run(&format!("keys disable {}", disabled.id));
        machine.run(&format!("keys rotate {} --overlap-hours 0", rotated.id));
        assert!(machine.fail(&format!("keys enable {}", disabled.id)).contains("nearly full"));
        let erased = erase_end_user(&machine, &server, "ann");
        assert_eq!(erased["requests"], 1);
        assert_eq!(erased["audited"], true);
        let only_one_works = |server: &Server| {
            server.chat(&kept.text, "Hello").expect(200);
            for key in [&revoked, &disabled, &rotated] {
                let status = server.chat(&key.text, "Hello").status;
                assert!(matches!(status, 401 | 403), "{}: {status}", key.id);
            }
        };
        only_one_works(&server);

        drop(server);
        let server = machine.serve("--config tidegate.yaml");
        only_one_works(&server);
        assert_eq!(erase_end_user(&machine, &server, "ann")["requests"], 0);
        machine.run(&format!("keys revoke {}", revoked_later.id));
        server.chat(&revoked_later.text, "Hello").expect(401);
        // An orderly stop closes the log. Its exit code tells of the usage that had no room.
        assert!(machine.command("kill").arg(server.id().to_string()).status().unwrap().success());
        until("the server has stopped", || {
            machine.command("flock").arg("-n").arg(machine.data("lock")).arg("true").status().unwrap().success()
        });
        let server = machine.serve("--config tidegate.yaml");
        only_one_works(&server);
        server.chat(&revoked_later.text, "Hello").expect(401);
    });

    let server = machine.serve("--config tidegate.yaml");
    disk.remove("filler");
    until("room again", || !status(&machine).contains("nearly full"));
    server.chat(&create_key(&machine).text, "Hello").expect(200);
}

#[test]
fn a_server_whose_log_has_no_reserve_serves_on_and_recovers() {
    let machine = Machine::new();
    let disk = small_disk(&machine);
    let server = machine.serve("");
    machine.add_provider();
    let key = create_key(&machine);
    let other = create_key(&machine);
    // As on a file system that keeps no reserve: the blocks that hold nothing are given up.
    let log = machine.data("control/log.redb");
    let length = log.metadata().unwrap().len();
    let give_up = |arguments: &[&str]| assert!(machine.command("fallocate").args(arguments).arg(&log).status().unwrap().success());
    give_up(&["--punch-hole", "--offset", &length.to_string(), "--length", "300M"]);
    give_up(&["--dig-holes"]);

    while_it_is_filled(&machine, || {
        until("the ballast is gone too", || !disk.has("control/ballast") && disk.free() == 0);
        let rotation = format!("keys rotate {} --timeout 0 --reason {}", other.id, "x".repeat(1_000));
        let failed = (0..2_000).map(|_| machine.tidegate(&rotation).output().unwrap()).find(|output| !output.status.success());
        let error = String::from_utf8(failed.expect("the log has found room for every change").stderr).unwrap();
        assert!(error.contains("the disk") && error.contains("is full"), "{error}");
        until("the status says so", || status(&machine).contains("not even a revocation can be written"));
        assert!(machine.run("keys list").contains(&key.id));
        server.chat(&key.text, "Hello").expect(200);
    });

    disk.remove("filler");
    until("a change", || machine.tidegate("keys create --name again").output().unwrap().status.success());
    machine.run(&format!("keys revoke {}", key.id));
    server.chat(&key.text, "Hello").expect(401);
    server.stop();
}
