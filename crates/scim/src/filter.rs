//! Filters (RFC 7644, section 3.4.2.2), without the operators that order values.

mod parse;
#[cfg(test)]
mod tests;

use serde_json::Value;

use crate::Attributes;
use crate::error::{Error, ErrorType};
use crate::schema::{Attribute, MEMBERS, ResourceType};
use crate::value::elements;

/// A condition on resources of one type.
#[derive(Debug)]
pub struct Filter(Condition);

/// A value that every match of a filter has, so that an index can find the candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup<'a> {
    /// `id`.
    Id(&'a str),
    /// `externalId`.
    ExternalId(&'a str),
    /// `userName` of a user, or `displayName` of a group.
    Name(&'a str),
    /// One of `emails`.
    Email(&'a str),
}

impl Filter {
    /// # Errors
    /// When the text is not a filter, or names an attribute that the type does not have.
    pub fn parse(resource_type: ResourceType, text: &str) -> Result<Self, Error> {
        let invalid = |reason| Error::of(ErrorType::InvalidFilter, format!("The filter cannot be used: {reason}."));
        parse::of_resource(resource_type, text).map(Self).map_err(invalid)
    }

    /// Whether a resource matches. `has_member` stands in for the `members` of a group, which may be many.
    pub fn matches(&self, resource: &Attributes, has_member: &dyn Fn(&str) -> bool) -> bool {
        self.0.matches(resource, has_member)
    }

    /// `None` if every resource has to be tested.
    pub fn lookup(&self) -> Option<Lookup<'_>> {
        self.0.conjuncts().iter().find_map(|condition| match condition {
            Condition::Compare(attribute, Operator::Equal, Value::String(text)) => match attribute.name {
                "id" => Some(Lookup::Id(text)),
                "externalId" => Some(Lookup::ExternalId(text)),
                _ => attribute.is_required.then_some(Lookup::Name(text)),
            },
            Condition::Within(attribute, inner) if attribute.name == "emails" => {
                inner.conjuncts().iter().find_map(Condition::equal_value).map(Lookup::Email)
            }
            _ => None,
        })
    }
}

#[derive(Debug)]
pub(crate) enum Condition {
    Present(&'static Attribute),
    Compare(&'static Attribute, Operator, Value),
    /// Some value of a complex attribute meets the condition.
    Within(&'static Attribute, Box<Condition>),
    /// A group has one of these users.
    HasMember(Vec<String>),
    Not(Box<Condition>),
    And(Vec<Condition>),
    Or(Vec<Condition>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Contains,
    StartsWith,
    EndsWith,
}

impl Condition {
    /// The condition between the brackets of `attribute[…]`.
    pub(crate) fn parse_within(attribute: &'static Attribute, text: &str) -> Result<Self, String> {
        parse::within(attribute, text)
    }

    pub(crate) fn matches(&self, object: &Attributes, has_member: &dyn Fn(&str) -> bool) -> bool {
        let values = |attribute: &Attribute| object.get(attribute.name).map_or(&[][..], elements).iter();
        match self {
            Self::Present(attribute) => values(attribute).any(|value| *value != ""),
            Self::Compare(attribute, operator, wanted) => values(attribute).any(|value| compare(attribute, value, *operator, wanted)),
            Self::Within(attribute, inner) => values(attribute).filter_map(Value::as_object).any(|value| inner.matches(value, has_member)),
            Self::HasMember(ids) => ids.iter().any(|id| has_member(id)),
            Self::Not(inner) => !inner.matches(object, has_member),
            Self::And(all) => all.iter().all(|inner| inner.matches(object, has_member)),
            Self::Or(any) => any.iter().any(|inner| inner.matches(object, has_member)),
        }
    }

    /// The smallest object that matches, if the condition consists of equalities.
    pub(crate) fn example(&self) -> Option<Attributes> {
        let field = |condition: &Self| match condition {
            Self::Compare(attribute, Operator::Equal, value) => Some((attribute.name.to_owned(), value.clone())),
            _ => None,
        };
        self.conjuncts().iter().map(field).collect()
    }

    /// The IDs that a condition on members names.
    pub(crate) fn member_ids(&self) -> Result<Vec<String>, String> {
        let alternatives = if let Self::Or(any) = self { any } else { std::slice::from_ref(self) };
        let ids: Option<_> = alternatives.iter().map(|condition| condition.equal_value().map(str::to_owned)).collect();
        ids.ok_or_else(|| format!("select `{MEMBERS}` as `{MEMBERS}[value eq \"ID\"]`"))
    }

    fn equal_value(&self) -> Option<&str> {
        match self {
            Self::Compare(attribute, Operator::Equal, value) if attribute.name == "value" => value.as_str(),
            _ => None,
        }
    }

    fn conjuncts(&self) -> &[Self] {
        if let Self::And(all) = self { all } else { std::slice::from_ref(self) }
    }
}

fn compare(attribute: &Attribute, value: &Value, operator: Operator, wanted: &Value) -> bool {
    let (Value::String(value), Value::String(wanted)) = (value, wanted) else { return value == wanted };
    let fold = |text: &str| if attribute.is_case_exact { text.to_owned() } else { text.to_lowercase() };
    let value = fold(value);
    let wanted = fold(wanted);
    match operator {
        Operator::Equal => value == wanted,
        Operator::Contains => value.contains(&wanted),
        Operator::StartsWith => value.starts_with(&wanted),
        Operator::EndsWith => value.ends_with(&wanted),
    }
}
