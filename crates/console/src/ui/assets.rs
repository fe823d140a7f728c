//! The static files that are built into the binary, and the Content Security Policy that allows only them.

use std::sync::LazyLock;

pub(crate) struct Asset {
    pub(crate) name: &'static str,
    pub(crate) content_type: &'static str,
    pub(crate) text: &'static str,
}

pub(crate) const STYLE: Asset =
    Asset { name: "console.css", content_type: "text/css; charset=utf-8", text: include_str!("../../assets/console.css") };
pub(crate) const SCRIPT: Asset =
    Asset { name: "console.js", content_type: "text/javascript; charset=utf-8", text: include_str!("../../assets/console.js") };
pub(crate) const ICON: Asset = Asset { name: "icon.svg", content_type: "image/svg+xml", text: include_str!("../../assets/icon.svg") };
pub(crate) const ALL: [Asset; 3] = [STYLE, SCRIPT, ICON];

/// The Content Security Policy. It ends with `connect-src`, to which the playground adds the edge.
pub(crate) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; form-action 'self'; \
    base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; connect-src 'self'";

/// Changes with the content of any file, so that browsers can cache them forever.
pub(crate) fn version() -> &'static str {
    static VERSION: LazyLock<String> =
        LazyLock::new(|| blake3::hash(ALL.map(|asset| asset.text).concat().as_bytes()).to_hex()[..10].to_owned());
    &VERSION
}
