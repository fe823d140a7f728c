//! Errors for files and directories that cannot be used. They add the path and a suggested fix to the operating system's error.

use std::io::{self, ErrorKind};
use std::path::Path;

/// The same error, with what it is about and what to do.
#[must_use]
pub fn named(what: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what} {}: {}", path.display(), with_remedy(error)))
}

/// The same error, with what to do. For errors that are shown with their place already.
#[must_use]
pub fn with_remedy(error: &io::Error) -> io::Error {
    let remedy = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "make room on its disk",
        ErrorKind::ReadOnlyFilesystem => "mount its disk for writing, or name another one",
        ErrorKind::PermissionDenied => "give it to the user that Tidegate runs as, or name another one",
        ErrorKind::NotFound => "make the directory that it is in",
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => "there is a file of that name: remove it, or name another directory",
        kind => return io::Error::new(kind, error.to_string()),
    };
    io::Error::new(error.kind(), format!("{error}: {remedy}"))
}

/// Whether the disk is full, so that waiting or making room helps.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}
