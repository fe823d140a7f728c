//! Reads what a request says about stored responses. It needs no store, so a large request can be read on another thread.

use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tidegate_wire::RequestError;

use super::items::Items;
use super::shallow;

pub(super) struct Request {
    pub(super) store: Option<bool>,
    pub(super) previous: Option<Box<RawValue>>,
    pub(super) input: Option<Listed>,
    /// The other fields as JSON, each after a comma.
    pub(super) others: String,
}

/// The items of `input`.
#[derive(Default)]
pub(super) struct Listed {
    /// The ID in each reference, with the items between it and the one before.
    pub(super) references: Vec<(Items, String)>,
    /// The items after the last reference.
    pub(super) rest: Items,
}

impl Request {
    /// `None` if the body is not a JSON object.
    pub(super) fn read(body: &[u8]) -> Result<Option<Self>, RequestError> {
        let Some(mut fields) = shallow::fields(body) else { return Ok(None) };
        let store = fields.remove("store").map(|store| parse(store, "store", "a boolean")).transpose()?;
        let previous = fields.remove("previous_response_id").map(ToOwned::to_owned);
        let input = fields.remove("input").map(Listed::read).transpose()?;
        let mut others = String::with_capacity(fields.iter().map(|(name, value)| name.len() + value.get().len() + 4).sum());
        for (name, value) in fields {
            others.extend([",", &json!(name).to_string(), ":", value.get()]);
        }
        Ok(Some(Self { store, previous, input, others }))
    }
}

impl Listed {
    fn read(input: &RawValue) -> Result<Self, RequestError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Reference {
            id: String,
            #[serde(rename = "type")]
            kind: Option<String>,
        }

        let mut listed = Self::default();
        let mut count = 0;
        let mut problem = None;
        if input.get().starts_with('"') {
            listed.rest.push(&format!(r#"{{"content":{input},"role":"user"}}"#));
            return Ok(listed);
        }
        let is_read = shallow::each_item(input, |item| {
            count += 1;
            let item = item.get();
            let reference = item.starts_with('{').then(|| tidegate_json::from_str::<Reference>(item).ok()).flatten();
            match reference.filter(|one| one.kind.as_ref().is_none_or(|kind| kind == "item_reference")) {
                Some(Reference { id, .. }) => listed.references.push((std::mem::take(&mut listed.rest), id)),
                None => listed.rest.push(item),
            }
            if listed.references.len() > MAX_REFERENCES {
                problem = Some(format!("more than {MAX_REFERENCES} item references. Use `previous_response_id`"));
            } else if count > MAX_ITEMS {
                problem = Some(format!("more than {MAX_ITEMS} items"));
            }
            problem.is_none()
        });
        if !is_read {
            return Err(RequestError::invalid("input", problem.unwrap_or_else(|| "`input` must be a text or a list of items".to_owned())));
        }
        Ok(listed)
    }
}

pub(crate) fn parse<T: serde::de::DeserializeOwned>(value: &RawValue, name: &str, expected: &str) -> Result<T, RequestError> {
    tidegate_json::from_str(value.get()).map_err(|_| RequestError::invalid(name, format!("`{name}` must be {expected}")))
}

const MAX_REFERENCES: usize = 4_096;
/// A request may have no more objects than this.
const MAX_ITEMS: usize = 250_000;
