//! The secret of a provider's header. It is sealed, bound and replaced like a credential, under the name `header:NAME`.

/// The name under which the secret of this header is stored.
#[must_use]
pub fn name(header: &str) -> String {
    format!("{PREFIX}{}", header.to_ascii_lowercase())
}

/// The header that a secret of this name is for. `None` for a credential.
#[must_use]
pub fn header(name: &str) -> Option<&str> {
    name.strip_prefix(PREFIX)
}

/// Whether the text of a header says where its secret is found.
#[must_use]
pub fn is_reference(text: &str) -> bool {
    text.starts_with("env:") || text.starts_with("file:")
}

const PREFIX: &str = "header:";
