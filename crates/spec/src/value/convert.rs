//! Fields whose written form is not their type: `#[serde(with = "As::<Size>")] pub body_bytes: usize`.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// A written form of `T`.
pub(crate) trait Convert<T> {
    /// The first line of an error says what is wrong, and further lines say what to do.
    fn convert(self) -> Result<T, String>;

    /// How a default is shown in the schema. `None` leaves it to the field's doc comment.
    fn written(_: &T) -> Option<String> {
        None
    }
}

/// Reads a field as `W`, which is also its schema, and converts it.
pub(crate) struct As<W>(PhantomData<W>);

impl<W> As<W> {
    pub(crate) fn deserialize<'de, T, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error>
    where
        W: Deserialize<'de> + Convert<T>,
    {
        W::deserialize(deserializer)?.convert().map_err(de::Error::custom)
    }

    /// `schemars` calls this for defaults, and leaves out those that fail.
    pub(crate) fn serialize<T, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        W: Convert<T>,
    {
        W::written(value).ok_or_else(|| ser::Error::custom("no written form"))?.serialize(serializer)
    }
}

impl<W: Convert<T>, T> Convert<Option<T>> for Option<W> {
    fn convert(self) -> Result<Option<T>, String> {
        self.map(W::convert).transpose()
    }
}

/// An item of a list that is converted while the list is read, so that an error points at the item: `As<Vec<Each<W, T>>>`.
pub(crate) struct Each<W, T>(pub(crate) T, PhantomData<W>);

impl<'de, W: Deserialize<'de> + Convert<T>, T> Deserialize<'de> for Each<W, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        As::<W>::deserialize(deserializer).map(|value| Self(value, PhantomData))
    }
}

impl<W, T> Convert<Vec<T>> for Vec<Each<W, T>> {
    fn convert(self) -> Result<Vec<T>, String> {
        Ok(self.into_iter().map(|item| item.0).collect())
    }
}

impl<W: JsonSchema> JsonSchema for As<W> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        W::schema_name()
    }

    /// With the id of `W`, the generator would take `W` for a recursive type.
    fn schema_id() -> Cow<'static, str> {
        format!("As<{}>", W::schema_id()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<W>()
    }
}

impl<W: JsonSchema, T> JsonSchema for Each<W, T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        W::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        format!("Each<{}>", W::schema_id()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<W>()
    }
}
