//! What the record of an endpoint needs to know besides its attempts.

use tidegate_routing::EndpointId;

/// An endpoint as it is configured now.
#[derive(Clone, Copy, Debug, Default)]
pub struct Configured<'a> {
    /// Its id.
    pub id: EndpointId,
    /// Its name.
    pub name: &'a str,
    /// The slug of its provider.
    pub provider: &'a str,
    /// An operator took it out.
    pub is_drained: bool,
    /// It is far slower than usual.
    pub is_slow: bool,
    /// Its failure score moves traffic.
    pub is_failing: bool,
    /// Routing avoids it because it does not respond.
    pub is_silent: bool,
    /// Another region has confirmed its outage.
    pub is_down_elsewhere: bool,
}
