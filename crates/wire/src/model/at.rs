//! The path of a value in a request, for error messages.

use std::fmt;

use crate::model::error::RequestError;

/// The path of a value in the request, for error messages. The text is built only when there is an error.
#[derive(Clone, Copy)]
pub(crate) enum At<'p> {
    Top(&'p str),
    JsonField(&'p At<'p>, &'p str),
    Element(&'p At<'p>, usize),
}

impl At<'_> {
    /// An error about the value at this path.
    pub(crate) fn invalid(&self, what: impl fmt::Display) -> RequestError {
        RequestError::invalid(self.to_string(), format!("`{self}` {what}"))
    }
}

impl fmt::Display for At<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Top(name) => f.write_str(name),
            Self::JsonField(of, name) => write!(f, "{of}.{name}"),
            Self::Element(of, index) => write!(f, "{of}[{index}]"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_named_as_they_are_written() {
        let contents = At::Top("contents");
        let part = "functionCall";
        let place = At::Element(&contents, 2);
        assert_eq!(At::JsonField(&place, part).to_string(), "contents[2].functionCall");
    }
}
