//! Compresses and encrypts the values that leave the process, and binds each to its name.
//!
//! Format 1 is the byte 1, a 24-byte nonce, and XChaCha20-Poly1305 of a zstd frame.

use tidegate_runtime::cipher;

use super::Name;

pub(crate) struct Cipher(cipher::Cipher);

impl Cipher {
    pub(crate) fn new(secret: &[u8; 32]) -> Self {
        Self(cipher::Cipher::new(&blake3::derive_key("tidegate 2026 storage encryption", secret)))
    }

    pub(crate) fn seal(&self, name: &Name, value: &[u8]) -> Result<Vec<u8>, String> {
        let compressed = zstd::encode_all(value, 1).map_err(|error| error.to_string())?;
        Ok([&[FORMAT][..], &self.0.seal(name, &compressed)?].concat())
    }

    pub(crate) fn open(&self, name: &Name, stored: &[u8]) -> Result<Vec<u8>, String> {
        let compressed = stored.strip_prefix(&[FORMAT]).and_then(|sealed| self.0.open(name, sealed));
        let value = compressed.and_then(|compressed| zstd::decode_all(&*compressed).ok());
        value.ok_or_else(|| "a stored value is damaged, or of a newer format".to_owned())
    }
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map(|()| bytes).map_err(|error| error.to_string())
}

const FORMAT: u8 = 1;
