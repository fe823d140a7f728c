//! Reads and deletes stored responses.

use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidegate_wire::RequestError;

use super::{Reading, value_answer};
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::pipeline::authentication::authenticate_for_models;
use crate::pipeline::stored::{Conversations, missing};

/// What is asked of a stored response.
#[derive(Clone, Copy)]
pub(super) enum Stored {
    Get,
    Delete,
    InputItems,
}

pub(super) async fn answer(asked: Stored, reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let caller = authenticate_for_models(reading.shared, reading.connection, reading.fields, reading.now())?;
    let account = caller.charged(&reading.state.owners).map_err(EdgeError::Auth)?;
    if !account.rules.as_ref().is_some_and(|rules| rules.store_responses) {
        let message = "This gateway keeps no responses for this API key. Send the whole conversation with each request, or ask the operator \
                       to set `rules.store_responses`.";
        return Err(RequestError::invalid("response_id", message).into());
    }
    let (conversations, id) = (Conversations::of(reading.shared, &caller, &account), reading.segments.first().copied().unwrap_or_default());
    let record = conversations.record(id).await?.ok_or_else(|| missing("response_id", "response", id, 404))?;
    match asked {
        Stored::Get if reading.query.get("stream").is_some_and(|stream| stream == "true") => {
            Err(EdgeError::BadParameter { name: "stream", reason: "the events of a response are not stored" })
        }
        Stored::Get => Ok(Reply::json(record.response.get().to_owned())),
        Stored::Delete => {
            conversations.delete(id, &record).await?;
            Ok(value_answer(&json!({ "id": id, "object": "response", "deleted": true })))
        }
        Stored::InputItems => {
            input_items(&conversations.input(&record).await?.ok_or_else(|| missing("response_id", "response", id, 404))?, reading)
        }
    }
}

fn input_items(input: &[Box<RawValue>], reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let bad = |name, reason| EdgeError::BadParameter { name, reason };
    let mut items: Vec<Value> = input.iter().enumerate().map(|(index, item)| listed(item.get(), index)).collect();
    match reading.query.get("order").as_deref() {
        None | Some("desc") => items.reverse(),
        Some("asc") => {}
        Some(_) => return Err(bad("order", "it must be `asc` or `desc`")),
    }
    let limit = reading.query.get("limit").map_or(Some(20), |limit| limit.parse().ok()).filter(|limit| (1..=100).contains(limit));
    let limit: usize = limit.ok_or(bad("limit", "it must be 1 to 100"))?;
    let after =
        reading.query.get("after").map(|id| items.iter().position(|item| item["id"] == id).ok_or(bad("after", "no item has this ID")));
    let rest = &items[after.transpose()?.map_or(0, |at| at + 1)..];
    let (page, id) = (&rest[..rest.len().min(limit)], |item: Option<&Value>| item.map_or(json!(""), |item| item["id"].clone()));
    let list =
        json!({ "object": "list", "data": page, "first_id": id(page.first()), "last_id": id(page.last()), "has_more": rest.len() > limit });
    Ok(value_answer(&list))
}

/// An item in its full form: with a type, an ID, and its content as a list.
fn listed(item: &str, index: usize) -> Value {
    // The item was accepted within this limit, and must be listed whole.
    let tree = tidegate_json::tree(item.as_bytes(), tidegate_wire::ReadLimits::default().max_values);
    let mut item = if let Ok(Value::Object(item)) = tree { item } else { serde_json::Map::new() };
    item.entry("type").or_insert("message".into());
    item.entry("id").or_insert(format!("item_{index}").into());
    let kind = if item.get("role").is_some_and(|role| role == "assistant") { "output_text" } else { "input_text" };
    if let Some(content) = item.get_mut("content").filter(|content| content.is_string()) {
        *content = json!([{ "type": kind, "text": content }]);
    }
    item.into()
}
