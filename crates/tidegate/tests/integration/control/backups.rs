//! Tests which backups `--keep` deletes and `fetch-backup` takes, where several clusters have made some.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::Node;

fn cluster(directory: &Path, name: &str) -> Node {
    let node = Node::start(directory, name, "");
    node.good(&["control", "init", "--cluster-id", "same"]);
    node
}

fn names(folder: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_cluster_that_started_empty_neither_displaces_nor_hides_the_backups_of_the_lost_one() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path().join("backups");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("notes.txt"), "no backup").unwrap();
    fs::write(folder.join("junk.backup"), "no backup either").unwrap();
    let path = |name: &str| folder.join(format!("{name}.backup")).display().to_string();
    let mut time = SystemTime::UNIX_EPOCH;
    let mut set_age = |name: &str| {
        time += Duration::from_secs(1_000);
        fs::File::options().write(true).open(path(name)).unwrap().set_modified(time).unwrap();
    };
    set_age("junk");
    let mut back_up = |node: &Node, names: &[&str]| {
        for name in names {
            node.good(&["control", "backup", "--output", &path(name), "--keep", "2"]);
            set_age(name);
        }
    };
    let fetched = directory.path().join("fetched");
    let fetch = |node: &Node, source: &str| {
        let output = node.run(&["control", "fetch-backup", source, "--output", fetched.to_str().unwrap()]);
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    let all = folder.to_str().unwrap();

    let lost = cluster(directory.path(), "lost");
    // Sorted by name, the files have another order than by age.
    back_up(&lost, &["lost-b", "lost-a", "lost-c"]);
    assert_eq!(names(&folder), ["junk.backup", "lost-a.backup", "lost-c.backup", "notes.txt"]);
    let (is_fetched, note) = fetch(&lost, all);
    assert!(is_fetched && note.contains("lost-c.backup"), "{note}");
    let without_ending = lost.run(&["control", "backup", "--output", folder.join("new").to_str().unwrap(), "--keep", "1"]);
    assert!(String::from_utf8_lossy(&without_ending.stderr).contains("give it an ending"));

    let empty = cluster(directory.path(), "empty");
    back_up(&empty, &["empty-1", "empty-2", "empty-3"]);
    assert_eq!(names(&folder), ["empty-2.backup", "empty-3.backup", "junk.backup", "lost-a.backup", "lost-c.backup", "notes.txt"]);
    let (is_fetched, error) = fetch(&empty, all);
    assert!(!is_fetched && error.contains(&format!("{} is the newest of another cluster", path("lost-c"))), "{error}");
    assert!(fetch(&empty, &path("lost-c")).0);

    let restored = Node::start(directory.path(), "restored", "");
    restored.good(&["control", "restore", fetched.to_str().unwrap(), "--cluster-id", "next"]);
    back_up(&restored, &["next"]);
    assert_eq!(names(&folder), ["empty-2.backup", "empty-3.backup", "junk.backup", "lost-c.backup", "next.backup", "notes.txt"]);
    let (is_fetched, note) = fetch(&restored, all);
    assert!(is_fetched && note.contains("next.backup"), "{note}");
}
