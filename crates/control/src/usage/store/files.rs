//! The files in the store's directory.
//!
//! SQLite finds a database's write-ahead log by the database's name, so an open one cannot be renamed or replaced. Each copy of a whole store
//! therefore gets the next number, and the highest number is the store.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use tidegate_history::database;
use tidegate_history::totals::Totals;

pub(super) struct Files(PathBuf);

impl Files {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.0
    }

    /// Opens or creates the store's database, and deletes those that it has replaced.
    pub(super) fn open_newest(&self) -> io::Result<Totals> {
        let mut numbers = self.numbers()?;
        let totals = Totals::open(&self.numbered(numbers.pop().unwrap_or(1)))?;
        for replaced in numbers {
            database::remove(&self.numbered(replaced))?;
        }
        Ok(totals)
    }

    /// An empty database for a copy. It replaces one that was not completed.
    pub(super) fn incoming(&self) -> io::Result<Totals> {
        fs::create_dir_all(&self.0)?;
        self.discard_incoming()?;
        Totals::open(&self.0.join(INCOMING))
    }

    pub(super) fn discard_incoming(&self) -> io::Result<()> {
        database::remove(&self.0.join(INCOMING))
    }

    pub(super) fn use_incoming(&self, incoming: Totals) -> io::Result<()> {
        incoming.close()?;
        self.make_newest(INCOMING)
    }

    /// Keeps a copy until [`Self::use_staged`].
    pub(super) fn stage_incoming(&self, incoming: Totals) -> io::Result<()> {
        incoming.close()?;
        tidegate_durable::rename(&self.0.join(INCOMING), &self.0.join(STAGED))
    }

    pub(super) fn unstage(&self) -> io::Result<()> {
        fs::remove_file(self.0.join(STAGED))
    }

    /// Makes what a restore has left the store.
    pub(super) fn use_staged(&self) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        if self.0.join(STAGED).exists() {
            // Otherwise the store would be derived from it again.
            self.remove_format_1()?;
            self.make_newest(STAGED)?;
        } else if self.0.join(STAGED_FORMAT_1).exists() {
            tidegate_durable::rename(&self.0.join(STAGED_FORMAT_1), &self.format_1())?;
        }
        Ok(())
    }

    /// The store of 0.6.0.
    pub(super) fn format_1(&self) -> PathBuf {
        self.0.join("usage.redb")
    }

    pub(super) fn incoming_format_1(&self) -> PathBuf {
        self.0.join("incoming.redb")
    }

    pub(super) fn remove_format_1(&self) -> io::Result<()> {
        database::remove(&self.format_1())
    }

    fn make_newest(&self, name: &str) -> io::Result<()> {
        let number = self.numbers()?.pop().unwrap_or(0) + 1;
        tidegate_durable::rename(&self.0.join(name), &self.numbered(number))
    }

    /// In order.
    fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let name = entry?.file_name();
            numbers.extend(name.to_str().and_then(|name| name.strip_prefix("totals-")?.strip_suffix(".db")?.parse::<u64>().ok()));
        }
        numbers.sort();
        Ok(numbers)
    }

    fn numbered(&self, number: u64) -> PathBuf {
        self.0.join(format!("totals-{number}.db"))
    }
}

const INCOMING: &str = "incoming.db";
const STAGED: &str = "restored.db";
const STAGED_FORMAT_1: &str = "restored.redb";
