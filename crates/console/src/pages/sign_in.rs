//! Signing in and out.

use std::time::Duration;

use axum::response::{AppendHeaders, IntoResponse, Response};
use http::StatusCode;
use http::header::{LOCATION, SET_COOKIE};
use maud::html;
use tidegate_admin::{AdminError, Result};
use tidegate_identity::PersonId;
use tidegate_runtime::api_key;
use tidegate_runtime::security::{Event, Kind};

use crate::access::Role;
use crate::context::{Visit, forbidden};
use crate::issuers::Issuers;
use crate::oidc::{Attempt, Oidc, Scopes};
use crate::params::Link;
use crate::people;
use crate::session::{self, Identity, Purpose, Session, SignInLink, set_cookie};
use crate::ui;

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    Ok(form(visit, None))
}

fn form(visit: &Visit, problem: Option<&str>) -> Response {
    let with_next = |path| visit.plain_link(path).with("next", visit.query.get("next").unwrap_or_default());
    let has_oidc = visit.app.oidc.is_some();
    let body = html! {
        @if let Some(problem) = problem { p.notice.bad role="alert" { (problem) } }
        // A link, because the Content Security Policy stops a form that redirects to another origin.
        @if has_oidc { a.button.primary href=(with_next("/sign-in/oidc")) { "Sign in with your organization" } }
        form.card method="post" action=(with_next("/sign-in")) {
            (ui::field("Admin token or API key", html! { input type="password" name="secret" required autocomplete="off"; }))
            button.primary[!has_oidc] { "Sign in" }
            p.note { (ui::message("An API key, or the output of `tidegate token`, shows only its own usage and requests. Operators can also get a link from `tidegate console link`.")) }
        }
    };
    (if problem.is_some() { StatusCode::UNAUTHORIZED } else { StatusCode::OK }, visit.bare_page("Sign in", body)).into_response()
}

pub(crate) async fn with_secret(visit: &Visit) -> Result<Response> {
    let secret = visit.form.required("secret")?;
    let identity = visit.app.authenticate(secret, visit.now_ms).await;
    let Some((viewer, identity)) = identity.and_then(|identity| Some((visit.app.viewer(&identity, visit.now_ms)?, identity))) else {
        let problem = "This is neither an admin token of this node nor a valid API key or token.";
        let named = api_key::public_id(secret).map(|id| format!("key {id}")).unwrap_or_default();
        note_failure(visit, "secret", &named, &unauthorized(problem));
        return Ok(form(visit, Some(problem)));
    };
    visit.admit(&viewer).inspect_err(|error| note_failure(visit, "secret", &viewer.actor, error))?;
    Ok(start_session(visit, identity, visit.query.get("next")))
}

pub(crate) async fn with_link(visit: &Visit) -> Result<Response> {
    use_link(visit).await.inspect_err(|error| note_failure(visit, "link", "", error))
}

async fn use_link(visit: &Visit) -> Result<Response> {
    let unusable = || {
        unauthorized(
            "This link has expired or was already used. `tidegate console link` makes a new one, and so does restarting `tidegate dev`.",
        )
    };
    let link: SignInLink = visit.app.sealer.open(Purpose::Link, visit.query.required("code")?, visit.now_ms).ok_or_else(unusable)?;
    let action = format!("sign in to the console with link {}", link.id);
    let _one_at_a_time = visit.app.links.acquire().await;
    if visit.app.source.has_record(link.issued_ms, &|_, recorded| recorded == action) {
        // Clicking it again in the same browser is no error.
        return visit
            .app
            .viewer_of_cookie(&visit.headers, visit.now_ms)
            .map(|_| visit.redirect(&visit.plain_link(local_path(visit.query.get("next")))))
            .ok_or_else(unusable);
    }
    visit.app.source.record("sign-in link", &action).await?;
    Ok(start_session(visit, Identity::Link, visit.app.needs_setup().then_some("/setup").or(visit.query.get("next"))))
}

pub(crate) async fn begin_oidc(visit: &Visit) -> Result<Response> {
    // Only a person who is stored can be refreshed.
    let scopes = if visit.app.source.stores_people() { Scopes::WithOfflineAccess } else { Scopes::Configured };
    redirect_to_provider(visit, local_path(visit.query.get("next")).to_owned(), scopes).await
}

async fn redirect_to_provider(visit: &Visit, next: String, scopes: Scopes) -> Result<Response> {
    let (address, attempt) = oidc(visit)?.begin(next, scopes, visit.now_ms).await?;
    let sealed = visit.app.sealer.seal(Purpose::SignIn, &attempt, visit.now_ms + ATTEMPT.as_millis() as u64);
    let cookie = set_cookie(&visit.app.config.url, Purpose::SignIn, &sealed, ATTEMPT);
    Ok((StatusCode::SEE_OTHER, [(LOCATION, address), (SET_COOKIE, cookie)]).into_response())
}

pub(crate) async fn finish_oidc(visit: &Visit) -> Result<Response> {
    let mut actor = String::new();
    use_code(visit, &mut actor).await.inspect_err(|error| note_failure(visit, "oidc", &actor, error))
}

/// Fills in `actor` as soon as the identity provider has named them.
async fn use_code(visit: &Visit, actor: &mut String) -> Result<Response> {
    let oidc = oidc(visit)?;
    let config = &visit.app.config;
    let sealed = session::cookie(&visit.headers, &session::cookie_name(&config.url, Purpose::SignIn));
    let attempt = sealed.and_then(|sealed| visit.app.sealer.open::<Attempt>(Purpose::SignIn, sealed, visit.now_ms));
    let attempt = attempt.filter(|attempt| visit.query.get("state") == Some(&attempt.flow.state));
    let attempt =
        attempt.ok_or_else(|| unauthorized("This sign-in began in another browser, or more than 10 minutes ago. Start again."))?;
    // The provider supports the scope, and does not allow it to this client.
    if visit.query.get("error") == Some("invalid_scope") && attempt.has_added_scope {
        return redirect_to_provider(visit, attempt.next, Scopes::Configured).await;
    }
    if let Some(error) = visit.query.get("error") {
        let description = visit.query.get("error_description").unwrap_or_default();
        return Err(unauthorized(format!("The identity provider did not sign you in: {error}. {description}")));
    }
    let groups_claim = &oidc.config.groups_claim;
    let catalog = visit.app.source.catalog();
    let issuers = Issuers::of(oidc.issuer(), catalog.as_ref().map_or(&[], |catalog| &catalog.issuers));
    let wanted: Vec<&str> = issuers.claims().chain([&**groups_claim]).collect();
    let mut signed_in = oidc.finish(&attempt, visit.query.required("code")?, &wanted, visit.now_ms).await?;
    if catalog.is_err() {
        // The claims that mappings test were not asked for.
        signed_in.claims.mark_incomplete();
    }
    let claims = &signed_in.claims;
    let subject = claims.get("sub").as_str().unwrap_or_default();
    let listed_as = issuers.identify(claims).unwrap_or_else(|_| PersonId::new(oidc.issuer(), subject));
    let (groups, undecided) = people::bound_groups(&visit.app, oidc, &listed_as, claims);
    if groups.iter().map(|group| group.len() + 3).sum::<usize>() > GROUP_BYTES {
        return Err(forbidden(
            "You are in too many groups that have a binding to fit them into a cookie. An operator can bind your subject instead.",
        ));
    }
    let name = claims.display_name();
    *actor = format!("{name} {}", PersonId::new(oidc.issuer(), subject).actor_suffix());
    let person =
        issuers.identify(claims).inspect_err(|(claim, error)| tracing::warn!(claim, %error, "a person signed in without the issuer's `subject_claim`, and cannot create personal keys; add the claim to the ID token"));
    let person = person.ok().filter(|person| {
        let is_taken = people::is_taken(person, visit.app.source.person(person), subject);
        if is_taken {
            tracing::warn!(%person, "another account with this e-mail address has personal keys, so this one cannot create any; revoke those keys");
        }
        !is_taken
    });
    let identity = |is_stored| Identity::Person {
        issuer: oidc.issuer().to_owned(),
        subject: subject.to_owned(),
        name: name.clone(),
        groups: groups.clone(),
        api_subject: person.as_ref().map(|person| person.subject().to_owned()),
        is_stored,
    };
    let is_active = visit.app.source.listing(&listed_as, Some(claims)).is_none_or(|listing| listing.is_active);
    let viewer = if is_active { visit.app.viewer(&identity(false), visit.now_ms) } else { None };
    let viewer = viewer.ok_or_else(|| forbidden(format!("{name} is disabled here. Ask an administrator.")))?;
    let mut is_stored = false;
    if visit.app.source.stores_people() {
        let person = person.as_ref().filter(|_| catalog.is_ok());
        let stored = people::record(&visit.app, oidc, &issuers, person, &viewer, &signed_in).await;
        let stored = stored.inspect_err(|error| {
            tracing::warn!(
                subject,
                error = error.message,
                "a sign-in could not be stored in time; the person must sign in again to create a personal key"
            )
        });
        is_stored = stored.is_ok() && person.is_some();
    }
    if viewer.grants.is_empty() {
        let cause = undecided.map(|undecided| format!("{} ", undecided.message())).unwrap_or_default();
        let help = format!("Ask an operator to add an entry to `role_bindings` for one of your groups, or for the subject `{subject}`.");
        return Err(forbidden(format!("{name} has no role here. {cause}{help}")));
    }
    let used_up = AppendHeaders([(SET_COOKIE, set_cookie(&config.url, Purpose::SignIn, "", Duration::ZERO))]);
    Ok((used_up, start_session(visit, identity(is_stored), Some(&attempt.next))).into_response())
}

pub(crate) async fn sign_out(visit: &Visit) -> Result<Response> {
    let forget = [(SET_COOKIE, set_cookie(&visit.app.config.url, Purpose::Session, "", Duration::ZERO))];
    let viewer = visit.app.viewer_of_cookie(&visit.headers, visit.now_ms);
    if let Some(viewer) = &viewer {
        visit.event(Kind::SignOut, &viewer.actor).record();
    }
    // Not for holders of API keys: any client could fill the audit log that way.
    if let Some(viewer) = viewer.filter(|viewer| viewer.grants.iter().all(|(role, _)| *role != Role::KeyHolder))
        && let Some(session) = visit.app.session(&visit.headers, visit.now_ms)
        && let Err(error) = visit.app.source.record(&viewer.actor, &session.sign_out_action()).await
    {
        let message = format!("This browser is signed out, but your other sessions are not: {}.", error.message);
        return Ok((forget, visit.error(AdminError { message, ..error })).into_response());
    }
    Ok((forget, visit.redirect(&visit.plain_link("/sign-in"))).into_response())
}

fn start_session(visit: &Visit, identity: Identity, next: Option<&str>) -> Response {
    let operation = match identity {
        Identity::Person { .. } => "oidc",
        Identity::Token { .. } | Identity::Key { .. } | Identity::Holder(_) => "secret",
        Identity::Link => "link",
    };
    let actor = visit.app.viewer(&identity, visit.now_ms).map(|viewer| viewer.actor).unwrap_or_default();
    Event { operation, outcome: "done", ..visit.event(Kind::SignIn, &actor) }.record();
    let lifetime = visit.app.config.session_lifetime;
    let session = Session { identity, issued_ms: visit.now_ms };
    let sealed = visit.app.sealer.seal(Purpose::Session, &session, visit.now_ms + lifetime.as_millis() as u64);
    let cookie = set_cookie(&visit.app.config.url, Purpose::Session, &sealed, lifetime);
    let next: Link = visit.plain_link(local_path(next));
    ([(SET_COOKIE, cookie)], visit.redirect(&next)).into_response()
}

fn note_failure(visit: &Visit, operation: &str, actor: &str, error: &AdminError) {
    Event { operation, outcome: error.code, reason: &error.message, ..visit.event(Kind::SignInFailed, actor) }.record();
}

/// `next` if it stays below the prefix, else the first page.
fn local_path(next: Option<&str>) -> &str {
    let is_local = |next: &&str| {
        let path = next.split('?').next().unwrap_or_default().to_ascii_lowercase().replace("%2e", ".");
        let is_plain = next.len() <= 1_000 && next.bytes().all(|byte| byte.is_ascii_graphic() && !b"\\#".contains(&byte));
        is_plain && path.starts_with('/') && !path.contains("//") && !path.split('/').any(|segment| segment == "..")
    };
    next.filter(is_local).unwrap_or("/")
}

fn oidc(visit: &Visit) -> Result<&Oidc> {
    visit.app.oidc.as_ref().ok_or_else(|| AdminError::not_found("No identity provider is configured. An operator can set `console.oidc`."))
}

fn unauthorized(message: impl Into<String>) -> AdminError {
    AdminError::new(StatusCode::UNAUTHORIZED, "unauthorized", message)
}

/// The time for signing in at the identity provider.
const ATTEMPT: Duration = Duration::from_secs(600);
/// Browsers drop a cookie of more than 4,096 bytes without a word.
const GROUP_BYTES: usize = 2_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_after_sign_in_is_below_the_prefix() {
        for good in ["/", "/models/a/b-1.5?q=..%2F&x=//"] {
            assert_eq!(local_path(Some(good)), good);
        }
        for bad in ["https://other.test", "//other.test", "/\\other.test", "@other.test", "/../x", "/a/%2E%2e/x", "/..#", "/a\r\nb", "/é"]
        {
            assert_eq!(local_path(Some(bad)), "/", "{bad}");
        }
    }
}
