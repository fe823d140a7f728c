//! The readers of MCP: a server gets the message that was checked, and events do not depend on where a stream is cut.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_wire::mcp::events::Parser;
use tidegate_wire::mcp::message::Message;
use tidegate_wire::{Api, ApiTexts};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(message) = Message::read(bytes) {
        let sent = message.to_json();
        assert!(!sent.contains(['\r', '\n']));
        let again = Message::read(sent.as_bytes()).expect("what is sent is a message");
        assert_eq!((&again.method, again.request_id(), again.subject()), (&message.method, message.request_id(), message.subject()));
        if let Ok(texts) = Api::Mcp.response_texts(sent.into()) {
            let mut texts = texts.with_other_strings();
            (0..texts.iter().count()).for_each(|index| texts.replace(index, "x").expect("nothing is signed"));
            tidegate_json::scan::check(&texts.finish()).expect("a masked message is JSON");
        }
    }
    let mut whole = Parser::default();
    let mut cut = Parser::default();
    whole.push(bytes);
    bytes.chunks(1 + bytes.len() % 7).for_each(|chunk| cut.push(chunk));
    assert_eq!((whole.pending(), &whole.ready), (cut.pending(), &cut.ready));
});
