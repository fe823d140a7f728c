//! The grammar of filters, by recursive descent. Errors are clauses for the message of the caller.

use serde_json::Value;

use super::{Condition, Operator};
use crate::schema::{Attribute, DataType, MEMBERS, ResourceType};
use crate::value::convert_one;

pub(super) fn of_resource(resource_type: ResourceType, text: &str) -> Result<Condition, String> {
    parse(Scope::Resource(resource_type), text)
}

pub(super) fn within(attribute: &'static Attribute, text: &str) -> Result<Condition, String> {
    parse(Scope::Within(attribute), text)
}

fn parse(scope: Scope, text: &str) -> Result<Condition, String> {
    if text.len() > FILTER_BYTES {
        return Err(format!("it is longer than {FILTER_BYTES} bytes"));
    }
    let mut parser = Parser { rest: text, terms: 0 };
    let condition = parser.disjunction(scope)?;
    if !parser.rest.trim().is_empty() {
        return Err(parser.expected("`and`, `or` or the end"));
    }
    Ok(condition)
}

/// Whose attributes the names are.
#[derive(Clone, Copy)]
enum Scope {
    Resource(ResourceType),
    Within(&'static Attribute),
}

struct Parser<'a> {
    rest: &'a str,
    /// Comparisons and parentheses so far. Their limit also bounds the recursion.
    terms: usize,
}

impl<'a> Parser<'a> {
    fn disjunction(&mut self, scope: Scope) -> Result<Condition, String> {
        let mut any = vec![self.conjunction(scope)?];
        while self.take_keyword("or") {
            any.push(self.conjunction(scope)?);
        }
        Ok(if any.len() == 1 { any.remove(0) } else { Condition::Or(any) })
    }

    fn conjunction(&mut self, scope: Scope) -> Result<Condition, String> {
        let mut all = vec![self.term(scope)?];
        while self.take_keyword("and") {
            all.push(self.term(scope)?);
        }
        Ok(if all.len() == 1 { all.remove(0) } else { Condition::And(all) })
    }

    fn term(&mut self, scope: Scope) -> Result<Condition, String> {
        self.terms += 1;
        if self.terms > TERMS {
            return Err(format!("it has more than {TERMS} terms"));
        }
        if self.take_keyword("not") {
            return Ok(Condition::Not(Box::new(self.term(scope)?)));
        }
        if self.take('(') {
            return self.until(')', scope);
        }

        let name = self.word("an attribute")?;
        let resolved = match scope {
            Scope::Resource(resource_type) => resource_type.resolve(name),
            Scope::Within(parent) => parent.sub(name).map(|attribute| (attribute, None)),
        };
        let (attribute, sub) = resolved.ok_or_else(|| unknown(name))?;
        let inner = match sub {
            Some(sub) => self.comparison(sub)?,
            None if self.take('[') => self.brackets(attribute)?,
            // A complex attribute is compared by its `value`.
            None => match attribute.sub("value") {
                Some(value) => self.comparison(value)?,
                None => return self.comparison(attribute),
            },
        };
        if attribute.name == MEMBERS {
            return inner.member_ids().map(Condition::HasMember);
        }
        Ok(Condition::Within(attribute, Box::new(inner)))
    }

    /// What follows `attribute[`. Entra continues after the bracket, as in `emails[type eq "work"].value eq "…"`.
    fn brackets(&mut self, attribute: &'static Attribute) -> Result<Condition, String> {
        let inner = self.until(']', Scope::Within(attribute))?;
        if !self.take('.') {
            return Ok(inner);
        }
        let name = self.word("a sub-attribute")?;
        let sub = attribute.sub(name).ok_or_else(|| unknown(name))?;
        Ok(Condition::And(vec![inner, self.comparison(sub)?]))
    }

    fn until(&mut self, closing: char, scope: Scope) -> Result<Condition, String> {
        let inner = self.disjunction(scope)?;
        if self.take(closing) { Ok(inner) } else { Err(self.expected(&format!("`{closing}`"))) }
    }

    fn comparison(&mut self, attribute: &'static Attribute) -> Result<Condition, String> {
        let word = self.word("an operator")?.to_ascii_lowercase();
        let operator = match word.as_str() {
            "pr" => return Ok(Condition::Present(attribute)),
            "eq" | "ne" => Operator::Equal,
            "co" => Operator::Contains,
            "sw" => Operator::StartsWith,
            "ew" => Operator::EndsWith,
            _ => return Err(format!("`{word}` is not one of the operators `eq`, `ne`, `co`, `sw`, `ew` and `pr`")),
        };
        if attribute.data_type == DataType::Boolean && operator != Operator::Equal {
            return Err(format!("`{}` is a boolean: use `eq`", attribute.name));
        }
        let value = convert_one(attribute, &self.literal()?).map_err(|error| error.detail.trim_end_matches('.').to_owned())?;
        let condition = match value {
            Value::Null => Condition::Not(Box::new(Condition::Present(attribute))),
            value => Condition::Compare(attribute, operator, value),
        };
        Ok(if word == "ne" { Condition::Not(Box::new(condition)) } else { condition })
    }

    /// Entra's documentation also has strings without quotes.
    fn literal(&mut self) -> Result<Value, String> {
        self.rest = self.rest.trim_start();
        if !self.rest.starts_with('"') {
            let word = self.word("a value")?;
            return Ok(if word == "null" { Value::Null } else { word.into() });
        }
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<Value>();
        let Some(Ok(text)) = strings.next() else { return Err(self.expected("a JSON string")) };
        self.rest = &self.rest[strings.byte_offset()..];
        Ok(text)
    }

    fn word(&mut self, what: &str) -> Result<&'a str, String> {
        let (word, rest) = self.split_word();
        if word.is_empty() {
            return Err(self.expected(what));
        }
        self.rest = rest;
        Ok(word)
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        let (word, rest) = self.split_word();
        let is_next = word.eq_ignore_ascii_case(keyword);
        if is_next {
            self.rest = rest;
        }
        is_next
    }

    fn split_word(&self) -> (&'a str, &'a str) {
        let text = self.rest.trim_start();
        text.split_at(text.find([' ', '(', ')', '[', ']', '"']).unwrap_or(text.len()))
    }

    fn take(&mut self, sign: char) -> bool {
        let Some(rest) = self.rest.trim_start().strip_prefix(sign) else { return false };
        self.rest = rest;
        true
    }

    fn expected(&self, what: &str) -> String {
        match self.rest.trim() {
            "" => format!("expected {what} at its end"),
            rest => format!("expected {what} at `{}`", &rest[..rest.floor_char_boundary(40)]),
        }
    }
}

fn unknown(name: &str) -> String {
    format!("`/Schemas` has no attribute `{name}` here")
}

const FILTER_BYTES: usize = 4_096;
/// Directories send one or two.
const TERMS: usize = 32;
