//! Summarizes the cells by vendor and outcome, and lists each distinct fault with the places where it occurred.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use tidegate_provider_sim::Invoice;

use super::cell::{Cell, CellOutcome};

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

    /// Cells in which the edge did not charge what the vendor billed.
    pub fn differences(&self) -> impl Iterator<Item = &Cell> {
        self.cells.iter().filter(|cell| cell.difference.is_some())
    }
}

impl fmt::Display for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut providers: BTreeMap<&str, [usize; COLUMNS.len()]> = BTreeMap::new();
        for cell in &self.cells {
            let counts = providers.entry(&cell.served.provider).or_default();
            counts[column(&cell.outcome)] += 1;
            counts[COLUMNS.len() - 1] += usize::from(cell.difference.is_some());
        }
        write!(formatter, "{:<18}", "provider")?;
        COLUMNS.iter().try_for_each(|name| write!(formatter, "{name:>14}"))?;
        for (provider, counts) in &providers {
            write!(formatter, "\n{provider:<18}")?;
            counts.iter().try_for_each(|count| write!(formatter, "{count:>14}"))?;
        }
        writeln!(formatter)?;
        for ((provider, ask, fault), models) in self.grouped() {
            let models: Vec<&str> = models.into_iter().collect();
            write!(formatter, "\n{provider}: {ask}: {fault}\n    {}", models.join(", "))?;
        }
        self.write_differences(formatter)?;
        self.write_totals(formatter)
    }
}

impl Table {
    /// One example for each provider and wish.
    fn write_differences(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut grouped: BTreeMap<(&str, &str), (&str, BTreeSet<&str>)> = BTreeMap::new();
        for cell in self.differences() {
            let example = cell.difference.as_deref().unwrap_or_default();
            grouped.entry((&cell.served.provider, cell.ask)).or_insert((example, BTreeSet::new())).1.insert(&cell.served.model);
        }
        grouped.into_iter().try_for_each(|((provider, ask), (example, models))| {
            write!(formatter, "\n{provider}: {ask}: the charge differs: {example}\n    {}", Vec::from_iter(models).join(", "))
        })
    }

    fn write_totals(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
        for cell in &self.cells {
            for kind in cell.invoices.iter().flat_map(Invoice::kinds).collect::<BTreeSet<_>>() {
                *kinds.entry(kind).or_default() += 1;
            }
        }
        let kinds: Vec<String> = kinds.iter().map(|(kind, cells)| format!("{kind} {cells}")).collect();
        let billed = self.cells.iter().filter(|cell| !cell.invoices.is_empty()).count();
        writeln!(formatter, "\n\ncells by what their invoices hold: {}", kinds.join(", "))?;
        write!(
            formatter,
            "{} cells, {billed} with an invoice; ledger and invoice differ in {}",
            self.cells.len(),
            self.differences().count()
        )
    }

    fn grouped(&self) -> BTreeMap<(&str, &str, String), BTreeSet<&str>> {
        let mut grouped: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for cell in self.faults() {
            let (kind, text) = match &cell.outcome {
                CellOutcome::VendorRejected(text) => ("the vendor refuses", text),
                CellOutcome::Silent(text) => ("in silence", text),
                CellOutcome::Withheld(text) => ("withheld", text),
                CellOutcome::Unnamed(text) => ("no field named", text),
                CellOutcome::Broken(text) => ("broken", text),
                CellOutcome::Served | CellOutcome::Nearest(_) | CellOutcome::Rejected | CellOutcome::Unknown | CellOutcome::PassedOn => {
                    continue;
                }
            };
            // The vendor knows the model by the last part of its slug.
            let upstream = cell.served.model.rsplit('/').next().unwrap_or_default();
            let fault = format!("{kind}: {}", text.replace(&cell.served.model, "MODEL").replace(upstream, "MODEL"));
            grouped.entry((cell.served.provider.as_str(), cell.ask, fault)).or_default().insert(&cell.served.model);
        }
        grouped
    }
}

fn column(outcome: &CellOutcome) -> usize {
    match outcome {
        CellOutcome::Served => 0,
        CellOutcome::Nearest(_) => 1,
        CellOutcome::Rejected => 2,
        CellOutcome::Unknown => 3,
        CellOutcome::PassedOn => 4,
        CellOutcome::VendorRejected(_) => 5,
        CellOutcome::Silent(_) => 6,
        CellOutcome::Withheld(_) => 7,
        CellOutcome::Unnamed(_) => 8,
        CellOutcome::Broken(_) => 9,
    }
}

/// The outcomes, and last the cells of any outcome whose charge differs from the invoice.
const COLUMNS: [&str; 11] = [
    "as asked",
    "nearest",
    "refused by us",
    "not known",
    "native 400",
    "VENDOR'S 400",
    "IN SILENCE",
    "WITHHELD",
    "NO FIELD",
    "BROKEN",
    "WRONG CHARGE",
];
