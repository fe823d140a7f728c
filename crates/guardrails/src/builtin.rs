//! The names of the built-in detectors. Their code is in [`crate::detect`].

use serde::Deserialize;

/// A built-in detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Builtin {
    /// API keys and tokens of a known format, random values that are assigned to a name such as `secret`, and passwords in URLs.
    ApiKey,
    /// Private keys in PEM, OpenSSH, PGP, PuTTY or age format.
    PrivateKey,
    /// Payment card numbers with a valid check digit.
    CardNumber,
    /// IBANs with their country's length and valid check digits.
    Iban,
    /// E-mail addresses.
    Email,
    /// Phone numbers in international or North American notation.
    Phone,
}

impl Builtin {
    /// Every detector.
    pub const ALL: [Self; 6] = [Self::ApiKey, Self::PrivateKey, Self::CardNumber, Self::Iban, Self::Email, Self::Phone];

    /// The name in configuration files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ApiKey => "api_key",
            Self::PrivateKey => "private_key",
            Self::CardNumber => "card_number",
            Self::Iban => "iban",
            Self::Email => "email",
            Self::Phone => "phone",
        }
    }

    /// Whether its values are digits that can be part of other values by chance. Such a detector yields to all others.
    pub(crate) fn is_numeric(self) -> bool {
        matches!(self, Self::CardNumber | Self::Iban | Self::Phone)
    }
}

/// A set of built-in detectors.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Builtins(u8);

impl Builtins {
    pub(crate) fn contains(self, builtin: Builtin) -> bool {
        self.0 & (1 << builtin as u8) != 0
    }
}

impl FromIterator<Builtin> for Builtins {
    fn from_iter<I: IntoIterator<Item = Builtin>>(builtins: I) -> Self {
        Self(builtins.into_iter().fold(0, |set, builtin| set | (1 << builtin as u8)))
    }
}
