//! Applies operations to the attributes of a resource (RFC 7644, section 3.5.2).

use serde_json::{Map, Value, json};

use crate::Attributes;
use crate::error::{Error, ErrorType};
use crate::path::Path;
use crate::schema::ResourceType;
use crate::value::{check_count, convert, convert_one, elements};

/// Operations in their order. They have only attributes that are kept, so they can be stored.
#[derive(Debug, Default)]
pub struct Operations(Vec<Operation>);

#[derive(Debug)]
struct Operation {
    op: Op,
    path: Path,
    /// Of the type that the path selects.
    value: Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Op {
    Add,
    Replace,
    Remove,
}

impl Op {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        [Self::Add, Self::Replace, Self::Remove].into_iter().find(|op| op.name().eq_ignore_ascii_case(name))
    }

    fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Replace => "replace",
            Self::Remove => "remove",
        }
    }
}

impl Operations {
    /// A JSON array of `[op, path, value]`.
    pub fn to_stored(&self) -> Vec<u8> {
        let stored = self.0.iter().map(|operation| json!([operation.op.name(), operation.path.text, operation.value]));
        stored.collect::<Value>().to_string().into()
    }

    /// Reads what [`Self::to_stored`] has written.
    ///
    /// # Errors
    /// When it is something else.
    pub fn from_stored(resource_type: ResourceType, stored: &[u8]) -> Result<Self, Error> {
        let unreadable = || Error::of(ErrorType::InvalidSyntax, "The stored operations cannot be read.");
        let stored: Vec<(String, String, Value)> = serde_json::from_slice(stored).map_err(|_| unreadable())?;
        let mut operations = Self::default();
        for (op, path, value) in stored {
            let path = Path::parse(resource_type, &path)?.ok_or_else(unreadable)?;
            operations.push(Op::parse(&op).ok_or_else(unreadable)?, path, &value)?;
        }
        Ok(operations)
    }

    /// The attributes after all operations.
    ///
    /// # Errors
    /// When a filter selects nothing and does not say what to create, or an attribute gets too many values.
    pub fn apply(&self, mut attributes: Attributes) -> Result<Attributes, Error> {
        for operation in &self.0 {
            let attribute = operation.path.attribute;
            let value = attributes.entry(attribute.name).or_insert(Value::Null);
            if attribute.is_multi_valued {
                let values = operation.apply_to_list(elements(value).to_vec())?;
                check_count(attribute, values.len())?;
                *value = values.into();
            } else {
                operation.apply_to_value(value);
            }
            if is_unassigned(value) {
                attributes.shift_remove(attribute.name);
            }
        }
        Ok(attributes)
    }

    pub(crate) fn push(&mut self, op: Op, path: Path, value: &Value) -> Result<(), Error> {
        if self.0.len() >= OPERATIONS {
            return Err(Error::of(ErrorType::InvalidValue, format!("A request can change at most {OPERATIONS} attributes.")));
        }
        let value = match path.sub {
            Some(sub) => convert_one(sub, value)?,
            // Without a value, a removal removes all values. With an empty list, it removes none.
            None if op == Op::Remove && value.is_null() => Value::Null,
            None if path.filter.is_some() => convert_one(path.attribute, value)?,
            None => convert(path.attribute, value)?,
        };
        if path.attribute.is_required && (op == Op::Remove || value.as_str().is_none_or(|text| text.trim().is_empty())) {
            let error_type = if op == Op::Remove { ErrorType::Mutability } else { ErrorType::InvalidValue };
            return Err(Error::of(error_type, format!("`{}` is required, and cannot be empty.", path.attribute.name)));
        }
        self.0.push(Operation { op, path, value });
        Ok(())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|operation| operation.path.attribute.name == name)
    }
}

impl Operation {
    /// `target` is the value of a single-valued attribute, or one value of a list.
    fn apply_to_value(&self, target: &mut Value) {
        let given = if self.op == Op::Remove { Value::Null } else { self.value.clone() };
        let given = match self.path.sub {
            Some(sub) => Value::from_iter([(sub.name, given)]),
            None => given,
        };
        let Value::Object(fields) = given else {
            *target = given;
            return;
        };
        // Sub-attributes that are not named stay.
        let mut merged = target.as_object().cloned().unwrap_or_default();
        merged.extend(fields);
        *target = without_nulls(merged);
    }

    fn apply_to_list(&self, mut values: Vec<Value>) -> Result<Vec<Value>, Error> {
        let changed = if self.path.filter.is_some() || self.path.sub.is_some() {
            self.edit_values(&mut values)?
        } else {
            self.edit_list(&mut values)
        };
        // Only one value can be the primary one.
        if let Some(primary) = changed.into_iter().find(|&at| values[at]["primary"] == true) {
            for (at, value) in values.iter_mut().enumerate() {
                if at != primary && value["primary"] == true {
                    value["primary"] = false.into();
                }
            }
        }
        values.retain(|value| !is_unassigned(value));
        Ok(values)
    }

    /// Changes the values that the path selects, and returns their positions.
    fn edit_values(&self, values: &mut Vec<Value>) -> Result<Vec<usize>, Error> {
        let filter = self.path.filter.as_ref();
        let is_selected =
            |value: &Value| filter.is_none_or(|filter| value.as_object().is_some_and(|value| filter.matches(value, &|_| false)));
        let mut selected: Vec<usize> = (0..values.len()).filter(|&at| is_selected(&values[at])).collect();
        // Entra sets `emails[type eq "work"].value` also for a user who has no such address yet.
        if selected.is_empty() && self.op != Op::Remove && !self.value.is_null() {
            let no_target = || Error::of(ErrorType::NoTarget, format!("No value of `{}` matches the path.", self.path.attribute.name));
            let created = filter.map_or_else(|| Some(Map::new()), |filter| filter.example()).ok_or_else(no_target)?;
            selected.push(values.len());
            values.push(created.into());
        }
        for &at in &selected {
            self.apply_to_value(&mut values[at]);
        }
        Ok(selected)
    }

    /// Adds or removes whole values, and returns the positions of the new ones.
    fn edit_list(&self, values: &mut Vec<Value>) -> Vec<usize> {
        let given = elements(&self.value).iter().filter_map(Value::as_object).cloned().map(without_nulls);
        if self.op == Op::Replace || self.value.is_null() {
            values.clear();
        }
        let mut added = Vec::new();
        for value in given {
            if self.op == Op::Remove {
                values.retain(|known| *known != value && (value["value"].is_null() || known["value"] != value["value"]));
            } else if !values.contains(&value) {
                added.push(values.len());
                values.push(value);
            }
        }
        added
    }
}

fn without_nulls(mut fields: Map<String, Value>) -> Value {
    fields.retain(|_, value| !value.is_null());
    fields.into()
}

pub(crate) fn is_unassigned(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty)
}

/// Several times the attributes that there are. Changes of members do not count.
const OPERATIONS: usize = 200;
