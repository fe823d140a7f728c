//! The events of a recorded stream, compressed as they arrive. Each repeats some 200 bytes around one token, and a stream is open for minutes.

use std::cell::Cell;
use std::io;

use bytes::Bytes;
use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::CParameter;

#[derive(Default)]
pub(super) struct Events {
    /// Zstandard frames, one after the other. They are independent, so no stream keeps the state of a compressor.
    frames: Vec<u8>,
    /// What follows them: less than one block.
    pending: Vec<u8>,
    /// Without compression.
    len: usize,
}

impl Events {
    pub(super) fn push(&mut self, mut chunk: &[u8]) -> io::Result<()> {
        self.len += chunk.len();
        self.pending.reserve_exact(BLOCK_BYTES - self.pending.len());
        while let Some((rest_of_block, later)) = chunk.split_at_checked(BLOCK_BYTES - self.pending.len()) {
            self.pending.extend_from_slice(rest_of_block);
            self.frames.extend(compress(&self.pending)?);
            self.pending.clear();
            chunk = later;
        }
        self.pending.extend_from_slice(chunk);
        Ok(())
    }

    pub(super) fn uncompressed_bytes(&self) -> usize {
        self.len
    }

    /// The memory that it has allocated. This never falls.
    pub(super) fn allocated_bytes(&self) -> usize {
        self.frames.capacity() + self.pending.capacity()
    }

    pub(super) fn decompress(&self) -> io::Result<Bytes> {
        let mut all = Vec::with_capacity(self.len);
        Decompressor::new()?.decompress_to_buffer(&self.frames, &mut all)?;
        all.extend_from_slice(&self.pending);
        Ok(all.into())
    }
}

fn compress(block: &[u8]) -> io::Result<Vec<u8>> {
    thread_local! {
        /// Creating one takes longer than compressing a block.
        static COMPRESSOR: Cell<Option<Compressor<'static>>> = const { Cell::new(None) };
    }
    let mut compressor = COMPRESSOR.take().map_or_else(|| Compressor::new(LEVEL), Ok)?;
    compressor.set_parameter(CParameter::HashLog(HASH_LOG))?;
    let frame = compressor.compress(block)?;
    COMPRESSOR.set(Some(compressor));
    Ok(frame)
}

const BLOCK_BYTES: usize = 4_096;
/// A negative level skips the Huffman coding, which is slow to set up for a small block.
const LEVEL: i32 = -1;
/// Matches are in the previous event, so a table of 4 KiB finds them.
const HASH_LOG: u32 = 10;
