//! What a verified token tells the control plane about its holder. Pure.

use tidegate_identity::{Claims, PersonId};
use tidegate_proto::v1::RecordToken;

use crate::active_config::auth::Person;
use crate::config::IssuerConfig;

/// `person` is what is stored of the holder `id`, and `now` is Unix seconds.
pub(super) fn report(issuer: &IssuerConfig, id: &PersonId, person: Option<&Person>, token: &Claims, now: u64) -> RecordToken {
    let mut report = RecordToken {
        person: person.map_or(id, |person| &person.id).to_string(),
        token_id: id.usage_key(&issuer.name),
        name: Some(token.display_name()).filter(|name| name.contains('@')).unwrap_or_default(),
        sub: token.subject("sub").ok().filter(|sub| *sub != id.subject()).unwrap_or_default().to_owned(),
        ..RecordToken::default()
    };
    let issued_at = token.issued_at().map_or(now, |at| at.min(now));
    if let Some(claims) = person.and_then(|person| confirmed_claims(issuer, person, token, issued_at)) {
        report.issued_at = issued_at;
        report.claims = claims.into();
    }
    report
}

/// The claims to store for the person's keys, if the token changes them or a confirmation is due.
fn confirmed_claims(issuer: &IssuerConfig, person: &Person, token: &Claims, issued_at: u64) -> Option<Vec<u8>> {
    let record = &person.record;
    let stored = Claims::parse(&record.claims).filter(|_| record.is_confirmable_at(issued_at))?;
    // An address may have been given to somebody else. Entra has another `sub` for each client, but the same `oid`.
    let is_same_account = ["sub", "oid"].into_iter().any(|claim| stored.has(claim) && stored.get(claim) == token.get(claim));
    if person.id.subject().contains('@') && !is_same_account {
        return None;
    }
    let of_mappings = issuer.mappings.iter().flat_map(|mapping| &mapping.claims).map(|(claim, _)| claim.as_str());
    let of_roles = record.roles.iter().map(|role| role.claim.as_str()).filter(|claim| token.has(claim));
    let updated = stored.updated_by(token, of_mappings.chain(of_roles))?;
    if updated != stored {
        return Some(updated.to_stored());
    }
    let is_replaced = person.listing.as_ref().is_some_and(|listing| listing.replaced_at > record.confirmed_at);
    (is_replaced || record.is_confirmation_due(issued_at)).then(|| record.claims.to_vec())
}
