//! The cells by vendor and outcome, and each fault once with where it was met.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::cell::{Cell, Outcome};

/// All cells so far.
#[derive(Debug, Default)]
pub struct Table {
    cells: Vec<Cell>,
}

impl Table {
    /// Adds a cell.
    pub fn add(&mut self, cell: Cell) {
        self.cells.push(cell);
    }

    /// Cells whose outcome is a fault of the edge.
    pub fn faults(&self) -> impl Iterator<Item = &Cell> {
        self.cells.iter().filter(|cell| !cell.outcome.is_good())
    }
}

impl fmt::Display for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut providers: BTreeMap<&str, [usize; COLUMNS.len()]> = BTreeMap::new();
        for cell in &self.cells {
            providers.entry(&cell.served.provider).or_default()[column(&cell.outcome)] += 1;
        }
        write!(formatter, "{:<18}", "provider")?;
        COLUMNS.iter().try_for_each(|name| write!(formatter, "{name:>16}"))?;
        for (provider, counts) in &providers {
            write!(formatter, "\n{provider:<18}")?;
            counts.iter().try_for_each(|count| write!(formatter, "{count:>16}"))?;
        }
        writeln!(formatter)?;
        for ((provider, ask, fault), models) in self.grouped() {
            let models: Vec<&str> = models.into_iter().collect();
            write!(formatter, "\n{provider}: {ask}: {fault}\n    {}", models.join(", "))?;
        }
        Ok(())
    }
}

impl Table {
    fn grouped(&self) -> BTreeMap<(&str, &str, String), BTreeSet<&str>> {
        let mut grouped: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for cell in self.faults() {
            let (kind, text) = match &cell.outcome {
                Outcome::VendorRefused(text) => ("the vendor refuses", text),
                Outcome::Silent(text) => ("in silence", text),
                Outcome::Unnamed(text) => ("no field named", text),
                Outcome::Broken(text) => ("broken", text),
                Outcome::CatalogEndpoint | Outcome::Nearest(_) | Outcome::Refused | Outcome::Unknown => continue,
            };
            // The vendor knows the model by the last part of its slug.
            let upstream = cell.served.model.rsplit('/').next().unwrap_or_default();
            let fault = format!("{kind}: {}", text.replace(&cell.served.model, "MODEL").replace(upstream, "MODEL"));
            grouped.entry((cell.served.provider.as_str(), cell.ask, fault)).or_default().insert(&cell.served.model);
        }
        grouped
    }
}

fn column(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::CatalogEndpoint => 0,
        Outcome::Nearest(_) => 1,
        Outcome::Refused => 2,
        Outcome::Unknown => 3,
        Outcome::VendorRefused(_) => 4,
        Outcome::Silent(_) => 5,
        Outcome::Unnamed(_) => 6,
        Outcome::Broken(_) => 7,
    }
}

const COLUMNS: [&str; 8] = ["as asked", "nearest", "refused by us", "not known", "VENDOR'S 400", "IN SILENCE", "NO FIELD", "BROKEN"];
