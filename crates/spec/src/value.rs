//! Values that people write in their own units: sizes, dates, addresses, decimals, references to secrets, names to values.

mod convert;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::path::PathBuf;

use chrono::DateTime;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use tidegate_ledger::UnixMillis;
use tidegate_runtime::api_key::{parse_digest, parse_imported_digest};

pub(crate) use convert::{As, Convert, Each};

use crate::document::suggest;

/// A size such as `64KiB`, `32MiB` or a number of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size(pub u64);

/// A decimal number kept as written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decimal(pub String);

/// Where a secret is found. The secret itself never stands in a configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum SecretRef {
    /// An environment variable.
    Env(String),
    /// A file; surrounding white space is not part of the secret.
    File(PathBuf),
    /// Sealed in the control plane, under the provider's and the credential's name.
    Sealed,
    /// No secret is sent.
    #[default]
    None,
}

/// An IP address and a port.
pub(crate) struct Address(SocketAddr);

/// A day or an RFC 3339 time, in Unix seconds.
#[derive(serde::Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Date(String);

/// The digest of an API key.
#[derive(serde::Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Digest(String);

/// The digest of a bearer token.
#[derive(serde::Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct TokenDigest(String);

/// A mapping from names to values in the order of the file.
#[derive(Debug, Clone, PartialEq)]
pub struct Named<T>(pub Vec<(String, T)>);

/// A list whose entries were read only to check them, and not kept: fifty thousand of them would take as much memory as everything else. Code that
/// needs the entries reads them again from the tree, one at a time.
#[derive(Debug)]
pub struct Checked<T>(PhantomData<T>);

/// Parses `2027-01-31` (the start of that UTC day) or an RFC 3339 time such as `2027-01-31T18:00:00+01:00`.
pub fn unix_seconds(text: &str) -> Option<u64> {
    let millis = match UnixMillis::parse_date(text) {
        Some(start) => start.0,
        None => u64::try_from(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis()).ok()?,
    };
    Some(millis / 1_000)
}

impl Size {
    fn parse(text: &str) -> Option<Size> {
        let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        let number: u64 = number.parse().ok()?;
        let factor = match unit.trim_start() {
            "" | "B" => 1,
            "KiB" => 1 << 10,
            "MiB" => 1 << 20,
            "GiB" => 1 << 30,
            "KB" | "kB" => 1_000,
            "MB" => 1_000_000,
            "GB" => 1_000_000_000,
            _ => return None,
        };
        number.checked_mul(factor).map(Size)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (unit, each) in [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
            if self.0 >= each && self.0.is_multiple_of(each) {
                return write!(f, "{}{unit}", self.0 / each);
            }
        }
        write!(f, "{}", self.0)
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Size, D::Error> {
        text(deserializer, "a size such as `32MiB`", |text| {
            Size::parse(text).ok_or("not a size\nwrite a whole number of bytes, or a number with a unit: `64KiB`, `32MiB`, `1GiB`")
        })
    }
}

impl<'de> Deserialize<'de> for Decimal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Decimal, D::Error> {
        text(deserializer, "a decimal number", |text| {
            if text.contains(',') { Err(suggest::number_with_comma(text)) } else { Ok(Decimal(text.to_owned())) }
        })
    }
}

impl<'de> Deserialize<'de> for SecretRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SecretRef, D::Error> {
        text(deserializer, "a reference such as `env:OPENAI_API_KEY`", |text| match text.split_once(':') {
            Some(("env", name)) if is_variable(name) => Ok(SecretRef::Env(name.to_owned())),
            Some(("env", _)) => Err("not the name of an environment variable\nnames are letters, digits and `_`: `env:OPENAI_API_KEY`"),
            Some(("file", "")) => Err("no path given\nwrite `file:/run/secrets/openai`"),
            Some(("file", path)) => Ok(SecretRef::File(path.into())),
            _ if text == "none" => Ok(SecretRef::None),
            _ if text == "sealed" => Ok(SecretRef::Sealed),
            _ => Err("not a reference to a secret\nsecrets do not stand in this file: write `env:NAME`, `file:/path`, or `none` for a \
                      provider without keys"),
        })
    }
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SecretRef::Env(name) => write!(f, "env:{name}"),
            SecretRef::File(path) => write!(f, "file:{}", path.display()),
            SecretRef::Sealed => f.write_str("sealed"),
            SecretRef::None => f.write_str("none"),
        }
    }
}

impl<T> Default for Named<T> {
    fn default() -> Self {
        Named(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Named<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Pairs<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Pairs<T> {
            type Value = Named<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a mapping from names to values")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Named<T>, A::Error> {
                let mut pairs = Vec::with_capacity(map.size_hint().unwrap_or_default());
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Named(pairs))
            }
        }

        deserializer.deserialize_map(Pairs(PhantomData))
    }
}

impl<T> Default for Checked<T> {
    fn default() -> Self {
        Checked(PhantomData)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Checked<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Items<T> {
            type Value = Checked<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Checked<T>, A::Error> {
                while list.next_element::<T>()?.is_some() {}
                Ok(Checked(PhantomData))
            }
        }

        deserializer.deserialize_seq(Items(PhantomData))
    }
}

impl JsonSchema for Size {
    fn schema_name() -> Cow<'static, str> {
        "Size".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["string", "integer"],
            "description": "A size: bytes, or a whole number with `KiB`, `MiB`, `GiB`, `KB`, `MB` or `GB`.",
            "pattern": "^[0-9]+ ?(B|KiB|MiB|GiB|KB|kB|MB|GB)?$",
            "minimum": 0,
            "examples": ["32MiB", 65536],
        })
    }
}

impl JsonSchema for Decimal {
    fn schema_name() -> Cow<'static, str> {
        "Decimal".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["string", "number"],
            "description": "A decimal number, read exactly.",
            "pattern": "^\\+?([0-9]+\\.?[0-9]*|\\.[0-9]+)([eE][+-]?[0-9]+)?$",
            "minimum": 0,
            "examples": ["0.15", 2.5],
        })
    }
}

impl JsonSchema for SecretRef {
    fn schema_name() -> Cow<'static, str> {
        "SecretRef".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "Where a secret is found: `env:NAME`, `file:/path`, or `none`; `sealed` for one that the control plane has.",
            "pattern": "^(env:[A-Za-z_][A-Za-z0-9_]*|file:.+|none|sealed)$",
            "examples": ["env:OPENAI_API_KEY", "file:/run/secrets/openai"],
        })
    }
}

impl<T: JsonSchema> JsonSchema for Named<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("Named_{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        BTreeMap::<String, T>::json_schema(generator)
    }
}

impl<T: JsonSchema> JsonSchema for Checked<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        Vec::<T>::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Vec::<T>::json_schema(generator)
    }
}

impl Convert<u64> for Size {
    fn convert(self) -> Result<u64, String> {
        Ok(self.0)
    }

    fn written(bytes: &u64) -> Option<String> {
        Some(Size(*bytes).to_string())
    }
}

impl Convert<usize> for Size {
    fn convert(self) -> Result<usize, String> {
        // More than the address space means "unlimited" on this machine.
        Ok(usize::try_from(self.0).unwrap_or(usize::MAX))
    }

    fn written(bytes: &usize) -> Option<String> {
        Some(Size(*bytes as u64).to_string())
    }
}

impl Convert<SocketAddr> for Address {
    fn convert(self) -> Result<SocketAddr, String> {
        Ok(self.0)
    }

    fn written(address: &SocketAddr) -> Option<String> {
        Some(address.to_string())
    }
}

impl Convert<u64> for Date {
    fn convert(self) -> Result<u64, String> {
        unix_seconds(&self.0).ok_or_else(|| format!("`{}` is not a date\nwrite `2027-01-31` or `2027-01-31T18:00:00Z`", self.0))
    }
}

impl Convert<[u8; 32]> for TokenDigest {
    fn convert(self) -> Result<[u8; 32], String> {
        let help = "write `blake3:` and 64 hex digits, as printed by `tidegate key new`; never the token itself";
        parse_digest(&self.0).ok_or_else(|| format!("not the digest of a token\n{help}"))
    }
}

impl Convert<[u8; 32]> for Digest {
    fn convert(self) -> Result<[u8; 32], String> {
        let help = "write `blake3:` and 64 hex digits, as printed by `tidegate key new`; never the key itself";
        parse_digest(&self.0).or_else(|| parse_imported_digest(&self.0)).ok_or_else(|| format!("not the digest of a key\n{help}"))
    }
}

impl<T, C: FromIterator<(String, T)>> Convert<C> for Named<T> {
    fn convert(self) -> Result<C, String> {
        Ok(self.0.into_iter().collect())
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        text(deserializer, "an address such as `127.0.0.1:8080`", |text| {
            text.parse()
                .map(Address)
                .map_err(|_| "not an address with a port\nwrite an IP address and a port: `127.0.0.1:8080` or `[::]:8443`")
        })
    }
}

impl JsonSchema for Address {
    fn schema_name() -> Cow<'static, str> {
        "Address".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "An IP address and a port.",
            "pattern": ":[0-9]{1,5}$",
            "examples": ["127.0.0.1:8080", "[::]:8443"],
        })
    }
}

fn is_variable(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !name.starts_with(|c: char| c.is_ascii_digit())
}

/// Reads a scalar as text and parses it; the error's further lines are advice.
pub(crate) fn text<'de, D: Deserializer<'de>, T, P: fmt::Display>(
    deserializer: D,
    expected: &'static str,
    parse: impl FnOnce(&str) -> Result<T, P>,
) -> Result<T, D::Error> {
    struct Text<F>(&'static str, F);

    impl<T, P: fmt::Display, F: FnOnce(&str) -> Result<T, P>> Visitor<'_> for Text<F> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
            (self.1)(text).map_err(E::custom)
        }
    }

    deserializer.deserialize_str(Text(expected, parse))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_dates_and_moments() {
        for (text, seconds) in [
            ("1970-01-01", 0),
            ("2000-02-29", 951_782_400),
            ("2027-01-31T00:00:00Z", 1_801_353_600),
            ("2027-01-31T01:00:00+01:00", 1_801_353_600),
            ("2027-01-30 18:30:00.250-05:30", 1_801_353_600),
        ] {
            assert_eq!(unix_seconds(text), Some(seconds), "{text}");
        }
    }

    #[test]
    fn rejects_what_is_no_moment() {
        for text in ["", "2027", "2027-02-29", "2027-13-01", "2027-01-31T00:00:00", "2027-01-31T24:00:00Z", "1969-12-31", "31.1.2027"] {
            assert_eq!(unix_seconds(text), None, "{text}");
        }
    }

    #[test]
    fn sizes_know_both_families_of_units() {
        for (text, bytes) in [("1024", 1024), ("64KiB", 65_536), ("32 MiB", 33_554_432), ("1kB", 1_000), ("1GB", 1_000_000_000)] {
            assert_eq!(Size::parse(text), Some(Size(bytes)), "{text}");
        }
        for text in ["", "KiB", "1 TB", "1.5MiB", "99999999999999999GiB"] {
            assert_eq!(Size::parse(text), None, "{text}");
        }
    }
}
