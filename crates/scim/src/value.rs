//! Converts what a client has sent to the type of its attribute.

use serde_json::{Map, Value};

use crate::error::{Error, ErrorType};
use crate::schema::{Attribute, DataType};

/// The body of a request, which must be a JSON object.
pub(crate) fn parse_object(body: &[u8]) -> Result<Map<String, Value>, Error> {
    // The message of a type error would quote the body.
    match serde_json::from_slice(body) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(Error::of(ErrorType::InvalidSyntax, "The body must be a JSON object.")),
        Err(error) => Err(Error::of(ErrorType::InvalidSyntax, format!("The body is not valid JSON: {error}."))),
    }
}

/// A field, in any letter case.
pub(crate) fn field<'a>(object: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    object.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// The elements of an array, or else the value itself. Null has none.
pub(crate) fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Array(elements) => elements,
        Value::Null => &[],
        _ => std::slice::from_ref(value),
    }
}

/// The whole value of an attribute, which is an array if that is multi-valued.
pub(crate) fn convert(attribute: &Attribute, value: &Value) -> Result<Value, Error> {
    if !attribute.is_multi_valued {
        return convert_one(attribute, value);
    }
    check_count(attribute, elements(value).len())?;
    elements(value).iter().map(|element| convert_one(attribute, element)).collect()
}

/// One value of an attribute. Null stays, also in a sub-attribute, where it removes that.
pub(crate) fn convert_one(attribute: &Attribute, value: &Value) -> Result<Value, Error> {
    let invalid = |expected: &str| Error::of(ErrorType::InvalidValue, format!("`{}` must be {expected}.", attribute.name));
    match (&attribute.data_type, value) {
        (_, Value::Null) => Ok(Value::Null),
        // Entra wraps some single values as `[{"value": …}]`.
        (_, Value::Array(elements)) => match &elements[..] {
            [] => Ok(Value::Null),
            [only] => convert_one(attribute, only),
            _ => Err(invalid("a single value")),
        },
        (DataType::Complex(_), Value::Object(fields)) => {
            let known = fields.iter().filter_map(|(name, value)| Some((attribute.sub(name)?, value)));
            known.map(|(sub, value)| Ok((sub.name, convert_one(sub, value)?))).collect()
        }
        // Entra sends a manager as their ID alone.
        (DataType::Complex(_), _) => {
            let sub = attribute.sub("value").ok_or_else(|| invalid("an object"))?;
            Ok(Value::from_iter([(sub.name, convert_one(sub, value)?)]))
        }
        (_, Value::Object(fields)) => convert_one(attribute, field(fields, "value").ok_or_else(|| invalid("a simple value"))?),
        (DataType::Boolean, Value::Bool(_)) => Ok(value.clone()),
        (DataType::Boolean, Value::String(text)) if text.eq_ignore_ascii_case("true") => Ok(true.into()),
        (DataType::Boolean, Value::String(text)) if text.eq_ignore_ascii_case("false") => Ok(false.into()),
        (DataType::Boolean, _) => Err(invalid("true or false")),
        (_, Value::String(text)) if text.len() > STRING_BYTES => Err(invalid(&format!("at most {STRING_BYTES} bytes long"))),
        (_, Value::String(_)) => Ok(value.clone()),
        (_, Value::Number(number)) => Ok(number.to_string().into()),
        (_, Value::Bool(_)) => Err(invalid("a string")),
    }
}

pub(crate) fn check_count(attribute: &Attribute, count: usize) -> Result<(), Error> {
    if count > VALUES {
        return Err(Error::of(ErrorType::InvalidValue, format!("`{}` can have at most {VALUES} values.", attribute.name)));
    }
    Ok(())
}

/// Entra's longest attribute, a street address, has 1,024 characters.
const STRING_BYTES: usize = 4_096;
/// Most values of a multi-valued attribute, other than the members of a group.
const VALUES: usize = 20;
