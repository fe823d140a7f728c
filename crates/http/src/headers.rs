//! Read access to headers, whichever type holds them.

use http::HeaderMap;

/// The headers of a message.
pub trait Headers {
    /// The first value of the header with this name, which is in lower case; `None` also if the value is no text.
    fn text(&self, name: &str) -> Option<&str>;
}

impl Headers for HeaderMap {
    fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.to_str().ok()
    }
}
