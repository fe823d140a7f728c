//! What a client asks to see: which resources, and which of their attributes (RFC 7644, sections 3.4.2 and 3.9).

#[cfg(test)]
mod tests;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

use crate::Attributes;
use crate::error::{Error, ErrorType};
use crate::operation::is_unassigned;
use crate::schema::{Attribute, MEMBERS, ResourceType};
use crate::value::{elements, field, parse_object};

/// The parameters of a request. Unknown ones are ignored.
#[derive(Debug, PartialEq, Eq)]
pub struct Query {
    /// The text of the filter.
    pub filter: Option<String>,
    /// The position of the first result, from 1.
    pub start_index: usize,
    /// The most results to return.
    pub count: usize,
    attributes: Vec<String>,
    excluded_attributes: Vec<String>,
}

impl Query {
    /// Reads the query of a URL.
    ///
    /// # Errors
    /// When a parameter has the wrong type.
    pub fn of_url(query: &str) -> Result<Self, Error> {
        let parameters = query.split('&').filter_map(|pair| pair.split_once('=')).map(|(name, value)| {
            // A client that writes a space as `%20` means the `+` of `ann+test@example.org` literally.
            let value = if value.contains("%20") { value.to_owned() } else { value.replace('+', " ") };
            (name.to_owned(), percent_decode_str(&value).decode_utf8_lossy().into())
        });
        Self::of_parameters(&parameters.collect())
    }

    /// Reads the body of a POST to `.search`.
    ///
    /// # Errors
    /// When it is no search request.
    pub fn of_search(body: &[u8]) -> Result<Self, Error> {
        Self::of_parameters(&parse_object(body)?)
    }

    /// The attributes to return for resources of a type.
    pub fn selection(&self, resource_type: ResourceType) -> Selection {
        let resolve = |names: &[String]| {
            let mut resolved = Vec::new();
            for name in names {
                match resource_type.schema(name) {
                    Some(schema) => resolved.extend(schema.attributes.iter().map(|attribute| (attribute, None))),
                    None => resolved.extend(resource_type.resolve(name)),
                }
            }
            resolved
        };
        let only = (!self.attributes.is_empty()).then(|| resolve(&self.attributes));
        Selection { resource_type, only, excluded: resolve(&self.excluded_attributes) }
    }

    /// Whether the client has named the attributes to return.
    pub fn names_attributes(&self) -> bool {
        !self.attributes.is_empty()
    }

    fn of_parameters(parameters: &Map<String, Value>) -> Result<Self, Error> {
        let get = |name| field(parameters, name).filter(|value| !value.is_null() && **value != "");
        let invalid = |name: &str, expected: &str| Error::of(ErrorType::InvalidValue, format!("`{name}` must be {expected}."));
        // A negative number counts as 0.
        let number = |name, default| {
            let Some(value) = get(name) else { return Ok(default) };
            let number = value.as_i64().or_else(|| value.as_str()?.parse().ok()).ok_or_else(|| invalid(name, "an integer"))?;
            Ok::<_, Error>(usize::try_from(number).unwrap_or(0))
        };
        let names = |name| {
            let lists = get(name).map_or(&[][..], elements).iter().filter_map(Value::as_str);
            let names: Vec<String> = lists.flat_map(|list| list.split(',')).take(NAMES + 1).map(|name| name.trim().to_owned()).collect();
            if names.len() > NAMES { Err(invalid(name, &format!("a list of at most {NAMES} names"))) } else { Ok(names) }
        };
        let filter = get("filter").map(|filter| filter.as_str().ok_or_else(|| invalid("filter", "a string"))).transpose()?;
        Ok(Self {
            filter: filter.map(str::to_owned),
            start_index: number("startIndex", 1)?.max(1),
            count: number("count", PAGE)?.min(LARGEST_PAGE),
            attributes: names("attributes")?,
            excluded_attributes: names("excludedAttributes")?,
        })
    }
}

/// The attributes that a response has.
#[derive(Debug)]
pub struct Selection {
    resource_type: ResourceType,
    only: Option<Vec<Named>>,
    excluded: Vec<Named>,
}

/// An attribute, or one of its sub-attributes.
type Named = (&'static Attribute, Option<&'static Attribute>);

impl Selection {
    /// Whether the members of a group have to be listed.
    pub fn has_members(&self) -> bool {
        self.resource_type.resolve(MEMBERS).is_some_and(|(members, _)| members.subs().iter().any(|sub| self.has(members, Some(sub))))
    }

    /// The resource as it is sent.
    pub fn render(&self, mut attributes: Attributes) -> Value {
        let extension = self.resource_type.extension();
        let mut resource = json!({ "schemas": [self.resource_type.core().urn] });
        for attribute in self.resource_type.attributes() {
            let Some(mut value) = attributes.shift_remove(attribute.name) else { continue };
            if attribute.name != "id" && !self.trim(attribute, &mut value) {
                continue;
            }
            match extension.filter(|extension| extension.attributes.contains(attribute)) {
                Some(extension) => {
                    resource["schemas"] = json!([self.resource_type.core().urn, extension.urn]);
                    resource[extension.urn][attribute.name] = value;
                }
                None => resource[attribute.name] = value,
            }
        }
        resource
    }

    /// Removes the sub-attributes that are not selected. Returns whether the attribute is sent.
    fn trim(&self, attribute: &'static Attribute, value: &mut Value) -> bool {
        let unwanted: Vec<_> = attribute.subs().iter().filter(|sub| !self.has(attribute, Some(sub))).collect();
        if unwanted.is_empty() {
            return !attribute.subs().is_empty() || self.has(attribute, None);
        }
        let trim_object = |object: &mut Value| {
            if let Value::Object(fields) = object {
                fields.retain(|name, _| unwanted.iter().all(|sub| sub.name != name));
            }
            !is_unassigned(object)
        };
        match value {
            Value::Array(objects) => {
                objects.retain_mut(trim_object);
                !objects.is_empty()
            }
            object => trim_object(object),
        }
    }

    fn has(&self, attribute: &'static Attribute, sub: Option<&'static Attribute>) -> bool {
        let covers = |named: &Named| named.0.name == attribute.name && (named.1.is_none() || named.1 == sub);
        self.only.as_ref().is_none_or(|only| only.iter().any(covers)) && !self.excluded.iter().any(covers)
    }
}

/// One page of `total` results.
pub fn list_response(total: usize, start_index: usize, resources: Vec<Value>) -> Value {
    let mut response = json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
        "totalResults": total,
        "startIndex": start_index,
        "itemsPerPage": resources.len(),
    });
    response["Resources"] = resources.into();
    response
}

/// What Okta asks for.
const PAGE: usize = 100;
pub(crate) const LARGEST_PAGE: usize = 200;
/// More than there are attributes and sub-attributes.
const NAMES: usize = 100;
