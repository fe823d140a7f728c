use std::os::unix::fs::PermissionsExt;

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

fn of(name: u8, kind: Kind) -> Owner {
    Owner { name: [name; 32], kind }
}

fn start(directory: &Path) -> io::Result<Disk> {
    Disk::open(directory, 1 << 20, Cipher::new(&[7; 32]))
}

#[test]
fn an_owner_that_fills_the_store_evicts_only_its_own_values_and_its_cache_first() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory.path().join(FILE)).unwrap();
    let put = |name: u8, owner, bytes| tables::change(&database, 24_000, 0, |tables| tables.put(&[name; 32], owner, &vec![0; bytes], HOUR));
    put(0, Owner::MCP_TOOLS, 8_000).unwrap();
    put(1, of(1, Kind::Response), 3_000).unwrap();
    put(2, of(2, Kind::Response), 900).unwrap();
    put(3, of(2, Kind::Cache), 900).unwrap();
    let evicted: Vec<Kind> = (4..20).flat_map(|name| put(name, of(2, Kind::Response), 900).unwrap()).collect();
    assert_eq!(evicted[..2], [Kind::Cache, Kind::Response]);
    assert_eq!(put(100, of(2, Kind::Response), 24_000).unwrap(), []);
    let has = |name: u8| tables::read(&database.begin_read().unwrap(), &[name; 32], 0).unwrap().is_some();
    assert_eq!([0, 1, 2, 19, 100].map(has), [true, true, false, true, false]);
}

#[test]
fn a_value_expires_unless_it_is_renewed_and_gives_its_room_to_others() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory.path().join(FILE)).unwrap();
    let ttl = Duration::from_millis(10);
    let capacity = 4_000;
    let put =
        |name: u8, now| tables::change(&database, capacity, now, |tables| tables.put(&[name; 32], of(1, Kind::Cache), &[0; 900], ttl));
    let renew = |name: u8, now| tables::change(&database, capacity, now, |tables| tables.renew(&[name; 32], ttl)).unwrap();
    let has = |name: u8, now| tables::read(&database.begin_read().unwrap(), &[name; 32], now).unwrap().is_some();
    put(1, 0).unwrap();
    put(2, 0).unwrap();
    assert_eq!([renew(1, 5), renew(2, 12)], [true, false]);
    assert_eq!([has(1, 12), has(2, 12)], [true, false]);
    assert_eq!(put(3, 12).unwrap(), [], "the expired value makes room");
    assert_eq!(tables::change(&database, capacity, 30, |tables| tables.remove_expired(9)).unwrap(), 2);
    assert!(!has(1, 0) && !has(3, 0));
}

#[test]
fn the_file_stays_near_its_capacity() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(FILE);
    let capacity = 4 << 20;
    let database = open(&path).unwrap();
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..200 {
        let put = |tables: &mut Tables<'_>| {
            (0..8).try_for_each(|_| {
                let name = std::array::from_fn(|_| rng.u8(..));
                let most = 1 << rng.u32(8..18);
                tables.put(&name, of(rng.u8(1..5), Kind::Response), &vec![0; rng.usize(..most)], HOUR).map(drop)
            })
        };
        tables::change(&database, capacity, 0, put).unwrap();
    }
    let size = std::fs::metadata(&path).unwrap().len();
    assert!(size < capacity * 5 / 2, "{size} bytes");
}

#[tokio::test]
async fn a_reported_write_is_in_the_file_and_encrypted() {
    let directory = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    let disk = start(directory.path()).unwrap();
    let owner = of(1, Kind::Response);
    let write = async |disk: &Disk, name: u8, write| disk.run(&[name; 32], Operation::Write(write)).await.unwrap();
    for name in [1, 2] {
        assert!(write(&disk, name, Write::Put { owner, value: "I like teal.".into(), ttl: HOUR }).await.is_done);
    }
    write(&disk, 3, Write::Add { owner, amount: 5, ttl: HOUR }).await;
    assert!(write(&disk, 2, Write::Delete).await.is_done);
    assert!(start(directory.path()).err().unwrap().to_string().contains("its own `storage.directory`"));

    // A copy of the open file is what a killed process leaves.
    std::fs::copy(directory.path().join(FILE), copy.path().join(FILE)).unwrap();
    assert!(memchr::memmem::find(&std::fs::read(copy.path().join(FILE)).unwrap(), b"teal").is_none());
    assert_eq!(std::fs::metadata(directory.path().join(FILE)).unwrap().permissions().mode() & 0o777, 0o600);
    let again = start(copy.path()).unwrap();
    assert_eq!(again.run(&[1; 32], Operation::Get).await.unwrap().value.unwrap(), "I like teal.");
    assert_eq!(again.run(&[2; 32], Operation::Get).await.unwrap().value, None);
    assert_eq!(write(&again, 3, Write::Add { owner, amount: -1, ttl: HOUR }).await.sum, 4);

    disk.close();
    assert!(disk.run(&[1; 32], Operation::Get).await.is_err());
    start(directory.path()).unwrap().close();
}

#[test]
fn a_file_that_is_no_store_is_named_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(FILE);
    let content = "notes ".repeat(1_000);
    std::fs::write(&path, &content).unwrap();
    assert!(start(directory.path()).err().unwrap().to_string().contains(FILE));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), content);
}
