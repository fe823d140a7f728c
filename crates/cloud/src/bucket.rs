//! The settings of a bucket in an S3-compatible store. `tidegate-journal` has its client.

use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;

use crate::config::IdentityConfig;

/// Objects of records in a bucket of an S3-compatible store, in the form of the journal's exported files.
#[derive(Debug, Clone)]
pub struct ObjectsConfig {
    /// The bucket.
    pub bucket: String,
    /// What every object's name begins with, without a slash at its ends; may be empty.
    pub prefix: String,
    /// The store's region, part of every signature.
    pub region: String,
    /// `https://host:port` of a store that is not Amazon's; `None` asks `s3.<region>.amazonaws.com`.
    pub endpoint: Option<String>,
    /// A PEM file with authorities that are trusted beside the system's.
    pub extra_roots: Option<PathBuf>,
    /// Who writes the objects.
    pub credentials: ObjectsCredentials,
    /// An object is finished when it holds this many bytes before compression.
    pub rotate_bytes: u64,
    /// And when it is this old.
    pub rotate_every: Duration,
    /// Finished objects that the store has not taken wait on the disk up to this many bytes; beyond it records wait in the journal.
    pub waiting_bytes: u64,
}

/// What signs the requests to an object store.
#[derive(Debug, Clone)]
pub enum ObjectsCredentials {
    /// Keys that were read at startup.
    Keys {
        /// The id of the access key.
        access_key_id: SecretString,
        /// The secret key.
        secret_access_key: SecretString,
        /// The token of temporary keys.
        session_token: Option<SecretString>,
    },
    /// An AWS identity, whose keys are renewed.
    Identity(IdentityConfig),
}
