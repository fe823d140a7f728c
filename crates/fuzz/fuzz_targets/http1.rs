//! HTTP/1.1 as clients and providers write it: however the bytes are cut by the network, the same heads and bodies are read, and where one message
//! ends another can begin.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_http::{Bounds, Framing, Rest, may_end, read_request, read_response};

const BOUNDS: Bounds = Bounds { bytes: 8 * 1024, fields: 100 };

fuzz_target!(|input: &[u8]| {
    // The first byte says where the network cuts the rest.
    let Some((cut, bytes)) = input.split_first() else { return };
    let cut = bytes.len() * usize::from(*cut) / 256;
    request(bytes, cut);
    if let Ok(Some(response)) = read_response(bytes) {
        assert!(
            matches!(read_response(&bytes[..response.length]), Ok(Some(again)) if again.framing == response.framing),
            "a head ends where it says"
        );
        assert!(matches!(read_response(&bytes[..response.length - 1]), Ok(None)), "and not before");
        same_in_parts(response.framing, &bytes[response.length..], cut);
    }
    same_in_parts(Framing::chunked(), bytes, cut);
});

fn request(bytes: &[u8], cut: usize) {
    let Ok(Some(read)) = read_request(bytes, BOUNDS) else { return };
    assert!(read.used <= bytes.len());
    assert!(read.head.path().len() + read.head.query().len() <= BOUNDS.bytes);
    let whole = read.body.rest.is_none();
    if whole {
        let again = read_request(&bytes[..read.used], BOUNDS).expect("good without what follows").expect("and whole");
        assert_eq!((again.used, again.head.path(), again.body.payload), (read.used, read.head.path(), read.body.payload));
    }
    // A head that is not there yet is waited for, and the chunk with its end is seen as such.
    if let Ok(None) = read_request(&bytes[..cut], BOUNDS) {
        assert!(may_end(&bytes[cut.saturating_sub(3)..]), "the rest has the end");
    }
    if let Some(Rest::Chunks(framing)) = read.body.rest {
        assert!(!framing.is_done() || !framing.is_exact());
    }
}

/// A body's payload does not depend on how it was cut.
fn same_in_parts(framing: Framing, body: &[u8], cut: usize) {
    let decode = |parts: &[&[u8]]| {
        let mut framing = framing.clone();
        let mut payload = Vec::new();
        for part in parts {
            let mut part = part.to_vec();
            let length = framing.decode(&mut part)?;
            payload.extend_from_slice(&part[..length]);
        }
        Ok::<_, &str>((payload, framing.is_done()))
    };
    let (first, second) = body.split_at(cut.min(body.len()));
    assert_eq!(decode(&[body]), decode(&[first, second]));
}
