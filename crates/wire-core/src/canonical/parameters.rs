//! Decides which of the client's parameters an endpoint receives, and records the dropped ones.

use smallvec::SmallVec;

use crate::{change::Change, quirks::Quirks, reasoning::Thinking, target::Target};

/// Returns parameters by name. A parameter that the endpoint or the dialect does not accept is noted and is never an error.
pub struct Parameters<'t> {
    supports: &'t dyn Fn(&str) -> bool,
    quirks: &'t Quirks,
    thinking: Thinking,
    dropped: SmallVec<&'static str, 4>,
    changed: SmallVec<Change, 2>,
}

impl<'t> Parameters<'t> {
    /// At first nothing is dropped. Which parameters are accepted can depend on the `thinking` that the client asks for.
    pub fn new(target: &Target<'t>, thinking: Thinking) -> Parameters<'t> {
        Parameters { supports: target.supports, quirks: target.quirks, thinking, dropped: SmallVec::new(), changed: SmallVec::new() }
    }

    /// `value` if the endpoint supports the parameter.
    pub fn take<T>(&mut self, name: &'static str, value: Option<T>) -> Option<T> {
        let value = value?;
        if self.supports(name) {
            return Some(value);
        }
        self.drop(name);
        None
    }

    /// Like [`Parameters::take`], but the parameter is also dropped if the rest of the request makes it `excluded`.
    pub fn take_unless<T>(&mut self, excluded: bool, name: &'static str, value: Option<T>) -> Option<T> {
        if excluded {
            self.drop_given(name, &value);
            return None;
        }
        self.take(name, value)
    }

    /// Notes a parameter that cannot be sent.
    pub fn drop(&mut self, name: &'static str) {
        if !self.dropped.contains(&name) {
            self.dropped.push(name);
        }
    }

    /// Notes a parameter that this dialect cannot express, if the client gave it.
    pub fn drop_given<T>(&mut self, name: &'static str, value: &Option<T>) {
        if value.is_some() {
            self.drop(name);
        }
    }

    /// Whether the endpoint supports the parameter.
    pub fn supports(&self, name: &str) -> bool {
        (self.supports)(name) && !self.quirks.rejects(name, || self.thinking)
    }

    /// Notes that the endpoint is asked for `field` in another way than the client used.
    pub fn change(&mut self, field: &'static str, instead: &'static str) {
        if !self.changed.iter().any(|change| change.field == field) {
            self.changed.push(Change { field, instead });
        }
    }

    /// The output limit for an endpoint that writes at most `most` tokens.
    pub fn output_limit(&mut self, asked: u32, most: Option<u32>) -> u32 {
        let Some(most) = most.filter(|most| *most < asked) else { return asked };
        self.changed.push(Change::output_limit("max_tokens"));
        most
    }

    /// What [`UpstreamRequest`](crate::UpstreamRequest) says was dropped, and what was changed.
    pub fn into_notes(self) -> (SmallVec<&'static str, 4>, SmallVec<Change, 2>) {
        (self.dropped, self.changed)
    }
}
