//! Repairs a conversation that is forwarded in the client's own bytes.
//!
//! A client sends back the responses of other models as it got them from us, and Claude rejects some of their blocks. The edits depend only on
//! earlier messages, so the prompt cache stays valid from turn to turn.

use tidegate_json::{
    Edits, JsonStr, quoted,
    scan::{Kind, ScanError, Span},
};

use crate::model::{
    call::{Body, JsonField},
    call_ids::CallNames,
    quirks::Quirks,
    seal,
    target::Target,
};

/// What was done with the system messages between turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LateSystem {
    Unchanged,
    /// They are messages of the user now.
    AsUser,
    /// One has more than text, so the request must be translated.
    NotPlain,
}

/// What the edits have led to.
pub(super) struct Repaired {
    pub(super) late_system: LateSystem,
    /// The current turn has tool calls, and none of the thinking that led to them.
    pub(super) lacks_thinking: bool,
}

/// Edits the list of messages at `messages`.
pub(super) fn repair(body: &Body, messages: Span, target: &Target<'_>, edits: &mut Edits) -> Result<Repaired, ScanError> {
    let keeps_signed = target.reads_sealed_reasoning();
    let mut repair = Repair {
        body,
        quirks: target.quirks,
        keeps_signed,
        edits,
        calls: CallNames::default(),
        late_system: LateSystem::Unchanged,
        turn: Turn::default(),
    };
    repair.retain(messages, Repair::message)?;
    Ok(Repaired { late_system: repair.late_system, lacks_thinking: repair.turn.has_calls && !repair.turn.has_thinking })
}

struct Repair<'a> {
    body: &'a Body,
    quirks: &'a Quirks,
    keeps_signed: bool,
    edits: &'a mut Edits,
    calls: CallNames,
    late_system: LateSystem,
    turn: Turn,
}

/// What the assistant has kept since the user last sent more than results.
#[derive(Default)]
struct Turn {
    has_calls: bool,
    has_thinking: bool,
}

impl<'a> Repair<'a> {
    /// Removes the objects of a list for which `keep` returns false. Returns whether any is left.
    fn retain(&mut self, list: Span, keep: fn(&mut Self, usize) -> Result<bool, ScanError>) -> Result<bool, ScanError> {
        let starts = self.body.objects(list.start)?;
        let mut is_any_kept = false;
        let mut previous = None;
        for (at, &start) in starts.iter().enumerate() {
            if keep(self, start)? {
                is_any_kept = true;
            } else {
                // Also remove the comma before it or, if nothing before it is kept, the comma after it.
                let span = self.body.span(start)?;
                self.edits.remove(match (previous.filter(|_| is_any_kept), starts.get(at + 1)) {
                    (Some(previous), _) => Span { start: self.body.span(previous)?.end, end: span.end },
                    (None, Some(&next)) => Span { start, end: next },
                    (None, None) => span,
                });
            }
            previous = Some(start);
        }
        Ok(is_any_kept)
    }

    fn message(&mut self, at: usize) -> Result<bool, ScanError> {
        let fields = self.body.fields(at)?;
        let Some((role_span, role)) = self.string(&fields, "role") else { return Ok(true) };
        let blocks = fields.iter().find(|field| field.kind == Kind::Array && field.key.is(self.body, "content")).map(|field| field.value);
        match (role.inner(), blocks) {
            ("system", _) if !self.quirks.late_system => {
                if fields.len() > 2 || !blocks.map_or(Ok(true), |blocks| self.is_only_text(blocks))? {
                    self.late_system = LateSystem::NotPlain;
                } else if self.late_system == LateSystem::Unchanged {
                    self.late_system = LateSystem::AsUser;
                }
                self.edits.replace(role_span, *b"\"user\"");
                Ok(true)
            }
            ("assistant", Some(blocks)) => {
                self.calls.begin();
                self.retain(blocks, Self::assistant_block)
            }
            ("user", Some(blocks)) if self.quirks.strict_history => self.retain(blocks, Self::user_block).map(|_| true),
            ("user", _) => {
                self.turn = Turn::default();
                Ok(true)
            }
            _ => Ok(true),
        }
    }

    fn assistant_block(&mut self, at: usize) -> Result<bool, ScanError> {
        let block = self.body.fields(at)?;
        let is_strict = self.quirks.strict_history;
        Ok(match self.string(&block, "type").map(|(_, kind)| kind.inner()) {
            Some("thinking" | "redacted_thinking") => {
                let is_kept = match self.string(&block, "signature").or_else(|| self.string(&block, "data")) {
                    Some((_, signature)) if !signature.is_empty() => self.keeps_signed && !seal::is_marked(signature.inner()),
                    // Copies of this API sign nothing, and need their thinking back.
                    _ => !is_strict,
                };
                self.turn.has_thinking |= is_kept;
                is_kept
            }
            Some("text") if is_strict => !self.string(&block, "text").is_some_and(|(_, text)| text.is_blank()),
            Some("tool_use") if is_strict => {
                self.turn.has_calls = true;
                if let Some((span, id)) = self.string(&block, "id") {
                    let id = id.decode();
                    let accepted = self.calls.of_call(&id);
                    self.rename(span, &id, &accepted);
                }
                true
            }
            _ => true,
        })
    }

    fn user_block(&mut self, at: usize) -> Result<bool, ScanError> {
        if let Some((span, id)) = self.string(&self.body.fields(at)?, "tool_use_id") {
            let id = id.decode();
            let accepted = self.calls.of_result(&id);
            self.rename(span, &id, &accepted);
        } else {
            self.turn = Turn::default();
        }
        Ok(true)
    }

    fn rename(&mut self, span: Span, id: &str, accepted: &str) {
        if accepted != id {
            self.edits.replace(span, quoted(accepted));
        }
    }

    fn is_only_text(&self, blocks: Span) -> Result<bool, ScanError> {
        for block in self.body.objects(blocks.start)? {
            if self.body.field(block, "type", Kind::String)?.is_none_or(|kind| kind.of(self.body) != b"\"text\"") {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn string(&self, fields: &[JsonField], name: &str) -> Option<(Span, JsonStr<'a>)> {
        let field = fields.iter().find(|field| field.kind == Kind::String && field.key.is(self.body, name))?;
        Some((field.value, JsonStr::of(field.value.text(self.body))?))
    }
}
