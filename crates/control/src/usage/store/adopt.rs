//! Prepares the usage totals of `tidegate serve` for the cluster that restores its backup.
//!
//! The server's edge never reports to that cluster, which would otherwise wait for it. Budgets count per region, so the totals of a server whose
//! region has no name move to the region of the restoring node.

use std::io;

use prost::Message;
use tidegate_history::totals::Totals;
use tidegate_proto::v1::UsageEdge;

use super::{layout, write};

/// The name of the edge of `tidegate serve`, by which a restore recognizes the backup of a server.
pub const SERVER_EDGE: &str = "serve";

/// Does nothing to the store of a mesh.
pub(super) fn adopt(totals: &Totals, region: &str) -> io::Result<()> {
    let edges: Vec<UsageEdge> = totals.read(|reader| reader.records().all(&[layout::EDGE]))?;
    if edges.is_empty() || edges.iter().any(|edge| edge.name != SERVER_EDGE) {
        return Ok(());
    }
    totals.write(|writer| {
        // Nodes that join then copy the totals, and not the batches, which are as the server wrote them.
        write::flush(writer)?;
        while writer.head.trimmed < writer.head.flushed {
            let oldest = layout::batch(writer.records(), writer.head.trimmed + 1)?;
            write::trim(writer, &oldest)?;
        }
        for mut edge in edges {
            writer.remove(&layout::edge_key(&edge))?;
            edge.stopped = true;
            if edge.region == UNNAMED {
                region.clone_into(&mut edge.region);
            }
            writer.put(&layout::edge_key(&edge), &edge.encode_to_vec())?;
        }
        if region != UNNAMED {
            writer.move_region(UNNAMED, region)?;
            writer.put(&layout::renamed_key(UNNAMED), &[])?;
        }
        Ok(())
    })
}

/// The default of `region`.
const UNNAMED: &str = "local";
