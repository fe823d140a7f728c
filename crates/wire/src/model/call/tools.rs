//! Reads `tools` in a single pass; they are a third of what a coding agent sends.

use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use super::router::LONGEST_NAME;

/// Facts of the tools.
#[derive(Debug, Clone, Default)]
pub(super) struct Tools {
    pub(super) count: usize,
    /// Index of the first element that is no object.
    pub(super) wrong: Option<usize>,
    /// Type of the first tool that only a router like OpenRouter runs itself.
    pub(super) of_router: Option<String>,
}

impl Tools {
    /// Consumes the array at the cursor.
    pub(super) fn read(cursor: &mut Cursor<'_>) -> Result<(Self, Span), ScanError> {
        let mut tools = Self::default();
        let start = cursor.position();
        let mut array = cursor.enter_array()?;
        while cursor.next_element(&mut array)? {
            if cursor.kind()? == Kind::Object {
                tools.read_tool(cursor)?;
            } else {
                cursor.skip()?;
                tools.wrong.get_or_insert(tools.count);
            }
            tools.count += 1;
        }
        Ok((tools, Span { start, end: cursor.position() }))
    }

    fn read_tool(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ScanError> {
        let bytes = cursor.bytes();
        let mut object = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut object)? {
            if cursor.kind()? != Kind::String || !key.is(bytes, "type") {
                cursor.skip()?;
                continue;
            }
            let word = cursor.string()?;
            if self.of_router.is_none() && (word.is_escaped() || word.inner.of(bytes).starts_with(ROUTER.as_bytes())) {
                let word = word.decode(bytes);
                self.of_router = word.starts_with(ROUTER).then(|| word.chars().take(LONGEST_NAME).collect());
            }
        }
        Ok(())
    }
}

/// The beginning of the type of such tools.
const ROUTER: &str = "openrouter:";
