//! The target of a PATCH operation: `[URN:]attribute[filter].sub`.

use crate::error::{Error, ErrorType};
use crate::filter::Condition;
use crate::schema::{Attribute, ResourceType};

#[derive(Debug)]
pub(crate) struct Path {
    /// As it was sent.
    pub(crate) text: String,
    pub(crate) attribute: &'static Attribute,
    pub(crate) filter: Option<Condition>,
    pub(crate) sub: Option<&'static Attribute>,
}

impl Path {
    /// `None` if it names an attribute that is not kept, or that clients cannot write.
    pub(crate) fn parse(resource_type: ResourceType, text: &str) -> Result<Option<Self>, Error> {
        let (name, bracketed) = text.split_once('[').map_or((text, None), |(name, rest)| (name, Some(rest)));
        let Some((attribute, sub)) = resource_type.resolve(name.trim()) else { return Ok(None) };
        if attribute.is_read_only {
            return Ok(None);
        }
        let Some(bracketed) = bracketed else { return Ok(Some(Self { text: text.to_owned(), attribute, filter: None, sub })) };

        let invalid =
            |reason: &str| Error::of(ErrorType::InvalidPath, format!("The path into `{}` cannot be used: {reason}.", attribute.name));
        if !attribute.is_multi_valued || sub.is_some() {
            return Err(invalid("only a multi-valued attribute takes a filter"));
        }
        let (filter, after) = bracketed.rsplit_once(']').ok_or_else(|| invalid("`]` is missing"))?;
        let filter = Condition::parse_within(attribute, filter).map_err(|reason| invalid(&reason))?;
        let sub = match after.strip_prefix('.').map(|name| attribute.sub(name)) {
            Some(None) => return Ok(None),
            Some(sub) => sub,
            None if after.is_empty() => None,
            None => return Err(invalid("only `.` and a sub-attribute can follow `]`")),
        };
        Ok(Some(Self { text: text.to_owned(), attribute, filter: Some(filter), sub }))
    }
}
