//! The batches that an edge has left when it stopped while no control node responded. The other edges of its region send them.

use bytes::Bytes;
use prost::Message;
use redis::cmd;
use tidegate_proto::v1::UsageBatch;
use tidegate_quota::StoreError;

use super::{RegionLedger, parsed};

impl RegionLedger {
    /// Leaves these batches to other edges. Doing that twice does no harm.
    pub async fn leave(&self, batches: &[UsageBatch]) -> Result<(), StoreError> {
        for some in batches.chunks(AT_ONCE) {
            let encoded: Vec<Vec<u8>> = some.iter().map(UsageBatch::encode_to_vec).collect();
            self.link.run("leave usage", cmd("RPUSH").arg(self.unsent_key()).arg(encoded)).await?;
        }
        Ok(())
    }

    /// The oldest of those that were left, as they are stored.
    pub async fn left_behind(&self) -> Result<Vec<Bytes>, StoreError> {
        let response = self.link.run("read left usage", cmd("LRANGE").arg(self.unsent_key()).arg(0).arg(AT_ONCE - 1)).await?;
        Ok(parsed::<Vec<Vec<u8>>>("read left usage", response)?.into_iter().map(Bytes::from).collect())
    }

    /// Removes one that control nodes have.
    pub async fn forget_left(&self, batch: &[u8]) -> Result<(), StoreError> {
        self.link.run("remove left usage", cmd("LREM").arg(self.unsent_key()).arg(1).arg(batch)).await.map(drop)
    }

    fn unsent_key(&self) -> String {
        format!("{}:unsent", self.prefix)
    }
}

/// About 1 MB.
const AT_ONCE: usize = 16;
