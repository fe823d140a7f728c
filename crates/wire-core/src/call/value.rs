//! The value of one known top-level field, and how to iterate over it.

use tidegate_json::scan::{ContainerState, Cursor, Kind, ScanError, Span, StringToken};

use super::Body;
use crate::{error::RequestError, field::Field};

/// One known field with its value, inside a body that is known to be well-formed.
#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) body: &'a Body,
    pub(super) field: Field,
    pub(super) span: Span,
    pub(super) kind: Kind,
}

impl<'a> Value<'a> {
    pub(super) fn each_field(self, mut visit: impl FnMut(StringToken, Kind, Span)) -> Result<(), RequestError> {
        let mut walk = || -> Result<(), ScanError> {
            let mut cursor = self.cursor();
            let mut object: ContainerState = cursor.enter_object()?;
            while let Some(key) = cursor.next_key(&mut object)? {
                let kind = cursor.kind()?;
                visit(key, kind, cursor.skip()?);
            }
            Ok(())
        };
        walk().map_err(|error| self.broken(error))
    }

    pub(super) fn each_element(self, mut visit: impl FnMut(Kind, Span)) -> Result<(), RequestError> {
        let mut walk = || -> Result<(), ScanError> {
            let mut cursor = self.cursor();
            let mut array: ContainerState = cursor.enter_array()?;
            while cursor.next_element(&mut array)? {
                let kind = cursor.kind()?;
                visit(kind, cursor.skip()?);
            }
            Ok(())
        };
        walk().map_err(|error| self.broken(error))
    }

    pub(super) fn cursor(self) -> Cursor<'a> {
        self.body.cursor(self.span.start)
    }

    /// The body was accepted before, so this does not happen; it is an error nevertheless, because a panic would not respond to the client.
    pub(super) fn broken(self, error: ScanError) -> RequestError {
        RequestError::invalid(self.field.name(), error.to_string())
    }
}
