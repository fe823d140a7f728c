//! Compresses and encrypts the values that leave the process, and binds each to its name.
//!
//! Format 1 is the byte 1, a 24-byte nonce, and XChaCha20-Poly1305 of a zstd frame.

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};

use super::Name;

pub(crate) struct Cipher(XChaCha20Poly1305);

impl Cipher {
    pub(crate) fn new(secret: &[u8; 32]) -> Self {
        Self(XChaCha20Poly1305::new(&blake3::derive_key("tidegate 2026 storage encryption", secret).into()))
    }

    pub(crate) fn seal(&self, name: &Name, value: &[u8]) -> Result<Vec<u8>, String> {
        let nonce = random::<24>()?;
        let compressed = zstd::encode_all(value, 1).map_err(|error| error.to_string())?;
        let sealed = self.0.encrypt(&XNonce::from(nonce), Payload { msg: &compressed, aad: name }).map_err(|error| error.to_string())?;
        Ok([&[FORMAT][..], &nonce, &sealed].concat())
    }

    pub(crate) fn open(&self, name: &Name, stored: &[u8]) -> Result<Vec<u8>, String> {
        let parts = stored.strip_prefix(&[FORMAT]).and_then(|rest| rest.split_first_chunk::<24>());
        let compressed = parts.and_then(|(nonce, msg)| self.0.decrypt(&XNonce::from(*nonce), Payload { msg, aad: name }).ok());
        let value = compressed.and_then(|compressed| zstd::decode_all(&*compressed).ok());
        value.ok_or_else(|| "a stored value is damaged, or of a newer format".to_owned())
    }
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map(|()| bytes).map_err(|error| error.to_string())
}

const FORMAT: u8 = 1;
