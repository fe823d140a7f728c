//! Turns stored resources into responses, which contain no secrets and no digests of secrets.

use bytes::Bytes;
use prost::Message;
use serde_json::{Value, json};
use tidegate_admin::api::{ChangeAction, ChangeView, CredentialSpec, IdView, ManagerView, ResourceView, Spec};
use tidegate_proto::Kind;
use tidegate_proto::v1::{FieldManager, Key, Override, Person, Resource, SealedCredential};
use tidegate_spec::resource::drop_retired;

use crate::log::state::Id;

impl From<&Id> for IdView {
    fn from(id: &Id) -> Self {
        IdView { kind: id.kind_name().to_owned(), name: id.name().to_owned() }
    }
}

pub(super) fn resource_view(id: &Id, resource: &Resource, managers: &[FieldManager]) -> ResourceView {
    let managers = (!managers.is_empty()).then(|| managers.iter().map(ManagerView::from).collect());
    let mut spec = spec_view(id, &resource.body);
    drop_retired(id.kind(), &mut spec);
    ResourceView { id: id.into(), revision: resource.revision, spec, managers }
}

pub(super) fn spec_view(id: &Id, body: &Bytes) -> Value {
    let spec = match id.kind() {
        Some(Kind::Key) => Key::decode(body.clone()).ok().map(|key| Spec::Key(Box::new(key.into()))),
        Some(Kind::Person) => Person::decode(body.clone()).ok().map(|person| Spec::Person(person.into())),
        Some(Kind::Credential) => SealedCredential::decode(body.clone()).ok().map(|sealed| {
            let SealedCredential { provider, credential, version, kek_id, destinations, .. } = sealed;
            let destinations = destinations.into_iter().map(|destination| destination.address).collect();
            Spec::Credential(CredentialSpec { provider, credential, version, kek: kek_id, destinations })
        }),
        Some(Kind::Override) => Override::decode(body.clone()).ok().map(|value| Spec::Override(Box::new((&value).into()))),
        Some(_) | None => serde_json::from_slice(body).ok().map(Spec::Configuration),
    };
    spec.map_or_else(|| json!({ "unreadable": true }), |spec| json!(spec))
}

pub(super) fn change_view(id: &Id, before: Option<&Bytes>, after: Option<&Bytes>) -> ChangeView {
    let spec = |body: Option<&Bytes>| body.map(|body| spec_view(id, body)).unwrap_or_default();
    ChangeView { action: ChangeAction::between(before, after), id: id.into(), before: spec(before), after: spec(after) }
}
