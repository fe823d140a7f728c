//! Tests a node among other versions.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_meets_a_newer_command_stops_and_goes_on_from_there_when_it_is_upgraded() {
    let mut hosts = cluster(&["a", "b", "c"], as_they_are).await;
    propose(&hosts, "known to all").await;
    let old = (wait_for_leader(&hosts).await + 1) % hosts.len();
    hosts[old].kill().await;
    hosts[old].old = true;
    hosts[old].start().await;
    let newer = propose(&hosts, "newer than one of us").await;
    let why = tokio::time::timeout(LONG, hosts[old].up().failed()).await.expect("it stops");
    assert!(why.contains(&format!("entry {} was written by a newer version", newer.index)), "{why}");
    assert_eq!(hosts[old].up().status().role, Role::Stopped);
    assert!(!hosts[old].seen.has(b"newer than one of us") && hosts[old].seen.has(b"known to all"));
    let last = propose(&hosts, "the others go on").await;
    hosts[old].kill().await;
    hosts[old].old = false;
    hosts[old].start().await;
    let applied = hosts[old].up().applied();
    until("it has caught up", || *applied.borrow() >= last.index).await;
    assert!(hosts[old].seen.has(b"newer than one of us") && hosts[old].seen.has(b"the others go on"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_of_a_kind_that_is_yet_to_come_is_rejected_with_a_reason() {
    let hosts = cluster(&["a"], as_they_are).await;
    let committed = propose(&hosts, "one").await;
    until("the status has that entry", || hosts[0].up().status().last_log >= committed.index).await;
    let before = hosts[0].up().status();
    let channel = tidegate_runtime::mesh::channel(
        Arc::new(PlainDialer::default()),
        hosts[0].address.to_string(),
        crate::network::expect(""),
        tidegate_runtime::mesh::ChannelOptions::default(),
    );
    let append = v1::RaftAppendRequest {
        hello: Some(v1::RaftHello { receiver: 1, ..crate::network::hello::identity("north", 9) }),
        vote: Some(v1::RaftVote { term: 99, node: 9, committed: true }),
        entries: vec![v1::RaftEntry { log_id: Some(v1::RaftLogId { term: 99, leader: 9, index: 0 }), payload: None }],
        ..Default::default()
    };
    let mut responses = crate::network::client(channel).stream_append(futures_util::stream::iter([append])).await.unwrap().into_inner();
    let rejected = responses.message().await.unwrap_err();
    assert_eq!(rejected.code(), tonic::Code::InvalidArgument);
    assert!(rejected.message().contains("of a kind this version does not know"), "{rejected}");
    let after = hosts[0].up().status();
    assert_eq!((after.term, after.last_log, after.role), (before.term, before.last_log, Role::Leader));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_a_newer_format_keeps_the_node_from_starting_and_stays_as_it_is() {
    let mut hosts = cluster(&["a"], as_they_are).await;
    propose(&hosts, "one").await;
    hosts[0].up().snapshot_now().await.unwrap();
    hosts[0].kill().await;
    let snapshots = hosts[0].directory.path().join("snapshots");
    let path = std::fs::read_dir(&snapshots).unwrap().next().unwrap().unwrap().path();
    let good = std::fs::read(&path).unwrap();
    let mut newer = good.clone();
    newer[8] += 1;
    std::fs::write(&path, &newer).unwrap();
    let listener = tokio::net::TcpListener::bind(hosts[0].address).await.unwrap();
    let error = hosts[0].start_on(listener).unwrap_err();
    let StartError::Storage { what: "the snapshots", source, .. } = &error else { panic!("{error:?}") };
    assert!(source.to_string().contains("has format 2; this version reads format 1"), "{source}");
    assert_eq!(std::fs::read(&path).unwrap(), newer, "nothing was lost");
    // The version that wrote it starts on it.
    std::fs::write(&path, &good).unwrap();
    hosts[0].start().await;
    assert!(hosts[0].seen.has(b"one"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_side_of_a_join_can_object() {
    let objecting = || -> PeerCheck { Box::new(|address| Box::pin(async move { Some(format!("{address} is too old")) })) };
    let hosts = cluster(&["a"], as_they_are).await;
    let peers = [hosts[0].address.to_string()];

    let wary = Host::empty("b", as_they_are).await;
    wary.up().check_joins_with(objecting());
    let error = wary.up().join_through(&peers).await.unwrap_err().to_string();
    assert!(error.contains(&format!("{} is too old", hosts[0].address)), "{error}");

    let old = Host::empty("c", as_they_are).await;
    hosts[0].up().check_joins_with(objecting());
    let error = old.up().join_through(&peers).await.unwrap_err().to_string();
    assert!(error.contains(&format!("{} is too old", old.address)), "{error}");
    assert_eq!(hosts[0].up().status().members.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_member_is_told_why_until_it_is_accepted_again() {
    let hosts = cluster(&["a"], as_they_are).await;
    let channel = tidegate_runtime::mesh::channel(
        Arc::new(PlainDialer::default()),
        hosts[0].address.to_string(),
        crate::network::expect(""),
        tidegate_runtime::mesh::ChannelOptions::default(),
    );
    let mut client = crate::network::client(channel);
    let ping =
        |sender| v1::RaftPingRequest { hello: Some(v1::RaftHello { receiver: 1, ..crate::network::hello::identity("north", sender) }) };

    hosts[0].up().reject_members([(9, "too old".to_owned())].into());
    assert_eq!(client.ping(ping(9)).await.unwrap_err().message(), "too old");
    assert!(client.ping(ping(8)).await.is_ok());
    hosts[0].up().reject_members(Default::default());
    assert!(client.ping(ping(9)).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_data_is_read_without_a_change() {
    let mut hosts = vec![Host::empty("a", as_they_are).await];
    let directory = Arc::clone(&hosts[0].directory);
    assert_eq!(stored_commands(directory.path()).unwrap(), None, "it belongs to no cluster");
    hosts[0].up().init("north").await.unwrap();
    propose(&hosts, "one").await;
    assert_eq!(stored_sections(directory.path()).unwrap(), None);
    hosts[0].up().snapshot_now().await.unwrap();
    hosts[0].kill().await;

    let log = std::fs::read(directory.path().join("log.redb")).unwrap();
    assert_eq!(stored_commands(directory.path()).unwrap(), Some(vec![Bytes::from("one")]));
    assert!(stored_sections(directory.path()).unwrap().is_some());
    assert!(std::fs::read(directory.path().join("log.redb")).unwrap() == log, "the log was changed");
}
