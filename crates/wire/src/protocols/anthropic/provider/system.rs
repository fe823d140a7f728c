//! Writes the system prompt: system and developer messages in order, as one list of blocks. If a model accepts such messages between the turns,
//! only those before the first turn are written here.

use tidegate_json::Json;

use super::content::{write_cache, write_text};
use crate::model::{canonical::Request, error::RequestError, quirks::Quirks};

/// Writes the system blocks into an open array.
pub(super) fn write(request: &Request<'_>, quirks: &Quirks, json: &mut Json<'_>) -> Result<(), RequestError> {
    let end = if quirks.late_system { first_turn(request) } else { usize::MAX };
    for (index, message) in request.system().take_while(|(index, _)| *index < end) {
        let mut name = message.name;
        let texts = message.system_texts(index)?;
        let last = texts.len().saturating_sub(1);
        for (at, (text, own)) in texts.into_iter().enumerate() {
            json.open_object();
            write_text(json, name.take(), text);
            write_cache(json, own.or(message.cache_control.as_ref().filter(|_| at == last)))?;
            json.close_object();
        }
    }
    Ok(())
}

/// The index of the first message that is no system message.
pub(super) fn first_turn(request: &Request<'_>) -> usize {
    request.turns().next().map_or(usize::MAX, |(index, _)| index)
}
