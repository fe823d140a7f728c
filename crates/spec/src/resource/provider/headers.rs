//! The headers of a provider: fixed texts, secrets, and values that come from the request.

use std::fmt;

use http::{HeaderName, HeaderValue};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use secrecy::SecretString;
use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, Visitor, value::MapAccessDeserializer};
use serde_json::{Value, json};
use tidegate_ledger::tags;
use tidegate_proto::header_secret;

use crate::document::TEXT_OR_MAPPING;
use crate::value::{SecretRef, text};

/// The value of a header, as it is written.
#[derive(Debug, Clone)]
pub enum Header {
    /// Sent as it is.
    Text(String),
    /// Read like a credential.
    Secret(SecretRef),
    /// Differs from request to request.
    Variable {
        /// Where it comes from.
        source: HeaderSource,
        /// For a request that has no such value.
        default: Option<String>,
    },
}

/// What a header can say about a request. None of it is secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeaderSource {
    /// The client's header of the same name.
    Client,
    /// The organization that pays.
    Organisation,
    /// The team.
    Workspace,
    /// The ID of the API key, as in usage.
    Key,
    /// The subject of whoever has the token or the personal key.
    Person,
    /// `gen-…`.
    RequestId,
    /// The cost tag of this name.
    Tag(String),
}

/// The headers of a provider that are not in [`ProviderInfo::extra_headers`], which has the fixed texts.
#[derive(Debug, Clone, Default)]
pub struct ProviderHeaders {
    /// With their values.
    pub secret: Vec<(HeaderName, SecretString)>,
    /// Those that each attempt fills in.
    pub variable: Vec<VariableHeader>,
}

/// A header whose value comes from the request.
#[derive(Debug, Clone)]
pub struct VariableHeader {
    /// Its name.
    pub name: HeaderName,
    /// Where its value comes from.
    pub source: HeaderSource,
    /// For a request that has no such value. Without it, the header is left out.
    pub default: Option<HeaderValue>,
}

impl Header {
    /// Its part of the provider's destination, whose digest is stored.
    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::Text(text) => json!(text),
            // 0.6.0 took a reference as a text.
            Self::Secret(reference) => json!(reference.to_string()),
            Self::Variable { source, default } => json!([source.to_string(), default]),
        }
    }
}

/// A secret, or a value that comes from the request.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FullHeader {
    /// Where its secret value is found.
    secret: Option<SecretRef>,
    /// What it says about the request: `workspace`, `organisation`, `key`, `person`, `request_id` or `tag:NAME`. `client` forwards the
    /// client's header of the same name.
    from: Option<HeaderSource>,
    /// With `from`: the value for a request that has none, such as a probe. If unset, the header is left out.
    default: Option<String>,
}

impl<'de> Deserialize<'de> for Header {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Header;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a text, a reference such as `env:NAME`, or a mapping with `from`")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Header, E> {
                // Validation reports a reference that is not valid. 0.6.0 may have stored it as a text.
                match SecretRef::deserialize(de::value::StrDeserializer::<E>::new(text)) {
                    Ok(reference) if header_secret::is_reference(text) => Ok(Header::Secret(reference)),
                    Ok(_) | Err(_) => Ok(Header::Text(text.to_owned())),
                }
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Header, A::Error> {
                match FullHeader::deserialize(MapAccessDeserializer::new(map))? {
                    FullHeader { secret: Some(reference), from: None, default: None } if reference != SecretRef::None => {
                        Ok(Header::Secret(reference))
                    }
                    FullHeader { secret: None, from: Some(source), default } => Ok(Header::Variable { source, default }),
                    _ => Err(de::Error::custom("a header has either a `secret` or a `from`\nwrite `env:NAME`, or `{ from: workspace }`")),
                }
            }

            fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Header, D::Error> {
                deserializer.deserialize_any(self)
            }
        }

        deserializer.deserialize_newtype_struct(TEXT_OR_MAPPING, Either)
    }
}

impl JsonSchema for Header {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Header".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "description": "A text, a reference to a secret, or a mapping.",
            "anyOf": [{ "type": "string" }, generator.subschema_for::<FullHeader>()],
        })
    }
}

impl<'de> Deserialize<'de> for HeaderSource {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        text(deserializer, "a source such as `workspace`", |text| match text {
            "client" => Ok(Self::Client),
            "organisation" | "organization" => Ok(Self::Organisation),
            "workspace" => Ok(Self::Workspace),
            "key" => Ok(Self::Key),
            "person" => Ok(Self::Person),
            "request_id" => Ok(Self::RequestId),
            _ => text.strip_prefix("tag:").filter(|name| tags::is_name(name)).map(|name| Self::Tag(name.to_owned())).ok_or(
                "not a value that a header can have\nallowed: `workspace`, `organisation`, `key`, `person`, `request_id`, `client`, \
                 and `tag:` with the name of a cost tag",
            ),
        })
    }
}

impl fmt::Display for HeaderSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client => f.write_str("client"),
            Self::Organisation => f.write_str("organisation"),
            Self::Workspace => f.write_str("workspace"),
            Self::Key => f.write_str("key"),
            Self::Person => f.write_str("person"),
            Self::RequestId => f.write_str("request_id"),
            Self::Tag(name) => write!(f, "tag:{name}"),
        }
    }
}

impl JsonSchema for HeaderSource {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "HeaderSource".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({ "type": "string", "pattern": "^(client|organi[sz]ation|workspace|key|person|request_id|tag:.+)$" })
    }
}
