//! Compresses large commands. An entry of the log holds 2 MiB, and a first configuration with thousands of endpoints has more: its body is
//! then compressed, to about a tenth, so that it stays one command and one revision.
//!
//! A command that fits is never packed.

use bytes::Bytes;
use prost::Message;
use tidegate_consensus::LARGEST_PAYLOAD;
use tidegate_proto::v1::{Command, command};

/// The command does not fit into one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooLarge {
    /// Bytes of the command after packing.
    pub(crate) bytes: usize,
}

/// The command as it can be proposed.
pub(crate) fn pack(command: Command) -> Result<Command, TooLarge> {
    if command.encoded_len() + STAMP <= LARGEST_PAYLOAD {
        return Ok(command);
    }
    let body = Command { body: command.body, ..Command::default() }.encode_to_vec();
    let packed = if body.len() <= LARGEST_BODY { zstd::bulk::compress(&body, LEVEL).ok() } else { None };
    let Some(packed) = packed else { return Err(TooLarge { bytes: body.len() }) };
    let command = Command { body: Some(command::Body::Packed(packed.into())), ..command };
    let bytes = command.encoded_len() + STAMP;
    if bytes <= LARGEST_PAYLOAD { Ok(command) } else { Err(TooLarge { bytes }) }
}

/// The original command.
pub(crate) fn unpack(command: Command) -> Result<Command, String> {
    match &command.body {
        Some(command::Body::Packed(packed)) => {
            let body = Command::decode(plain(packed)?).map_err(|error| error.to_string())?.body;
            Ok(Command { body, ..command })
        }
        _ => Ok(command),
    }
}

/// The bytes of the command that holds the body.
pub(crate) fn plain(packed: &Bytes) -> Result<Bytes, String> {
    zstd::bulk::decompress(packed, LARGEST_BODY).map(Bytes::from).map_err(|error| format!("its packed body cannot be read: {error}"))
}

/// Room for the leader's clock, which is written into the command after it was packed.
const STAMP: usize = 16;
/// Most bytes of a body, twice what the admin API takes. Every version has to read what another has packed, so it must never be less.
const LARGEST_BODY: usize = 32 << 20;
/// zstd's own default.
const LEVEL: i32 = 3;

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{Change, Resource, ResourceId};

    use super::*;

    fn declared(resources: usize, body: impl Fn(usize) -> Bytes) -> Command {
        let id = |number| Some(ResourceId { kind: "endpoint".into(), name: format!("acme/model-{number}@near") });
        let upserts = (0..resources).map(|number| Resource { id: id(number), body: body(number), revision: 0 }).collect();
        Command { actor: "ann".into(), body: Some(command::Body::Change(Change { upserts, ..Change::default() })), ..Command::default() }
    }

    #[test]
    fn what_fits_stays_as_it_is_and_what_does_not_comes_back_whole() {
        let body =
            |number: usize| Bytes::from(format!(r#"{{"prices":{{"prompt":{number},"completion":8}},"context_length":400000}}"#).repeat(5));
        let small = declared(100, body);
        assert_eq!(pack(small.clone()), Ok(small));
        let large = declared(15_000, body);
        assert!(large.encoded_len() > 2 * LARGEST_PAYLOAD);
        let packed = pack(large.clone()).unwrap();
        assert!(packed.encoded_len() < LARGEST_PAYLOAD && packed.actor == "ann");
        assert_eq!(unpack(packed), Ok(large));
    }

    #[test]
    fn what_cannot_be_packed_is_rejected_with_its_size() {
        let mut random = fastrand::Rng::with_seed(7);
        let noise: Vec<Bytes> = (0..20).map(|_| (0..200_000).map(|_| random.u8(..)).collect()).collect();
        let TooLarge { bytes } = pack(declared(20, |number| noise[number].clone())).unwrap_err();
        assert!(bytes > LARGEST_PAYLOAD, "{bytes}");
        let damaged = Command { body: Some(command::Body::Packed(Bytes::from_static(b"no zstd"))), ..Command::default() };
        assert!(unpack(damaged).unwrap_err().contains("cannot be read"));
    }
}
