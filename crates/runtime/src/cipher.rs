//! Authenticated encryption with XChaCha20-Poly1305, for all that Tidegate encrypts with a symmetric key.
//!
//! A sealed value is a random nonce, followed by the ciphertext with its tag. Stored values and cookies have this format, so it cannot change.

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};

/// A key.
pub struct Cipher(XChaCha20Poly1305);

impl Cipher {
    /// The length of the nonce at the start of a sealed value.
    pub const NONCE_BYTES: usize = 24;

    /// `key` must be random, or derived for this one purpose.
    pub fn new(key: &[u8; 32]) -> Self {
        Self(XChaCha20Poly1305::new(key.into()))
    }

    /// Encrypts `message`, and binds it to `context`. Fails if the system has no randomness.
    pub fn seal(&self, context: &[u8], message: &[u8]) -> Result<Vec<u8>, String> {
        let mut nonce = [0; Self::NONCE_BYTES];
        getrandom::fill(&mut nonce).map_err(|error| error.to_string())?;
        let ciphertext = self.0.encrypt(&XNonce::from(nonce), Payload { msg: message, aad: context }).map_err(|error| error.to_string())?;
        Ok([&nonce[..], &ciphertext].concat())
    }

    /// `None` if the value was changed, or sealed with another key or context.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, ciphertext) = sealed.split_first_chunk::<{ Self::NONCE_BYTES }>()?;
        self.0.decrypt(&XNonce::from(*nonce), Payload { msg: ciphertext, aad: context }).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_its_nonce_and_its_ciphertext_and_opens_only_in_its_context() {
        let key = [7; 32];
        let cipher = Cipher::new(&key);
        let sealed = cipher.seal(b"", b"tide").unwrap();
        let nonce: [u8; 24] = sealed[..24].try_into().unwrap();
        assert_eq!(XChaCha20Poly1305::new(&key.into()).decrypt(&XNonce::from(nonce), &sealed[24..]).unwrap(), b"tide");
        assert_eq!(cipher.open(b"", &sealed).unwrap(), b"tide");
        assert_eq!([cipher.open(b"other", &sealed), cipher.open(b"", &sealed[..23])], [None, None]);
        assert_ne!(cipher.seal(b"", b"tide").unwrap(), sealed);
    }
}
