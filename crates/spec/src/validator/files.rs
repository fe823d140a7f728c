//! Which files a configuration may make this process read.
//!
//! Whoever writes a process's own file can read its other files anyway. Whoever writes replicated configuration cannot.

use std::path::{Component, Path, PathBuf};

use super::Validator;
use crate::document::Place;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Files<'a> {
    /// The configuration is this process's own file.
    Any,
    /// Replicated configuration on an edge, with its `control.allowed_files`.
    Allowed(Option<&'a [PathBuf]>),
    /// Replicated configuration that is only checked. Not even the existence of a file may show in the result.
    Unread,
}

impl Files<'_> {
    pub(super) fn allows_secret(self, path: &Path) -> bool {
        match self {
            Files::Any => true,
            Files::Allowed(allowed) => {
                !path.components().any(|part| part == Component::ParentDir)
                    && allowed.unwrap_or_default().iter().any(|allowed| is_within(path, allowed))
            }
            Files::Unread => false,
        }
    }
}

impl Validator<'_> {
    /// A private key is never sent, but it lends its identity: that of the mesh would open the control plane.
    pub(crate) fn why_not_certificate(&self, path: &Path) -> Option<String> {
        (!self.allows_any_certificate && !self.files.allows_secret(path)).then(|| not_allowed(path))
    }

    /// The path of a CA file, if this process may read it. Its content is never sent, so an edge without a list allows any.
    pub(crate) fn ca_file(&mut self, path: &Path, place: Place<'_>) -> Option<PathBuf> {
        match self.files {
            Files::Unread => None,
            Files::Allowed(Some(_)) if !self.files.allows_secret(path) => {
                self.error(place, not_allowed(path), "add it there, or name another file");
                None
            }
            Files::Any | Files::Allowed(_) => Some(path.to_owned()),
        }
    }
}

/// A symbolic link may lead anywhere within the directory, as those of a Kubernetes volume do. A listed file may be any link.
fn is_within(path: &Path, allowed: &Path) -> bool {
    let stays_inside = || match path.canonicalize() {
        Ok(real) => allowed.canonicalize().is_ok_and(|allowed| real.starts_with(allowed)),
        // Reading it fails too, with a better message.
        Err(_) => true,
    };
    path == allowed || (path.starts_with(allowed) && stays_inside())
}

pub(super) fn not_allowed(path: &Path) -> String {
    format!("{} is not in `control.allowed_files` of this edge", path.display())
}
