//! Tests HTTP/1.1 as clients other than SDKs use it: proxies, old programs, and curl with a large file.

use tidegate_testkit::{KEY, chat, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::hygiene::{connect, head, mesh_with, read_to_end, request, status, talk};

#[tokio::test]
async fn requests_that_are_sent_ahead_are_served_in_their_order() {
    let mesh = mesh_with(|_| {}).await;
    let get = |path: &str| format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
    let all = talk(&mesh, get("/") + &get("/v1/nothing") + &request("", &chat("m", "hello").to_string())).await;
    let statuses: Vec<&str> = all.split("HTTP/1.1 ").skip(1).map(|response| &response[..3]).collect();
    assert_eq!(statuses, ["200", "404", "200"], "{all}");
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn a_body_that_waits_for_a_word_is_asked_for_unless_it_is_rejected() {
    let mesh = mesh_with(|_| {}).await;
    let text = chat("m", "hello").to_string();
    let mut socket = connect(&mesh).await;
    let waits = head(&format!("connection: close\r\nexpect: 100-continue\r\ncontent-length: {}\r\n", text.len()));
    socket.write_all(waits.as_bytes()).await.expect("the edge reads");
    let mut word = [0; 25];
    socket.read_exact(&mut word).await.expect("a word");
    assert_eq!(&word, b"HTTP/1.1 100 Continue\r\n\r\n");
    socket.write_all(text.as_bytes()).await.expect("the edge reads");
    assert_eq!(status(&read_to_end(&mut socket).await), 200);
    assert_eq!(status(&talk(&mesh, head("expect: 100-continue\r\ncontent-length: 99999999999\r\n")).await), 413);
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn a_client_who_sends_all_of_a_rejected_body_reads_why() {
    let mesh = mesh_with(|limits| limits.body_bytes = 10_000).await;
    // More than the sockets hold, so that it is still being sent when the response is there.
    let sent = head("content-length: 30000000\r\n") + &" ".repeat(30_000_000);
    assert_eq!(status(&talk(&mesh, sent).await), 413);
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn old_clients_get_a_stream_without_chunks_and_heads_come_alone() {
    let mesh = mesh_with(|_| {}).await;
    let text = stream("m", "hello").to_string();
    let length = text.len();
    let old = format!("POST /v1/chat/completions HTTP/1.0\r\nauthorization: Bearer {KEY}\r\ncontent-length: {length}\r\n\r\n{text}");
    let response = talk(&mesh, old).await;
    assert_eq!(status(&response), 200);
    assert!(response.ends_with("data: [DONE]\n\n") && !response.contains("transfer-encoding"), "{response}");
    let response = talk(&mesh, "HEAD / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await;
    assert!(
        response.ends_with("\r\n\r\n") && response.contains("content-length: ") && !response.contains("content-length: 0"),
        "{response}"
    );
    mesh.edge.shutdown().await;
}
