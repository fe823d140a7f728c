//! People: listing them, and disabling one with their sessions, tokens and keys.

mod directory;
pub(super) mod grants;
mod token_holders;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use http::StatusCode;
use prost::Message;
use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_admin::api::requests::Disable;
use tidegate_admin::api::{NamedKey, PeopleList, PersonDisabled, PersonErased, PersonView, Written};
use tidegate_admin::read::{RequestQuery, Spender};
use tidegate_admin::{AdminError, Json, Path, Query, Result};
use tidegate_identity::{Claims, PersonId};
use tidegate_proto::Kind;
use tidegate_proto::v1::{ErasePerson, Key, Person, SetPersonDisabled, command};

use self::directory::Directory;
use super::Admin;
use super::keys::{WaitQuery, confirm};
use super::request::{Consistency, ReasonOnly, Write};
use crate::log::state::State;

#[derive(Deserialize, JsonSchema)]
pub(super) struct PersonPath {
    /// Their e-mail address or name as lists show it, in any letter case; `jwt:NAME:SUBJECT` as usage shows it, where NAME is an entry of `issuers`; or
    /// `ISSUER#SUBJECT` with that name or the value of `iss`. Only the last one may name somebody who is not known yet.
    id: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct PeopleQuery {
    /// Only people after this id.
    after: Option<String>,
    /// Only people whose name or id contains this text, in any case.
    search: Option<String>,
    /// The page size: 100 by default, at most 10,000.
    limit: Option<usize>,
}

/// The keys that are not personal, by the end of their creator's name.
struct TeamKeys(HashMap<String, Vec<NamedKey>>);

impl TeamKeys {
    fn of(state: &State) -> Self {
        let mut all = HashMap::<String, Vec<NamedKey>>::new();
        for key in all_keys(state).filter(|key| key.person.is_empty()) {
            if let Some(at) = key.creator.rfind('<') {
                all.entry(key.creator[at..].to_owned()).or_default().push(NamedKey { id: key.public_id, name: key.name });
            }
        }
        Self(all)
    }

    /// The console names a creator by their `sub`.
    fn created_by(&self, id: &str, person: &Person) -> Vec<NamedKey> {
        let Some(id) = PersonId::parse(id) else { return Vec::new() };
        let claims = Claims::parse(&person.claims).unwrap_or_default();
        let creator = PersonId::new(id.issuer(), claims.subject("sub").unwrap_or(id.subject()));
        self.0.get(&creator.actor_suffix()).cloned().unwrap_or_default()
    }
}

fn person_view(id: &str, mut person: Person, state: &State, team_keys: &TeamKeys) -> PersonView {
    let (keys, revoked_keys) = std::mem::take(&mut person.keys).into_iter().partition(|key| state.get(Kind::Key, key).is_some());
    let deactivated = PersonId::parse(id).and_then(|id| state.listing_of(&id)).is_some_and(|listing| !listing.active);
    PersonView {
        id: id.to_owned(),
        deactivated,
        team_keys: team_keys.created_by(id, &person),
        spec: person.into(),
        keys,
        revoked_keys,
        claims: None,
    }
}

pub(super) async fn list(admin: Admin, consistency: Consistency, Query(query): Query<PeopleQuery>) -> Result<Json<PeopleList>> {
    let state = admin.read(consistency).await?;
    let limit = query.limit.unwrap_or(PAGE).min(LARGEST_PAGE);
    let search = query.search.unwrap_or_default().to_lowercase();
    let is_found = |(id, person): &(&str, Person)| [id, &*person.name].iter().any(|text| text.to_lowercase().contains(&search));
    let mut found = people_after(&state, query.after.as_deref().unwrap_or_default()).filter(is_found);
    let team_keys = TeamKeys::of(&state);
    let people = found.by_ref().take(limit).map(|(id, person)| person_view(id, person, &state, &team_keys)).collect();
    Ok(Json(PeopleList { revision: state.revision(), people, more: found.next().is_some() }))
}

pub(super) async fn get(admin: Admin, Path(path): Path<PersonPath>, consistency: Consistency) -> Result<Json<PersonView>> {
    let state = admin.read(consistency).await?;
    let id = admin.find_person(&state, &path.id).await?;
    // Somebody who was found by their tokens has no record.
    let person = state.person(id.as_str()).or_else(|| (!path.id.contains('#')).then(Person::default));
    let person = person.ok_or_else(|| AdminError::not_found(format!("`{id}` has neither signed in to the console nor been disabled")))?;
    let claims = serde_json::from_slice(&person.claims).ok();
    Ok(Json(PersonView { claims, ..person_view(id.as_str(), person, &state, &TeamKeys::of(&state)) }))
}

pub(super) async fn disable(
    admin: Admin,
    Path(path): Path<PersonPath>,
    Query(query): Query<WaitQuery>,
    Write(context, body): Write<Disable>,
) -> Result<Json<PersonDisabled>> {
    context.needs_reason()?;
    let state = admin.read(context.consistency).await?;
    let id = admin.find_person(&state, &path.id).await?;
    let ids = ids_of(&state, &id);
    let known = ids.iter().filter_map(|id| state.person(id.as_str())).max_by_key(|person| !person.name.is_empty());
    if known.is_none() {
        reject_display_name(&state, &id)?;
    }
    let stopping = keys_of(&state, &ids).filter(|key| !body.keep_team_keys || !key.person.is_empty());
    let (keys, key_names): (Vec<String>, _) = stopping.map(|key| (key.public_id, key.name)).unzip();
    let set = SetPersonDisabled { disabled: true, other_keys: keys.clone(), kill_streams: body.kill_streams, ..naming(&id, &ids) };
    let applied = admin.write(&context, command::Body::SetPersonDisabled(set)).await?;
    Ok(Json(PersonDisabled {
        blocked: confirm(&admin, &applied, query.wait).await,
        id: id.to_string(),
        name: known.map(|person| person.name).filter(|name| !name.is_empty()),
        keys,
        key_names,
        outdated_edges: None,
    }))
}

pub(super) async fn enable(
    admin: Admin,
    Path(path): Path<PersonPath>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<Written>> {
    context.needs_reason()?;
    let state = admin.read(context.consistency).await?;
    let id = admin.find_person(&state, &path.id).await?;
    let ids = ids_of(&state, &id);
    let is_listed = |subject: &String| ids.iter().any(|id| PersonId::is_same_subject(id.subject(), subject));
    if issuers(&state).any(|(_, issuer)| id.is_at(&issuer.issuer) && issuer.disabled_subjects.iter().any(is_listed)) {
        let message = format!("`{id}` is in `disabled_subjects` of their issuer: remove them there, and apply the file");
        return Err(AdminError::new(StatusCode::CONFLICT, "conflict", message));
    }
    let is_disabled_here = ids.iter().filter_map(|id| state.person(id.as_str())).any(|person| person.disabled);
    if !is_disabled_here && state.listing_of(&id).is_some_and(|listing| !listing.active) {
        let message = format!("their SCIM directory has deactivated `{id}`: activate them there");
        return Err(AdminError::new(StatusCode::CONFLICT, "conflict", message));
    }
    let other_keys = keys_of(&state, &ids).map(|key| key.public_id).collect();
    let set = SetPersonDisabled { disabled: false, other_keys, ..naming(&id, &ids) };
    Ok(Json((&admin.write(&context, command::Body::SetPersonDisabled(set)).await?).into()))
}

pub(super) async fn erase(
    admin: Admin,
    Path(path): Path<PersonPath>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<PersonErased>> {
    context.needs_reason()?;
    let state = admin.read(context.consistency).await?;
    let ids = ids_of(&state, &admin.find_person(&state, &path.id).await?);
    if ids.iter().filter_map(|id| state.person(id.as_str())).any(|person| !person.disabled) {
        let message = "their next sign-in would store the name again: disable the person first";
        return Err(AdminError::new(StatusCode::CONFLICT, "not_disabled", message));
    }
    let creators: Vec<String> = ids.iter().map(PersonId::actor_suffix).collect();
    let created = all_keys(&state).filter(|key| creators.iter().any(|creator| key.creator.ends_with(creator)));
    let created: Vec<Key> = created.collect();
    let keys = created.iter().filter(|key| !key.creator.starts_with("(erased)")).count();
    let records = ids.iter().filter_map(|id| state.person(id.as_str())).filter(|person| !person.erased).count();
    let erase =
        ErasePerson { people: ids.iter().map(PersonId::to_string).collect(), keys: created.into_iter().map(|key| key.public_id).collect() };
    let applied = admin.write(&context, command::Body::ErasePerson(erase)).await?;
    Ok(Json(PersonErased { written: (&applied).into(), records, keys }))
}

/// The directory of one revision.
pub(super) type LastDirectory = parking_lot::Mutex<Option<(u64, Arc<Directory>)>>;

impl Admin {
    /// The people of the personal keys and tokens among these ids of usage.
    pub fn people_of(&self, ids: &BTreeSet<String>) -> BTreeMap<String, Spender> {
        if ids.iter().all(String::is_empty) {
            return BTreeMap::new();
        }
        let directory = self.directory();
        ids.iter().filter_map(|id| Some((id.clone(), directory.spender(id)?))).collect()
    }

    /// Making one reads every person, so it is kept until a resource changes.
    pub(super) fn directory(&self) -> Arc<Directory> {
        let state = self.parts.published.load();
        let mut last = self.last_directory.lock();
        let current = last.take().filter(|(revision, _)| *revision == state.revision());
        Arc::clone(&last.insert(current.unwrap_or_else(|| (state.revision(), Arc::new(Directory::of(&state))))).1)
    }

    /// Finds the person of an id of usage, among the people of this moment.
    pub fn spenders(&self) -> impl Fn(&str) -> Option<Spender> + Send + Sync + use<> {
        let directory = self.directory();
        move |id| directory.spender(id)
    }

    /// The one person that the text names. See [`PersonPath`].
    async fn find_person(&self, state: &State, text: &str) -> Result<PersonId> {
        let directory = Directory::of(state);
        let is_usage_id = PersonId::split_usage_key(text).is_some();
        // An address may have a `#` too, as those of guests at Microsoft Entra ID do.
        if is_usage_id || (PersonId::parse(text).is_some() && directory.find(text, &[]).is_empty()) {
            let id = resolve(state, text)?;
            let stored = state.person(id.as_str()).map(|_| id.clone());
            if let Some(known) = stored.or_else(|| ids_of(state, &id).into_iter().find(|id| state.person(id.as_str()).is_some())) {
                return Ok(known);
            }
            return if is_usage_id { self.holder_of_tokens(&directory, text, id).await } else { Ok(id) };
        }
        match directory.find(text, &self.token_ids().await.unwrap_or_default()).as_slice() {
            [] => Err(nobody(text)),
            [one] => Ok(one.clone()),
            several => {
                let ids: Vec<String> = several.iter().map(|id| format!("`{id}`")).collect();
                Err(AdminError::bad_request(format!("`{text}` matches {} people: use one of {}", ids.len(), ids.join(", "))))
            }
        }
    }

    /// The same, for a change that is of no use in advance: a typing error must not look like a success.
    async fn find_known_person(&self, state: &State, text: &str) -> Result<PersonId> {
        let id = self.find_person(state, text).await?;
        if state.person(id.as_str()).is_some() {
            return Ok(id);
        }
        let name = issuers(state).find(|(_, entry)| id.is_at(&entry.issuer)).map(|(name, _)| name).ok_or_else(|| nobody(text))?;
        self.holder_of_tokens(&Directory::of(state), &id.usage_key(name), id).await
    }

    /// `id` as their tokens have it, if any was used. The newest requests are not in the usage totals yet.
    async fn holder_of_tokens(&self, directory: &Directory, usage_id: &str, id: PersonId) -> Result<PersonId> {
        let Some(token_ids) = self.token_ids().await else { return Ok(id) };
        if let Some(holder) = token_ids.iter().filter_map(|known| directory.holder(known)).find(|holder| holder.is(&id)) {
            return Ok(holder);
        }
        let query = RequestQuery { key: Some(usage_id.to_owned()), limit: Some(1), ..RequestQuery::default() };
        if super::requests::page(self, query).await?.requests.is_empty() { Err(nobody(usage_id)) } else { Ok(id) }
    }

    /// The ids of a person's personal keys, revoked ones too, and of their tokens.
    pub(super) async fn keys_of_person(&self, text: &str) -> Result<Vec<String>> {
        let state = self.parts.published.load();
        let person = self.find_person(&state, text).await?;
        let mut keys = Vec::new();
        for id in ids_of(&state, &person).into_iter().chain([person]) {
            keys.extend(state.person(id.as_str()).into_iter().flat_map(|person| person.keys));
            keys.extend(issuers(&state).filter(|(_, entry)| id.is_at(&entry.issuer)).map(|(name, _)| id.usage_key(name)));
        }
        Ok(keys)
    }

    /// The name of the person of a new personal key.
    pub(super) async fn person_for_key(&self, state: &State, id: &str) -> Result<String> {
        let is_id = PersonId::parse(id).is_some() || PersonId::split_usage_key(id).is_some();
        Ok(if is_id { resolve(state, id)? } else { self.find_person(state, id).await? }.to_string())
    }
}

/// What this file reads of an entry of `issuers`.
#[derive(Deserialize)]
struct Issuer {
    issuer: String,
    subject_claim: Option<String>,
    #[serde(default)]
    disabled_subjects: Vec<String>,
}

fn issuers(state: &State) -> impl Iterator<Item = (&str, Issuer)> {
    state.newest().of_kind(Kind::Issuer).filter_map(|(id, resource)| Some((id.name(), serde_json::from_slice(&resource.body).ok()?)))
}

fn people_after<'a>(state: &'a State, after: &'a str) -> impl Iterator<Item = (&'a str, Person)> {
    let all = state.newest().of_kind(Kind::Person).skip_while(move |(id, _)| id.name() <= after);
    all.filter_map(|(id, resource)| Some((id.name(), Person::decode(resource.body.clone()).ok()?)))
}

fn nobody(text: &str) -> AdminError {
    let help = "see `tidegate people list` and `tidegate usage --by person`. Only `people disable` takes others, as `ISSUER#SUBJECT`";
    AdminError::not_found(format!("`{text}` matches nobody who has signed in or used a token: {help}"))
}

/// The person that any form of an id names.
fn resolve(state: &State, text: &str) -> Result<PersonId> {
    let named = |name: &str, subject: &str| {
        let found = issuers(state).find(|(known, _)| *known == name).map(|(_, entry)| PersonId::new(&entry.issuer, subject));
        found.ok_or_else(|| AdminError::not_found(format!("`issuers` has no entry `{name}`")))
    };
    if let Some((name, subject)) = PersonId::split_usage_key(text) {
        return named(name, subject);
    }
    let forms = "write `jwt:NAME:SUBJECT` as usage shows it, or `ISSUER#SUBJECT` as `tidegate people list` does";
    let id = PersonId::parse(text).ok_or_else(|| AdminError::bad_request(format!("`{text}` is not the id of a person: {forms}")))?;
    // The console's identity provider need not be in `issuers`.
    let has_created_keys = || id.issuer().contains("://") && keys_of(state, std::slice::from_ref(&id)).next().is_some();
    if issuers(state).any(|(_, entry)| id.is_at(&entry.issuer)) || state.people_at(id.issuer()).next().is_some() || has_created_keys() {
        return Ok(id);
    }
    named(id.issuer(), id.subject())
}

/// All ids of the person with this one: by `sub`, by the present `subject_claim`, and those that they had at earlier sign-ins.
fn ids_of(state: &State, id: &PersonId) -> Vec<PersonId> {
    let entries: Vec<Issuer> = issuers(state).map(|(_, entry)| entry).filter(|entry| id.is_at(&entry.issuer)).collect();
    let subjects = |(stored, claims): &(PersonId, Claims)| -> Vec<String> {
        let names = entries.iter().filter_map(|entry| entry.subject_claim.as_deref()).chain(["sub"]);
        names.filter_map(|name| claims.subject(name).ok()).chain([stored.subject()]).map(str::to_owned).collect()
    };
    let people: Vec<_> = state.people_at(id.issuer()).collect();
    let named = people.iter().filter(|person| subjects(person).iter().any(|subject| PersonId::is_same_subject(subject, id.subject())));
    let subs: BTreeSet<&str> = named.filter_map(|(_, claims)| claims.subject("sub").ok()).collect();
    let same = people.iter().filter(|(_, claims)| claims.subject("sub").is_ok_and(|sub| subs.contains(sub)));
    let mut ids = vec![id.clone()];
    ids.extend(people.iter().map(|(stored, _)| stored).filter(|stored| stored.is(id)).cloned());
    for person in same {
        ids.extend(subjects(person).iter().flat_map(|subject| [id, &person.0].map(|at| PersonId::new(at.issuer(), subject))));
    }
    ids.sort_by(|one, other| one.as_str().cmp(other.as_str()));
    ids.dedup();
    ids
}

fn naming(id: &PersonId, all: &[PersonId]) -> SetPersonDisabled {
    let other_ids = all.iter().filter(|other| *other != id).map(PersonId::to_string).collect();
    SetPersonDisabled { person: id.to_string(), other_ids, ..SetPersonDisabled::default() }
}

/// Disabling an e-mail address in place of a subject would succeed, and stop nobody.
fn reject_display_name(state: &State, id: &PersonId) -> Result<()> {
    let is_meant = |(other, person): &(&str, Person)| {
        person.name.eq_ignore_ascii_case(id.subject()) && PersonId::parse(other).is_some_and(|other| other.issuer() == id.issuer())
    };
    match people_after(state, "").find(is_meant) {
        Some((meant, _)) => Err(AdminError::bad_request(format!("`{}` is a name and not a subject: use `{meant}`", id.subject()))),
        None => Ok(()),
    }
}

/// Their personal keys, and the other keys that they created in the console.
fn keys_of<'a>(state: &'a State, ids: &'a [PersonId]) -> impl Iterator<Item = Key> {
    let creators: Vec<String> = ids.iter().map(PersonId::actor_suffix).collect();
    all_keys(state)
        .filter(move |key| ids.iter().any(|id| key.person == id.as_str()) || creators.iter().any(|creator| key.creator.ends_with(creator)))
}

fn all_keys(state: &State) -> impl Iterator<Item = Key> {
    state.newest().of_kind(Kind::Key).filter_map(|(_, resource)| Key::decode(resource.body.clone()).ok())
}

const PAGE: usize = 100;
const LARGEST_PAGE: usize = 10_000;
