//! Lets the console check an API key by the code that an edge uses.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_identity::PersonId;
use tidegate_proto::v1;
use tidegate_runtime::client_address::ClientAddress;

use super::{Membership, Owners, Person, Policy, Principal};
use crate::config::{ClaimMapping, KeyConfig, KeyPolicy, MeshConfig};

/// The owners of keys in one configuration. The default stands for one that cannot be read, and admits nobody.
#[derive(Debug, Default)]
pub struct KeyAdmission(Option<Arc<Owners>>);

impl KeyAdmission {
    /// Those of this configuration.
    #[must_use]
    pub fn of(config: &MeshConfig) -> Self {
        Self(Some(Arc::new(Owners::of_config(config, config.models.len()))))
    }

    /// Whether this client may use a key of a file.
    #[must_use]
    pub fn admits_configured(&self, key: &KeyConfig, client: ClientAddress) -> bool {
        self.admits(&Principal::of_config(key, None), client)
    }

    /// The same for a key of the control plane. `person` is the stored one of a personal key, and `listing` their entry in the directory.
    #[must_use]
    pub fn admits_stored(
        &self,
        key: &v1::Key,
        policy: KeyPolicy,
        person: Option<v1::Person>,
        listing: Option<v1::DirectoryEntry>,
        client: ClientAddress,
    ) -> bool {
        let person = PersonId::parse(&key.person)
            .map(|id| Arc::new(Person { listing: listing.map(Arc::new), ..Person::new(id, person.unwrap_or_default(), 0) }));
        let named = |name: &str| (!name.is_empty()).then(|| name.into());
        let membership = Arc::new(Membership { organisation: named(&key.organisation), workspace: named(&key.workspace) });
        let principal = Principal {
            public_id: key.public_id.as_str().into(),
            is_personal_key: person.is_some(),
            person,
            policy: Policy::new(policy, Bytes::new()),
            membership,
            ..Principal::anonymous()
        };
        self.admits(&principal, client)
    }

    /// The same for a token that has selected this mapping.
    #[must_use]
    pub fn admits_token(&self, mapping: &ClaimMapping, client: ClientAddress) -> bool {
        let membership = Arc::new(Membership { organisation: None, workspace: mapping.workspace.as_deref().map(Into::into) });
        self.admits(&Principal::of_token("a token", None, Policy::new(mapping.policy.clone(), Bytes::new()), membership), client)
    }

    fn admits(&self, principal: &Principal, client: ClientAddress) -> bool {
        self.0.as_ref().is_some_and(|owners| principal.admits(client, owners).is_ok())
    }
}
