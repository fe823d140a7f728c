//! Adapts the state to the state machine trait of consensus: decodes commands, encodes results, and publishes each new state.

use bytes::Bytes;
use prost::Message;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{Command, Rejected, RejectionCode, Reply, command, reply};
use tidegate_runtime::telemetry::parse_traceparent;

use crate::log::packing;
use crate::log::published::{Published, TracedChange};
use crate::log::state::{SectionError, State};

/// The state of this node.
pub struct Machine {
    state: State,
    published: Published,
}

impl Machine {
    /// An empty state, published at once.
    pub fn new() -> Machine {
        let state = State::default();
        Machine { published: Published::new(state.clone()), state }
    }

    /// Starts at the newest feature level without a log entry, for a log that is never stored.
    pub(crate) fn start_at_newest_level(&mut self) {
        self.state.assume_feature_level(FeatureLevel::NEWEST);
        self.published.publish(&self.state);
    }

    /// Where the state is published.
    pub fn published(&self) -> &Published {
        &self.published
    }

    /// Whether this version knows everything that an entry says. What it does not know is lost in reading, and missing when the entry is written
    /// again.
    ///
    /// # Errors
    /// A sentence for the operator.
    pub fn understands(payload: &[u8]) -> Result<(), String> {
        match Command::decode(payload) {
            Ok(command) if command.encoded_len() < payload.len() => {
                Err(format!("{} of the {} bytes of a command are not known here", payload.len() - command.encoded_len(), payload.len()))
            }
            Ok(command) if command.required_level() > FeatureLevel::NEWEST => Err(format!(
                "it needs feature level {}, and this version supports up to {}",
                command.required_level(),
                FeatureLevel::NEWEST
            )),
            Ok(Command { body: Some(command::Body::Packed(packed)), .. }) => {
                packing::plain(&packed).map_or(Ok(()), |plain| Self::understands(&plain))
            }
            // Every version gives the same response to an entry that is no command at all.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Applies one entry: an encoded [`Command`] in, an encoded [`Reply`] out.
    pub fn apply(&mut self, index: u64, term: u64, payload: Bytes) -> Bytes {
        let reply = match Command::decode(payload).map_err(|error| error.to_string()).and_then(packing::unpack) {
            Ok(command) => {
                let reply = self.state.apply(index, term, &command);
                if let Some(parent) = parse_traceparent(&command.traceparent).filter(|_| self.state.revision() == index) {
                    self.published.trace(TracedChange { revision: index, parent, is_compiled: is_compiled(&command) });
                }
                reply
            }
            Err(error) => {
                self.state.skip(index, term);
                malformed(&error)
            }
        };
        self.published.publish(&self.state);
        reply.encode_to_vec().into()
    }

    /// A copy for a snapshot; costs nothing.
    pub fn freeze(&self) -> State {
        self.state.clone()
    }

    /// Replaces the state by that of a snapshot.
    ///
    /// # Errors
    /// As [`State::from_sections`]; the state is then unchanged.
    pub fn restore(&mut self, sections: Vec<(String, Bytes)>) -> Result<(), SectionError> {
        self.state = State::from_sections(sections)?;
        self.published.publish(&self.state);
        Ok(())
    }
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

fn is_compiled(command: &Command) -> bool {
    use command::Body::{Change, LiftOverride, PutCredential, PutOverride, RevertRollout, RewrapCredentials, Rollback};
    matches!(
        command.body,
        Some(Change(_) | Rollback(_) | RevertRollout(_) | PutCredential(_) | RewrapCredentials(_) | PutOverride(_) | LiftOverride(_))
    )
}

fn malformed(error: &str) -> Reply {
    let message = format!("the entry is not a command: {error}");
    Reply { outcome: Some(reply::Outcome::Rejected(Rejected { code: RejectionCode::Malformed.into(), message, revision: 0 })) }
}

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{EditKey, SetFeatureLevel};

    use super::*;

    #[test]
    fn a_command_of_a_newer_version_is_seen_wherever_it_is_newer() {
        let edit = EditKey { public_id: "k".into(), disabled: Some(false), expected_revision: Some(0), ..EditKey::default() };
        let known = Command { actor: "ann".into(), leader_time_ms: 7, body: Some(command::Body::EditKey(edit)), ..Command::default() };
        let mut bytes = known.encode_to_vec();
        assert_eq!(Machine::understands(&bytes), Ok(()));
        assert_eq!(Machine::understands(b"no command"), Ok(()), "no version reads that");
        // Field 1000, a number: a body or a field that is yet to come.
        bytes.extend_from_slice(&[0xc0, 0x3e, 7]);
        let unknown = Machine::understands(&bytes).unwrap_err();
        assert!(unknown.contains("3 of the"), "{unknown}");
        let packed = zstd::bulk::compress(&bytes, 1).unwrap().into();
        let packed = Command { body: Some(command::Body::Packed(packed)), ..Command::default() };
        assert_eq!(Machine::understands(&packed.encode_to_vec()), Err(unknown), "also where it is packed");
    }

    #[test]
    fn a_node_stops_before_a_feature_level_that_it_does_not_support() {
        let entry = |level| Command {
            body: Some(command::Body::SetFeatureLevel(SetFeatureLevel { level, cluster_uid: 1, ..SetFeatureLevel::default() })),
            ..Command::default()
        };
        let newest = FeatureLevel::NEWEST.get();
        assert_eq!(Machine::understands(&entry(newest).encode_to_vec()), Ok(()));
        let error = Machine::understands(&entry(newest + 1).encode_to_vec()).unwrap_err();
        assert!(error.contains(&format!("needs feature level {}", newest + 1)), "{error}");
    }
}
