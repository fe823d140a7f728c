use std::io::Write;

use tidegate_proto::v1::JournalEntry;

use super::super::frame;
use super::*;

fn begun(id: &str) -> Entry {
    Entry::Begun(Begun { id: id.to_owned(), created_ms: 1_700_000_000_000, key: "k".to_owned(), streamed: true, ..Begun::default() })
}

fn delivered(id: &str, micros: i64) -> Entry {
    let amount = Some(Money::from_picodollars(i128::from(micros) * 1_000_000).into());
    Entry::Delivered(Delivered { id: id.to_owned(), model: "m".to_owned(), charged: amount, ..Delivered::default() })
}

fn ended(id: &str) -> Entry {
    let Entry::Begun(begun) = begun(id) else { unreachable!("a beginning") };
    let record = record_of(&begun, None);
    Entry::Ended(GenerationRecord { reservation: b"{}".to_vec().into(), ..(&record).into() })
}

fn bytes(entries: Vec<Entry>) -> Vec<u8> {
    let mut out = Vec::new();
    for entry in entries {
        frame::append(&mut out, &JournalEntry { entry: Some(entry) });
    }
    out
}

fn write(directory: &Path, number: u64, bytes: &[u8]) {
    segment::create(directory, number).unwrap().write_all(bytes).unwrap();
}

/// What is found after a checkpoint, and how many records are counted.
fn after(directory: &Path, checkpoint: Checkpoint) -> (Recovered, u64) {
    let mut counted = 0;
    (recover(directory, checkpoint, &mut |_| counted += 1).unwrap(), counted)
}

fn ids(open: &[(Begun, Option<Delivered>)]) -> Vec<&str> {
    open.iter().map(|(begun, _)| begun.id.as_str()).collect()
}

#[test]
fn open_requests_are_found_with_what_they_had_delivered_last() {
    let directory = tempfile::tempdir().unwrap();
    let entries = vec![begun("a"), begun("b"), delivered("a", 1), begun("c"), ended("b"), delivered("a", 5)];
    write(directory.path(), 1, &bytes(entries));
    let (found, counted) = after(directory.path(), Checkpoint::default());
    assert_eq!(ids(&found.open), ["a", "c"]);
    assert_eq!(found.unsettled.len(), 1);
    let a = record_of(&found.open[0].0, found.open[0].1.as_ref());
    assert_eq!((a.ending, a.charged.picodollars(), a.recovered), (Ending::Cut, 5_000_000, true));
    let c = record_of(&found.open[1].0, None);
    assert_eq!((c.ending, c.charged), (Ending::Failed, Money::ZERO), "nothing was delivered");
    assert_eq!(counted, 1);
}

#[test]
fn what_attempts_hold_is_known_for_as_long_as_their_request_is_open() {
    let holding = |id: &str, provider: &str| {
        Entry::Holding(Holding { id: id.to_owned(), provider_name: provider.to_owned(), reservation: b"{}".to_vec().into() })
    };
    let directory = tempfile::tempdir().unwrap();
    let entries = vec![begun("a"), holding("a", "x"), begun("b"), holding("b", "x"), holding("a", "y"), ended("b"), holding("gone", "x")];
    write(directory.path(), 1, &bytes(entries));
    let (found, _) = after(directory.path(), Checkpoint::default());
    let of = |id: &str| found.holding.get(id).into_iter().flatten().map(|held| held.provider_name.as_str()).collect::<Vec<_>>();
    assert_eq!((of("a"), found.holding.len()), (vec!["x", "y"], 1));
    // A checkpoint keeps them too.
    let checkpoint =
        Checkpoint { open: vec![found.open[0].0.clone()], holding: found.holding["a"].clone(), ..checkpoint::at(found.end, 0) };
    let (again, _) = after(directory.path(), checkpoint);
    assert_eq!(again.holding["a"], found.holding["a"]);
}

#[test]
fn a_tail_torn_anywhere_is_cut_off_and_what_is_before_it_counts() {
    let whole = bytes(vec![ended("a"), ended("b"), ended("c")]);
    let one = bytes(vec![ended("a")]).len();
    for cut in 0..=whole.len() {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), 7, &whole[..cut]);
        let (found, counted) = after(directory.path(), Checkpoint::default());
        let expected = (cut / one) as u64;
        assert_eq!(counted, expected, "cut at {cut}");
        assert_eq!(found.torn_bytes, (cut % one) as u64, "cut at {cut}");
        let (again, counted) = after(directory.path(), Checkpoint::default());
        assert_eq!((again.torn_bytes, counted), (0, expected), "cut at {cut}");
    }
}

#[test]
fn a_segment_whose_head_found_no_room_is_no_damage() {
    let whole = bytes(vec![ended("a"), ended("b")]);
    for length in 0..segment::HEAD {
        let directory = tempfile::tempdir().unwrap();
        // A crash tore the first one, and the next start did not get further than this.
        write(directory.path(), 1, &whole[..whole.len() - 3]);
        write(directory.path(), 2, &[]);
        std::fs::File::options().write(true).open(segment::path(directory.path(), 2)).unwrap().set_len(length).unwrap();
        let (found, counted) = after(directory.path(), Checkpoint::default());
        assert_eq!((found.damaged.as_slice(), counted), (&[][..], 1), "{length} bytes");
        assert_eq!((segment::numbers(directory.path()).unwrap(), found.end.segment), (vec![1], 1));
        assert!(segment::reopen(directory.path(), found.end).is_ok(), "it can go on where it ends");
    }
}

#[test]
fn a_checkpoint_and_the_journal_after_it_are_the_whole() {
    let directory = tempfile::tempdir().unwrap();
    let first = bytes(vec![begun("a"), begun("x"), ended("a")]);
    write(directory.path(), 1, &first);
    let (partly, _) = after(directory.path(), Checkpoint::default());
    let open = partly.open.into_iter().map(|(begun, _)| begun).collect();
    let checkpoint = Checkpoint { open, unsettled: partly.unsettled, ..checkpoint::at(partly.end, 0) };

    // Proof that the checkpoint is used: what is before its position may be gone.
    std::fs::remove_file(segment::path(directory.path(), 1)).unwrap();
    write(directory.path(), 1, &[vec![0; first.len()], bytes(vec![begun("b"), ended("b"), ended("x")])].concat());
    write(directory.path(), 2, &bytes(vec![ended("d"), begun("e")]));
    let (found, counted) = after(directory.path(), checkpoint);
    assert_eq!((counted, ids(&found.open), found.unsettled.len()), (3, vec!["e"], 4));
}

#[test]
fn a_damaged_segment_is_named_and_the_rest_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let mut damaged = bytes(vec![ended("a"), ended("b")]);
    let middle = damaged.len() - 3;
    damaged[middle] ^= 1;
    write(directory.path(), 1, &damaged);
    write(directory.path(), 2, &bytes(vec![ended("c")]));
    let (found, counted) = after(directory.path(), Checkpoint::default());
    assert_eq!((found.damaged, found.torn_bytes), (vec![1], 0));
    assert_eq!(counted, 2);
}

#[test]
fn a_directory_is_held_by_one_process() {
    let directory = tempfile::tempdir().unwrap();
    let held = segment::Directory::lock(directory.path()).unwrap();
    let rejected = segment::Directory::lock(directory.path()).unwrap_err();
    assert!(rejected.to_string().contains("another edge uses it"), "{rejected}");
    drop(held);
    segment::Directory::lock(directory.path()).unwrap();
}
