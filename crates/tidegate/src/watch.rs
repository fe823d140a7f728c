//! Detects file changes by polling. A Kubernetes volume swaps a symlink 2 levels up, which kernel notifications on the file itself never
//! report.
//!
//! A file that is being written is not read until it has stayed the same for a while: many editors and `cp` empty it first, and half a file
//! is often still valid, but incomplete.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The configuration file and the secrets it refers to.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    files: Vec<Watched>,
    /// A file has new content, and this was not reported yet.
    changed: bool,
}

#[derive(Debug)]
struct Watched {
    path: PathBuf,
    /// What the cheap look saw; `None` when the file could not be looked at.
    look: Option<FileStamp>,
    /// How many more looks must see the same before the content is read; 0 when it was read.
    unsettled: u32,
    /// BLAKE3 of the content when it was last read.
    digest: Option<[u8; 32]>,
}

/// What a file system says without reading the file. Symlinks are followed, so that a swapped link shows.
#[derive(Debug, PartialEq, Eq)]
struct FileStamp {
    target: PathBuf,
    modified: Option<SystemTime>,
    length: u64,
}

impl Watch {
    /// Watches a configuration file; changes count from its present content on.
    pub(crate) fn new(config: &Path) -> Watch {
        Watch { files: vec![Watched::new(config.to_owned())], changed: false }
    }

    /// Watches these files besides the configuration, and no others.
    pub(crate) fn follow(&mut self, files: &[PathBuf]) {
        let known = self.files.split_off(self.files.len().min(1));
        let mut known: Vec<Option<Watched>> = known.into_iter().map(Some).collect();
        for path in files {
            // A file that is watched already keeps what was seen of it, so that a change since then is noticed.
            let seen = known.iter_mut().find(|file| file.as_ref().is_some_and(|file| file.path == *path)).and_then(Option::take);
            self.files.push(seen.unwrap_or_else(|| Watched::new(path.clone())));
        }
    }

    /// The configuration file.
    pub(crate) fn config(&self) -> &Path {
        self.files.first().map_or(Path::new(""), |file| &file.path)
    }

    /// The files are about to be read: only later changes count.
    pub(crate) fn mark_read(&mut self) {
        for file in &mut self.files {
            *file = Watched::new(std::mem::take(&mut file.path));
        }
        self.changed = false;
    }

    /// Looks at all files. Returns true once when the content of any file has changed and no file is being written.
    pub(crate) fn look(&mut self) -> bool {
        for file in &mut self.files {
            self.changed |= file.look();
        }
        let settled = self.files.iter().all(|file| file.unsettled == 0);
        settled && std::mem::take(&mut self.changed)
    }
}

impl Watched {
    fn new(path: PathBuf) -> Watched {
        let look = FileStamp::at(&path).ok();
        let digest = digest_of(&path);
        Watched { path, look, unsettled: 0, digest }
    }

    /// Whether the file has stopped changing and its content differs from when it was last read.
    fn look(&mut self) -> bool {
        let look = FileStamp::at(&self.path).ok();
        // A file that is gone for a moment is being replaced. One that stays away settles like any other change.
        if look != self.look {
            self.look = look;
            self.unsettled = STILL_LOOKS;
            return false;
        }
        if self.unsettled == 0 {
            return false;
        }
        self.unsettled -= 1;
        if self.unsettled > 0 {
            return false;
        }
        let digest = digest_of(&self.path);
        std::mem::replace(&mut self.digest, digest) != digest
    }
}

impl FileStamp {
    fn at(path: &Path) -> io::Result<FileStamp> {
        let target = path.canonicalize()?;
        let metadata = target.metadata()?;
        Ok(FileStamp { modified: metadata.modified().ok(), length: metadata.len(), target })
    }
}

/// How often the files are to be looked at.
pub(crate) const POLL: Duration = Duration::from_secs(1);
/// With one look per second: a copy over a network may stall for one second, but hardly for two.
const STILL_LOOKS: u32 = 2;

/// Reads the file incrementally: a configuration may have tens of megabytes.
fn digest_of(path: &Path) -> Option<[u8; 32]> {
    let file = std::fs::File::open(path).ok()?;
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(file).ok()?;
    Some(*hasher.finalize().as_bytes())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// Looks until the files must have settled, and returns how often a change was reported.
    fn settle(watch: &mut Watch) -> usize {
        (0..=STILL_LOOKS + 1).filter(|_| watch.look()).count()
    }

    #[test]
    fn a_file_counts_when_it_has_stood_still() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        let secret = directory.path().join("secret");
        fs::write(&path, "whole").unwrap();
        fs::write(&secret, "old").unwrap();
        let mut watch = Watch::new(&path);
        watch.follow(std::slice::from_ref(&secret));
        fs::write(&secret, "new").unwrap();
        for length in 0..10 {
            fs::write(&path, "x".repeat(length)).unwrap();
            assert!(!watch.look(), "emptied, and longer at each look: {length}");
        }
        assert_eq!(settle(&mut watch), 1, "one change for all that was written meanwhile");
        fs::write(&path, "").unwrap();
        assert!(!watch.look());
        fs::write(&path, "x".repeat(9)).unwrap();
        assert_eq!(settle(&mut watch), 0, "what it was before");
    }

    #[test]
    fn content_counts_and_not_the_time_stamp() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        fs::write(&path, "a").unwrap();
        let mut watch = Watch::new(&path);
        assert!(!watch.look());
        fs::write(&path, "ab").unwrap();
        assert_eq!(settle(&mut watch), 1, "a change is reported once");
        let file = fs::File::options().write(true).open(&path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(settle(&mut watch), 0, "touched, with the same content");
    }

    #[test]
    fn what_was_read_when_asked_is_not_read_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        fs::write(&path, "old").unwrap();
        let mut watch = Watch::new(&path);
        fs::write(&path, "newer").unwrap();
        assert!(!watch.look());
        watch.mark_read();
        assert_eq!(settle(&mut watch), 0);
        fs::write(&path, "newest").unwrap();
        assert_eq!(settle(&mut watch), 1);
    }

    #[test]
    fn a_swapped_symlink_is_a_change() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        for (version, text) in [("v1", "old"), ("v2", "new")] {
            fs::create_dir(at(version)).unwrap();
            fs::write(at(version).join("tidegate.yaml"), text).unwrap();
        }
        symlink("v1", at("..data")).unwrap();
        symlink("..data/tidegate.yaml", at("tidegate.yaml")).unwrap();
        let mut watch = Watch::new(&at("tidegate.yaml"));
        assert!(!watch.look());
        symlink("v2", at("..tmp")).unwrap();
        fs::rename(at("..tmp"), at("..data")).unwrap();
        assert_eq!(settle(&mut watch), 1);
    }

    #[test]
    fn a_file_that_is_missing_for_a_moment_is_one_change() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path().join("a");
        let secret = directory.path().join("b");
        fs::write(&config, "a").unwrap();
        fs::write(&secret, "old").unwrap();
        let mut watch = Watch::new(&config);
        watch.follow(std::slice::from_ref(&secret));
        fs::remove_file(&secret).unwrap();
        assert!(!watch.look());
        fs::write(&secret, "rotated").unwrap();
        watch.follow(std::slice::from_ref(&secret));
        assert_eq!(settle(&mut watch), 1, "also when the list was renewed in between");
    }

    #[test]
    fn a_deleted_file_is_a_change_and_so_is_its_return() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        fs::write(&path, "a").unwrap();
        let mut watch = Watch::new(&path);
        fs::remove_file(&path).unwrap();
        assert_eq!(settle(&mut watch), 1);
        fs::write(&path, "a").unwrap();
        assert_eq!(settle(&mut watch), 1);
    }

    #[test]
    fn a_file_that_appears_is_a_change() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path().join("a");
        let secret = directory.path().join("b");
        fs::write(&config, "a").unwrap();
        let mut watch = Watch::new(&config);
        watch.follow(std::slice::from_ref(&secret));
        assert!(!watch.look());
        fs::write(&secret, "at last").unwrap();
        assert_eq!(settle(&mut watch), 1);
    }
}
