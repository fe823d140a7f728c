//! Reads the items of a list that is separated by commas, so that `A, B` means `A,B`.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Arg, Command};

/// Gives its parser an item without the spaces around it.
#[derive(Debug, Clone)]
pub(crate) struct ListItem<P>(pub(crate) P);

impl<P: TypedValueParser> TypedValueParser for ListItem<P> {
    type Value = P::Value;

    fn parse_ref(&self, command: &Command, argument: Option<&Arg>, value: &OsStr) -> Result<Self::Value, clap::Error> {
        self.0.parse_ref(command, argument, value.to_str().map_or(value, |text| OsStr::new(text.trim())))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}
