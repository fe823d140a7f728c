//! Prepares the usage totals of `tidegate serve` for the cluster that restores its backup.
//!
//! The server's edge never reports to that cluster, which would otherwise wait for it. Budgets count per region, so the totals of a server whose
//! region has no name move to the region of the restoring node.

use std::io;

use tidegate_ledger::{Facet, Facets};
use tidegate_proto::v1::{RollupRow, UsageEdge, UsageEmpty};

use super::layout::{self, Series, Table};
use super::write::{OpenStore, Writer};

/// The name of the edge of `tidegate serve`, by which a restore recognizes the backup of a server.
pub const SERVER_EDGE: &str = "serve";

/// Does nothing to the store of a mesh.
pub(super) fn adopt(open: &mut OpenStore, region: &str) -> io::Result<()> {
    let edges: Vec<UsageEdge> = open.view.read().table.messages(layout::EDGE)?;
    if edges.is_empty() || edges.iter().any(|edge| edge.name != SERVER_EDGE) {
        return Ok(());
    }
    open.write(|writer| {
        // Nodes that join then copy the totals, and not the batches, which are as the server wrote them.
        writer.flush()?;
        while writer.head.trimmed < writer.head.flushed {
            let oldest = layout::batch(&writer.table, writer.head.trimmed + 1)?;
            writer.trim(&oldest)?;
        }
        for mut edge in edges {
            writer.remove(&layout::edge_key(&edge.region, &edge.name))?;
            edge.stopped = true;
            if edge.region == UNNAMED {
                region.clone_into(&mut edge.region);
            }
            writer.put(&layout::edge_key(&edge.region, &edge.name), &edge)?;
        }
        if region != UNNAMED {
            for series in [Series::Hours, Series::Days, Series::Lifetime, Series::Users, Series::Items] {
                move_rows(writer, series, region)?;
            }
            writer.put(&layout::renamed_key(UNNAMED), &UsageEmpty {})?;
        }
        Ok(())
    })
}

/// Adds each row of the unnamed region to the same row of `region`, and removes it.
fn move_rows(writer: &mut Writer<'_>, series: Series, region: &str) -> io::Result<()> {
    let (mut first, last) = layout::under(vec![series as u8]).into_inner();
    loop {
        let mut keys = Vec::new();
        writer.table.scan(&(first..=last.clone()), &mut |key, _| {
            keys.extend(series.parse(key).1.any(|name| name == (Facet::Region, UNNAMED)).then(|| key.to_vec()));
            Ok(keys.len() < MOVED_AT_ONCE)
        })?;
        for key in &keys {
            let (number, names) = series.parse(key);
            let mut facets = Facets::default();
            names.for_each(|(facet, name)| *facets.get_mut(facet) = if facet == Facet::Region { region } else { name }.into());
            let moved = series.key(number, &facets);
            let mut totals = writer.totals(key)?;
            totals += writer.totals(&moved)?;
            writer.remove(key)?;
            writer.put(&moved, &RollupRow::from(&totals))?;
        }
        let Some(reached) = keys.pop() else { return Ok(()) };
        first = reached;
    }
}

/// The default of `region`.
const UNNAMED: &str = "local";
/// Bounds the memory for keys.
const MOVED_AT_ONCE: usize = 20_000;
