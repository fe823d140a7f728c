//! Checks whether a value fits a JSON Schema (draft 7, and what later drafts added for arrays), in a limited number of steps.
//!
//! Schemas come from clients. A compiled validator is faster if one schema is used for many values, but a schema of a few hundred bytes can keep
//! it busy for years, or exhaust its stack. Here a schema is walked once, and every step is counted. What cannot be decided (patterns, external
//! references, too many steps) is [`Fit::Unknown`], and stays so through `not` and `oneOf`.

use serde_json::{Map, Number, Value};

/// The order matters: "all of" is the lowest result, and "any of" the highest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fit {
    No,
    Unknown,
    Yes,
}

impl From<bool> for Fit {
    fn from(fits: bool) -> Self {
        if fits { Self::Yes } else { Self::No }
    }
}

impl std::ops::Not for Fit {
    type Output = Self;

    fn not(self) -> Self {
        match self {
            Self::No => Self::Yes,
            Self::Unknown => Self::Unknown,
            Self::Yes => Self::No,
        }
    }
}

/// Whether `value` fits `schema`. The number of steps is taken from `steps`, which several values may share.
pub(super) fn fits(schema: &Value, value: &Value, steps: &mut u32) -> Fit {
    Walk { root: schema, steps, depth: 0 }.schema(schema, value)
}

struct Walk<'a> {
    root: &'a Value,
    steps: &'a mut u32,
    depth: u32,
}

type Object = Map<String, Value>;

impl Walk<'_> {
    fn schema(&mut self, schema: &Value, value: &Value) -> Fit {
        if !self.spend(1) {
            return Fit::Unknown;
        }
        let keywords = match schema {
            Value::Object(keywords) => keywords,
            Value::Bool(any) => return (*any).into(),
            _ => return Fit::Unknown,
        };
        // OpenAPI's keyword, which Gemini's schemas use.
        if value.is_null() && keywords.get("nullable").is_some_and(|is| is == true) {
            return Fit::Yes;
        }
        // Each keyword may have to read each field.
        if self.depth == DEEPEST
            || !self.spend(keywords.len() * size(value))
            || (value.is_object() && !self.spend(keywords.len() * text_steps(value)))
        {
            return Fit::Unknown;
        }
        self.depth += 1;
        let fit = match keywords.get("$ref") {
            // In draft 7, keywords next to a reference are ignored.
            Some(reference) => self.referred(reference, value),
            None => all(keywords, |(keyword, rule)| self.keyword(keywords, keyword, rule, value)),
        };
        self.depth -= 1;
        fit
    }

    fn referred(&mut self, reference: &Value, value: &Value) -> Fit {
        // Resolving a pointer allocates for each of its segments.
        if !self.spend(reference.as_str().map_or(0, str::len) / 8) {
            return Fit::Unknown;
        }
        let root = self.root;
        let target = reference.as_str().and_then(|reference| root.pointer(reference.strip_prefix('#')?));
        target.map_or(Fit::Unknown, |target| self.schema(target, value))
    }

    /// Checks one keyword. A keyword that does not apply to this kind of value, or that has no effect, is always fulfilled.
    fn keyword(&mut self, beside: &Object, keyword: &str, rule: &Value, value: &Value) -> Fit {
        match (keyword, value) {
            ("type", _) if !self.spend(size(rule) - 1) => Fit::Unknown,
            ("type", _) => is_of_type(rule, value),
            ("enum", _) => self.each(rule, |walk, values| any(values, |one| walk.same(one, value))),
            ("const", _) => self.same(rule, value),
            ("allOf", _) => self.each(rule, |walk, schemas| all(schemas, |schema| walk.schema(schema, value))),
            ("anyOf", _) => self.each(rule, |walk, schemas| any(schemas, |schema| walk.schema(schema, value))),
            ("oneOf", _) => self.each(rule, |walk, schemas| walk.one_of(schemas, value)),
            ("not", _) => !self.schema(rule, value),
            ("if", _) => self.condition(beside, rule, value),
            ("minimum", Value::Number(number)) => compare(rule, number, |value, bound| value >= bound),
            ("maximum", Value::Number(number)) => compare(rule, number, |value, bound| value <= bound),
            ("exclusiveMinimum", Value::Number(number)) => compare(rule, number, |value, bound| value > bound),
            ("exclusiveMaximum", Value::Number(number)) => compare(rule, number, |value, bound| value < bound),
            ("multipleOf", Value::Number(number)) => rule.as_number().map_or(Fit::Unknown, |step| is_multiple(number, step)),
            ("minLength", Value::String(text)) => self.length(rule, text, |length, bound| length >= bound),
            ("maxLength", Value::String(text)) => self.length(rule, text, |length, bound| length <= bound),
            ("pattern", Value::String(_)) => Fit::Unknown,
            (_, Value::Array(items)) => self.array_keyword(beside, keyword, rule, items),
            (_, Value::Object(fields)) => self.object_keyword(beside, keyword, rule, fields, value),
            ("$dynamicRef" | "$recursiveRef", _) => Fit::Unknown,
            _ => Fit::Yes,
        }
    }

    fn array_keyword(&mut self, beside: &Object, keyword: &str, rule: &Value, items: &[Value]) -> Fit {
        let placed = |keyword| beside.get(keyword).and_then(Value::as_array).map(Vec::len);
        let rest = |from: usize| items.get(from..).unwrap_or_default();
        match (keyword, rule) {
            ("items" | "prefixItems", Value::Array(schemas)) => all(schemas.iter().zip(items), |(schema, item)| self.schema(schema, item)),
            ("items", _) => all(rest(placed("prefixItems").unwrap_or(0)), |item| self.schema(rule, item)),
            ("additionalItems", _) => placed("items").map_or(Fit::Yes, |placed| all(rest(placed), |item| self.schema(rule, item))),
            ("contains", _) if beside.contains_key("minContains") || beside.contains_key("maxContains") => Fit::Unknown,
            ("contains", _) => any(items, |item| self.schema(rule, item)),
            ("minItems", _) => count(rule, items.len(), |length, bound| length >= bound),
            ("maxItems", _) => count(rule, items.len(), |length, bound| length <= bound),
            ("uniqueItems", Value::Bool(true)) if !self.spend(items.len() * items.len()) => Fit::Unknown,
            ("uniqueItems", Value::Bool(true)) => {
                all(items.iter().enumerate(), |(at, item)| all(rest(at + 1), |other| !self.same(item, other)))
            }
            ("unevaluatedItems" | "$dynamicRef" | "$recursiveRef", _) => Fit::Unknown,
            _ => Fit::Yes,
        }
    }

    fn object_keyword(&mut self, beside: &Object, keyword: &str, rule: &Value, fields: &Object, value: &Value) -> Fit {
        match (keyword, rule) {
            ("properties", Value::Object(schemas)) => {
                let given = fields.iter().filter_map(|(name, field)| Some((schemas.get(name)?, field)));
                all(given, |(schema, field)| self.schema(schema, field))
            }
            ("additionalProperties", _) => {
                let known = beside.get("properties").and_then(Value::as_object);
                let others = fields.iter().filter(|(name, _)| known.is_none_or(|known| !known.contains_key(*name)));
                // The field may be allowed by a pattern, which is not checked.
                let least = if beside.contains_key("patternProperties") { Fit::Unknown } else { Fit::No };
                all(others, |(_, field)| self.schema(rule, field).max(least))
            }
            ("patternProperties", Value::Object(patterns)) if !patterns.is_empty() && !fields.is_empty() => Fit::Unknown,
            ("propertyNames", _) => all(fields.keys(), |name| self.schema(rule, &Value::String(name.clone()))),
            ("required", Value::Array(names)) => self.has_all(names, fields),
            ("minProperties", _) => count(rule, fields.len(), |length, bound| length >= bound),
            ("maxProperties", _) => count(rule, fields.len(), |length, bound| length <= bound),
            ("dependencies" | "dependentRequired" | "dependentSchemas", _) if !self.spend(size(rule)) || !self.spend(text_steps(rule)) => {
                Fit::Unknown
            }
            ("dependencies" | "dependentRequired" | "dependentSchemas", Value::Object(rules)) => {
                all(rules.iter().filter(|(name, _)| fields.contains_key(*name)), |(_, rule)| match rule {
                    Value::Array(names) => self.has_all(names, fields),
                    schema => self.schema(schema, value),
                })
            }
            ("unevaluatedProperties" | "$dynamicRef" | "$recursiveRef", _) => Fit::Unknown,
            _ => Fit::Yes,
        }
    }

    fn each(&mut self, rule: &Value, judge: impl FnOnce(&mut Self, &[Value]) -> Fit) -> Fit {
        rule.as_array().map_or(Fit::Unknown, |schemas| judge(self, schemas))
    }

    fn one_of(&mut self, schemas: &[Value], value: &Value) -> Fit {
        let mut fitting = 0;
        let mut unknown = false;
        for schema in schemas {
            match self.schema(schema, value) {
                Fit::Yes => fitting += 1,
                Fit::Unknown => unknown = true,
                Fit::No => {}
            }
        }
        match fitting {
            0 | 1 if unknown => Fit::Unknown,
            fitting => (fitting == 1).into(),
        }
    }

    fn condition(&mut self, beside: &Object, condition: &Value, value: &Value) -> Fit {
        let holds = self.schema(condition, value);
        let mut branch = |name| beside.get(name).map_or(Fit::Yes, |schema| self.schema(schema, value));
        match holds {
            Fit::Yes => branch("then"),
            Fit::No => branch("else"),
            Fit::Unknown => {
                let fit = branch("then");
                if branch("else") == fit { fit } else { Fit::Unknown }
            }
        }
    }

    /// Whether two values are equal as JSON, in which `1` equals `1.0`.
    fn same(&mut self, one: &Value, other: &Value) -> Fit {
        if !self.spend(size(one).min(size(other))) || (size(one) == size(other) && !self.spend(text_steps(one))) {
            return Fit::Unknown;
        }
        match (one, other) {
            (Value::Number(one), Value::Number(other)) if one.is_f64() || other.is_f64() => (one.as_f64() == other.as_f64()).into(),
            (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
                all(one.iter().zip(other), |(one, other)| self.same(one, other))
            }
            (Value::Object(one), Value::Object(other)) if one.len() == other.len() => {
                all(one, |(name, one)| other.get(name).map_or(Fit::No, |other| self.same(one, other)))
            }
            (Value::Array(_), Value::Array(_)) | (Value::Object(_), Value::Object(_)) => Fit::No,
            _ => (one == other).into(),
        }
    }

    fn has_all(&mut self, names: &[Value], fields: &Object) -> Fit {
        if !self.spend(names.len()) || !self.spend(names.iter().filter_map(Value::as_str).map(str::len).sum::<usize>() / BYTES_PER_STEP) {
            return Fit::Unknown;
        }
        names.iter().filter_map(Value::as_str).all(|name| fields.contains_key(name)).into()
    }

    /// Checks a length, in characters.
    fn length(&mut self, rule: &Value, text: &str, holds: impl Fn(u64, u64) -> bool) -> Fit {
        if self.spend(text.len() / BYTES_PER_STEP) { count(rule, text.chars().count(), holds) } else { Fit::Unknown }
    }

    /// Whether the budget covers `steps`. A refusal costs one step, so that no loop runs for free.
    fn spend(&mut self, steps: usize) -> bool {
        let left = u32::try_from(steps).ok().and_then(|steps| self.steps.checked_sub(steps));
        *self.steps = left.unwrap_or(self.steps.saturating_sub(1));
        left.is_some()
    }
}

/// The lowest of all results. Stops at the first item that does not fit.
fn all<T>(items: impl IntoIterator<Item = T>, mut judge: impl FnMut(T) -> Fit) -> Fit {
    let mut least = Fit::Yes;
    for item in items {
        least = least.min(judge(item));
        if least == Fit::No {
            break;
        }
    }
    least
}

/// The highest of all results. Stops at the first item that fits.
fn any<T>(items: impl IntoIterator<Item = T>, mut judge: impl FnMut(T) -> Fit) -> Fit {
    !all(items, |item| !judge(item))
}

fn is_of_type(rule: &Value, value: &Value) -> Fit {
    match rule {
        Value::String(name) => is_named(name, value),
        Value::Array(names) => any(names, |name| name.as_str().map_or(Fit::Unknown, |name| is_named(name, value))),
        _ => Fit::Unknown,
    }
}

fn is_named(name: &str, value: &Value) -> Fit {
    match name {
        "object" => value.is_object().into(),
        "array" => value.is_array().into(),
        "string" => value.is_string().into(),
        "boolean" => value.is_boolean().into(),
        "null" => value.is_null().into(),
        "number" => value.is_number().into(),
        // `1.0` is an integer, too.
        "integer" => value.as_number().is_some_and(|number| number.as_f64().is_some_and(|number| number.fract() == 0.0)).into(),
        _ => Fit::Unknown,
    }
}

fn compare(rule: &Value, number: &Number, holds: impl Fn(f64, f64) -> bool) -> Fit {
    number.as_f64().zip(rule.as_f64()).map_or(Fit::Unknown, |(value, bound)| holds(value, bound).into())
}

fn count(rule: &Value, length: usize, holds: impl Fn(u64, u64) -> bool) -> Fit {
    rule.as_u64().map_or(Fit::Unknown, |bound| holds(length as u64, bound).into())
}

fn is_multiple(number: &Number, step: &Number) -> Fit {
    if let (Some(number), Some(step @ 1..)) = (number.as_i64(), step.as_i64()) {
        return (number % step == 0).into();
    }
    // 0.3 must count as a multiple of 0.1, although floating-point division gives a slightly different result.
    let times = number.as_f64().zip(step.as_f64()).filter(|(_, step)| *step > 0.0).map(|(number, step)| number / step);
    times.map_or(Fit::Unknown, |times| ((times - times.round()).abs() <= times.abs().max(1.0) * ROUNDING).into())
}

/// Number of fields of a value, at least 1.
fn size(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.len().max(1),
        Value::Object(fields) => fields.len().max(1),
        _ => 1,
    }
}

/// The steps for hashing or comparing a string, or the field names of an object. Pay for the [`size`] of the value first.
fn text_steps(value: &Value) -> usize {
    let bytes = match value {
        Value::String(text) => text.len(),
        Value::Object(fields) => fields.keys().map(String::len).sum(),
        _ => 0,
    };
    bytes / BYTES_PER_STEP
}

/// Steps for all calls of one response: they take a few milliseconds at most. A usual call needs a few hundred.
pub(super) const STEPS: u32 = 100_000;
/// Deepest nesting of schemas, including references; serde reads no value that is deeper.
const DEEPEST: u32 = 128;
/// Number of bytes whose characters are counted in one step.
const BYTES_PER_STEP: usize = 64;
/// Allowed relative error of a quotient, because of rounding.
const ROUNDING: f64 = 1e-9;

#[cfg(test)]
mod tests;
