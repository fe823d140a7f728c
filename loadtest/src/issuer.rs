//! A stand-in for a company's identity provider. It signs tokens and serves their public key, and has no sign-in.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeySize, PublicKeyComponents};
use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_SHA256};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use serde_json::{Value, json};

pub(crate) struct Issuer {
    pub(crate) url: String,
    key: KeyPair,
}

impl Issuer {
    /// Serves a new public key at every path, until this program exits.
    pub(crate) fn start(address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address).with_context(|| format!("let the identity provider listen on {address}"))?;
        let key = KeyPair::generate(KeySize::Rsa2048).context("generate a key")?;
        let PublicKeyComponents::<Vec<u8>> { n, e } = key.public_key().into();
        let keys = json!({"keys": [{"kty": "RSA", "alg": "RS256", "kid": "1", "n": BASE64.encode(n), "e": BASE64.encode(e)}]}).to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
                // An edge that gets no keys asks again.
                let _ = write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{keys}", keys.len());
            }
        });
        Ok(Self { url: format!("http://{address}"), key })
    }

    /// A token with these claims that is valid for a day.
    pub(crate) fn token(&self, mut claims: Value) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        claims["iss"] = self.url.as_str().into();
        claims["aud"] = AUDIENCE.into();
        claims["iat"] = now.into();
        claims["exp"] = (now + 86_400).into();
        let signed = [json!({"alg": "RS256", "kid": "1"}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let mut signature = vec![0; self.key.public_modulus_len()];
        self.key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature).context("sign the token")?;
        Ok(format!("{signed}.{}", BASE64.encode(signature)))
    }
}

pub(crate) const AUDIENCE: &str = "tidegate";
