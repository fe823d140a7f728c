//! Ends the resumption of sessions once a CA file has lost a certificate, because a resumed session is not verified again.
//!
//! It stays off for that configuration. Forgetting only the sessions so far would not do: a peer that was verified before can get or give a new
//! ticket on a connection that is still open, and renew it for ever.

use std::sync::Arc;

use rustls::NamedGroup;
use rustls::client::{ClientSessionMemoryCache, ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue};
use rustls::server::{ProducesTickets, StoresServerSessions};
use rustls_pki_types::ServerName;

use super::trust::TrustedFiles;

/// A ticketer or a store of sessions that returns none once trust has been withdrawn.
#[derive(Debug)]
pub(super) struct WhileTrusted<T> {
    sessions: T,
    trust: Arc<TrustedFiles>,
}

impl<T> WhileTrusted<T> {
    pub(super) fn new(sessions: T, trust: &Arc<TrustedFiles>) -> Arc<Self> {
        Arc::new(Self { sessions, trust: Arc::clone(trust) })
    }

    fn resumable(&self) -> Option<&T> {
        if self.trust.has_lost_certificate() { None } else { Some(&self.sessions) }
    }
}

impl ProducesTickets for WhileTrusted<Arc<dyn ProducesTickets>> {
    fn enabled(&self) -> bool {
        self.sessions.enabled()
    }

    fn lifetime(&self) -> u32 {
        self.sessions.lifetime()
    }

    fn encrypt(&self, plain: &[u8]) -> Option<Vec<u8>> {
        self.sessions.encrypt(plain)
    }

    fn decrypt(&self, cipher: &[u8]) -> Option<Vec<u8>> {
        self.resumable()?.decrypt(cipher)
    }
}

impl StoresServerSessions for WhileTrusted<Arc<dyn StoresServerSessions>> {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        self.sessions.put(key, value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.resumable()?.get(key)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.resumable()?.take(key)
    }

    fn can_cache(&self) -> bool {
        self.sessions.can_cache()
    }
}

impl ClientSessionStore for WhileTrusted<ClientSessionMemoryCache> {
    fn set_kx_hint(&self, server_name: ServerName<'static>, group: NamedGroup) {
        self.sessions.set_kx_hint(server_name, group);
    }

    fn kx_hint(&self, server_name: &ServerName<'_>) -> Option<NamedGroup> {
        self.sessions.kx_hint(server_name)
    }

    fn set_tls12_session(&self, server_name: ServerName<'static>, value: Tls12ClientSessionValue) {
        self.sessions.set_tls12_session(server_name, value);
    }

    fn tls12_session(&self, server_name: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        self.resumable()?.tls12_session(server_name)
    }

    fn remove_tls12_session(&self, server_name: &ServerName<'static>) {
        self.sessions.remove_tls12_session(server_name);
    }

    fn insert_tls13_ticket(&self, server_name: ServerName<'static>, value: Tls13ClientSessionValue) {
        self.sessions.insert_tls13_ticket(server_name, value);
    }

    fn take_tls13_ticket(&self, server_name: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.resumable()?.take_tls13_ticket(server_name)
    }
}
