use prometheus::Registry;
use tidegate_quota::{GateOptions, SystemClock};

use super::*;
use crate::config::QuotaConfig;
use crate::spend::quota;

fn writer(config: &LedgerConfig) -> Writer {
    let registry = Registry::new();
    let (store, _) = quota::open(&QuotaConfig::default(), None).unwrap();
    let (gate, _) = Gate::new(store, Arc::new(SystemClock), GateOptions::default(), &registry).unwrap();
    let results = Results {
        totals: Arc::new(OwnTotals::in_memory(config.retention()).unwrap()),
        progress: Arc::default(),
        unsent: None,
        has_redis: false,
    };
    Writer::new(config, Clock::start(), Arc::new(Batches::new(1, true)), results, LedgerMetrics::register(&registry).unwrap(), gate)
}

#[test]
fn a_quiet_writer_wakes_for_the_next_checkpoint() {
    let mut writer = writer(&LedgerConfig::default());
    writer.checked -= Duration::from_millis(100);
    assert_eq!(writer.park_duration(), IDLE, "nothing waits");
    writer.buffer.push(0);
    assert!(writer.park_duration() <= Duration::from_millis(150), "{:?}", writer.park_duration());
    writer.checked -= IDLE;
    assert_eq!(writer.park_duration(), NAP, "what is late and cannot be done must not keep a core busy");
}

#[test]
fn a_quiet_writer_wakes_for_the_next_sync() {
    let folder = tempfile::tempdir().unwrap();
    let fsync_every = IDLE / 2;
    let mut writer = writer(&LedgerConfig { fsync_every, ..LedgerConfig::default() });
    let directory = Arc::new(Directory::lock(folder.path()).unwrap());
    let found = Recovered::default();
    writer.open_files(directory, found.end, &found, &mut Vec::new()).unwrap();
    assert_eq!(writer.park_duration(), IDLE, "nothing waits");
    writer.entry(Entry::Begun(BegunEntry::default()));
    writer.disk.as_mut().unwrap().write(&mut writer.buffer).unwrap();
    assert!(writer.buffer.is_empty() && writer.park_duration() <= fsync_every, "{:?}", writer.park_duration());
}
