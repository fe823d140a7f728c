//! Reads the body of a POST, PUT or PATCH as what it changes. Nothing here depends on the present state of the resource.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::error::{Error, ErrorType};
use crate::operation::{Op, Operations};
use crate::path::Path;
use crate::schema::{ACTIVE, MEMBERS, ResourceType};
use crate::value::{convert_one, elements, field, parse_object};

/// What a request changes.
#[derive(Debug, Default)]
pub struct Change {
    /// For all attributes but `active` and `members`.
    pub operations: Operations,
    /// Of a user.
    pub active: Active,
    /// Of a group.
    pub members: MemberChange,
}

/// What a request says about `active`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Active {
    /// Nothing.
    #[default]
    Unchanged,
    /// Its value.
    Stated(bool),
    /// It is to have no value, which says nothing about the user.
    Removed,
}

/// The net effect of all operations on `members`. No ID is in both sets.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MemberChange {
    /// Members that are not in `added` leave.
    pub replaces: bool,
    /// IDs that are members afterwards.
    pub added: BTreeSet<String>,
    /// IDs that are no members afterwards.
    pub removed: BTreeSet<String>,
}

impl Change {
    /// Reads the resource of a POST or PUT. Its operations are meant for empty attributes. `active` and `members` change only if it has them.
    ///
    /// # Errors
    /// When the body is no such resource.
    pub fn of_resource(resource_type: ResourceType, body: &[u8]) -> Result<Self, Error> {
        let mut change = Self::default();
        change.push_fields(resource_type, Op::Replace, &parse_object(body)?)?;
        match resource_type.attributes().find(|attribute| attribute.is_required && !change.operations.has(attribute.name)) {
            Some(missing) => Err(Error::of(ErrorType::InvalidValue, format!("`{}` is required.", missing.name))),
            None => Ok(change),
        }
    }

    /// Reads the body of a PATCH.
    ///
    /// # Errors
    /// When one of its operations is not valid.
    pub fn of_patch(resource_type: ResourceType, body: &[u8]) -> Result<Self, Error> {
        let syntax = |detail| Error::of(ErrorType::InvalidSyntax, detail);
        let body = parse_object(body)?;
        let operations = field(&body, "Operations").and_then(Value::as_array).ok_or_else(|| syntax("`Operations` must be a list."))?;
        let mut change = Self::default();
        for operation in operations {
            let operation = operation.as_object().ok_or_else(|| syntax("Each of `Operations` must be an object."))?;
            let op = field(operation, "op").and_then(Value::as_str).and_then(Op::parse);
            let op = op.ok_or_else(|| syntax("`op` must be `add`, `replace` or `remove`."))?;
            let path = field(operation, "path").and_then(Value::as_str).filter(|path| !path.is_empty());
            match (op, path, field(operation, "value")) {
                (Op::Remove, None, _) => return Err(Error::of(ErrorType::NoTarget, "`remove` needs a `path`.")),
                (Op::Remove, Some(path), None) => change.push(resource_type, op, path, &Value::Null)?,
                (_, Some(path), Some(value)) => change.push(resource_type, op, path, value)?,
                (_, None, Some(Value::Object(fields))) => change.push_fields(resource_type, op, fields)?,
                _ => {
                    return Err(Error::of(
                        ErrorType::InvalidValue,
                        "`add` and `replace` need a `value`: an object, if there is no `path`.",
                    ));
                }
            }
        }
        Ok(change)
    }

    /// Each name is a path: Entra sends names such as `name.givenName`.
    fn push_fields(&mut self, resource_type: ResourceType, op: Op, fields: &Map<String, Value>) -> Result<(), Error> {
        for (path, value) in fields {
            self.push(resource_type, op, path, value)?;
        }
        Ok(())
    }

    fn push(&mut self, resource_type: ResourceType, op: Op, path: &str, value: &Value) -> Result<(), Error> {
        if let Some(schema) = resource_type.schema(path) {
            if op != Op::Remove && !value.is_null() {
                let invalid = || Error::of(ErrorType::InvalidValue, format!("`{}` must be an object.", schema.urn));
                return self.push_fields(resource_type, op, value.as_object().ok_or_else(invalid)?);
            }
            for attribute in schema.attributes {
                self.push(resource_type, Op::Remove, attribute.name, &Value::Null)?;
            }
            return Ok(());
        }

        let Some(path) = Path::parse(resource_type, path)? else { return Ok(()) };
        match path.attribute.name {
            MEMBERS => self.members.push(op, &path, value)?,
            ACTIVE if op == Op::Remove => {
                // A deactivation in the same request stands.
                if self.active == Active::Unchanged {
                    self.active = Active::Removed;
                }
            }
            ACTIVE => {
                if let Value::Bool(active) = convert_one(path.attribute, value)? {
                    self.active = Active::Stated(active);
                }
            }
            _ => self.operations.push(op, path, value)?,
        }
        Ok(())
    }
}

impl MemberChange {
    fn push(&mut self, op: Op, path: &Path, value: &Value) -> Result<(), Error> {
        let mut given = Vec::new();
        for member in elements(value) {
            let member = convert_one(path.attribute, member)?;
            let id = member["value"].as_str().ok_or_else(|| Error::of(ErrorType::InvalidValue, "Each of `members` needs a `value`."))?;
            given.push(id.to_owned());
        }
        let selected = path.filter.as_ref().map(|filter| filter.member_ids()).transpose();
        let selected = selected.map_err(|reason| Error::of(ErrorType::InvalidFilter, format!("The path cannot be used: {reason}.")))?;

        match (op, selected) {
            (Op::Add, _) => {}
            (Op::Remove | Op::Replace, Some(selected)) => self.remove(selected),
            // Entra lists those who leave. RFC 7644 would remove everybody.
            (Op::Remove, None) if !value.is_null() => self.remove(std::mem::take(&mut given)),
            (Op::Remove | Op::Replace, None) => *self = Self { replaces: true, ..Self::default() },
        }
        if op != Op::Remove {
            for id in given {
                self.removed.remove(&id);
                self.added.insert(id);
            }
        }
        Ok(())
    }

    fn remove(&mut self, ids: Vec<String>) {
        for id in ids {
            self.added.remove(&id);
            self.removed.insert(id);
        }
    }
}
