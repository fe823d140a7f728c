//! Reads `tools` in a single pass; they are a third of what a coding agent sends.

use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use super::openrouter_features::LONGEST_NAME;
use crate::paid::ServerTool;

/// Facts of the tools.
#[derive(Debug, Clone, Default)]
pub(super) struct Tools {
    pub(super) count: usize,
    /// Index of the first element that is no object.
    pub(super) wrong: Option<usize>,
    /// Type of the first tool that only a router like OpenRouter runs itself.
    pub(super) of_router: Option<String>,
    /// The tools that the client does not run itself.
    pub(super) of_server: Vec<ServerTool>,
    /// Bytes of the longest name.
    pub(super) longest_name: usize,
    /// Whether a tool is of type `custom`.
    pub(super) has_custom: bool,
    /// Whether a tool has its name beside its type, as in other APIs.
    pub(super) has_flat: bool,
    /// Whether a tool has the field `cache_control`.
    pub(super) cache_marked: bool,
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
            let kind = cursor.kind()?;
            if kind != Kind::String || !key.is(bytes, "type") {
                self.cache_marked |= key.is(bytes, "cache_control");
                if kind == Kind::Object {
                    self.read_definition(cursor)?;
                } else {
                    self.has_flat |= key.is(bytes, "name");
                    cursor.skip()?;
                }
                continue;
            }
            let word = cursor.string()?;
            if word.inner.of(bytes) != b"function" {
                let word = word.decode(bytes);
                self.has_custom |= word == "custom";
                if self.of_router.is_none() && word.starts_with(ROUTER) {
                    self.of_router = Some(word.chars().take(LONGEST_NAME).collect());
                }
                self.of_server.extend(ServerTool::of(&word));
            }
        }
        Ok(())
    }

    /// Consumes an object in a tool, such as `function`.
    fn read_definition(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ScanError> {
        let mut object = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut object)? {
            if key.is(cursor.bytes(), "name") && cursor.kind()? == Kind::String {
                self.longest_name = self.longest_name.max(cursor.string()?.inner.len());
            } else {
                cursor.skip()?;
            }
        }
        Ok(())
    }
}

/// The beginning of the type of such tools.
pub const ROUTER: &str = "openrouter:";
