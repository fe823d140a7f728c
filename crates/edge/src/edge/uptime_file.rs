//! Keeps a standalone edge's uptime report beside its journal. In a mesh, the control plane has it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidegate_health::record::Archive;
use tidegate_journal::frame::{self, Frame};
use tidegate_proto::v1::ProviderArchive;
use tidegate_runtime::Shutdown;
use tokio::time::timeout;

use crate::shared::Shared;

/// The report of the previous process. A file that cannot be read is set aside.
pub(super) fn load(directory: &Path) -> Archive {
    let path = directory.join(NAME);
    read(&path).unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            let is_kept = tidegate_durable::rename(&path, &path.with_extension("unusable")).is_ok();
            tracing::warn!(%error, file = %path.display(), is_kept, "cannot read the uptime report; a new one begins");
        }
        Archive::default()
    })
}

/// Saves the report when it has changed, until the stop is requested, and then once more.
pub(super) async fn keep(shared: Arc<Shared>, directory: PathBuf, stop: Shutdown) {
    let mut saved = Vec::new();
    loop {
        let is_stopping = timeout(SAVE_EVERY, stop.requested()).await.is_ok();
        let bytes = encode(&shared.health.uptime.archive());
        if bytes != saved {
            let path = directory.join(NAME);
            let write = move || tidegate_durable::replace(&path, &bytes, tidegate_durable::Readers::Everybody).map(|()| bytes);
            match tidegate_runtime::spawn_blocking(write).await.map_err(io::Error::other).flatten() {
                Ok(bytes) => saved = bytes,
                // The journal reports a disk that fails.
                Err(error) => tracing::debug!(%error, "the uptime report was not saved"),
            }
        }
        if is_stopping {
            return;
        }
    }
}

fn encode(archive: &Archive) -> Vec<u8> {
    let mut bytes = Vec::new();
    for provider in archive.to_proto() {
        frame::append(&mut bytes, &provider);
    }
    bytes
}

fn read(path: &Path) -> io::Result<Archive> {
    let mut file = io::Cursor::new(std::fs::read(path)?);
    let mut providers = Vec::new();
    loop {
        match frame::read(&mut file)? {
            Frame::Whole { payload, .. } => providers.push(ProviderArchive::decode(payload.as_slice())?),
            Frame::End => return Ok(Archive::from_proto(providers)),
            Frame::Torn => return Err(io::Error::new(io::ErrorKind::InvalidData, "it is damaged")),
        }
    }
}

const NAME: &str = "uptime";
/// The report grows by whole minutes.
const SAVE_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_report_comes_back_and_a_damaged_one_is_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(NAME);
        assert!(load(folder.path()).to_proto().is_empty());
        let of_provider = |name: &str| ProviderArchive { slug: name.into(), region: "eu".into(), ..ProviderArchive::default() };
        let archive = Archive::from_proto(vec![of_provider("a"), of_provider("b")]);
        let bytes = encode(&archive);

        std::fs::write(&path, &bytes).unwrap();
        assert_eq!(load(folder.path()).to_proto(), [of_provider("a"), of_provider("b")]);
        std::fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
        assert!(load(folder.path()).to_proto().is_empty());
        assert!(path.with_extension("unusable").exists());
    }
}
