//! `tidegate providers …`: adds built-in providers to a running server or mesh, without a file.

mod credential;
mod offers;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, Subcommand, ValueHint};
use http::Method;
use secrecy::ExposeSecret;
use serde::Serialize;
use serde_json::json;
use tidegate_admin::api::requests::{Accept, NewCredential, OnlyReason, PutResource};
use tidegate_admin::api::{ChangeResponse, ConnectionTests, OfferList, ProviderOutline, Received, ResourceList, ResourceView};
use tidegate_config::{Environment, visible};
use tidegate_control::admin::OfferedProvider;
use tidegate_proto::Kind;
use tidegate_spec::document::suggest;

use self::credential::CredentialFile;
pub(super) use self::offers::offered;
use super::apply::rejections;
use super::program;
use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::{Output, table};

/// `tidegate providers …`.
#[derive(Debug, Subcommand)]
pub(crate) enum ProvidersCommand {
    /// List the configured providers, and those whose credential variable is set.
    List {
        /// Also list the other providers that `add` takes.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Add a built-in provider with the catalog's models and prices.
    #[command(after_help = "\
The provider credential is the first of: `--credential-file`; the provider's usual variable, such as OPENAI_API_KEY, here or in the
environment of `tidegate serve`; what you type at the prompt. It is stored encrypted, so the variable is not needed again. The server then tests it.

Clouds and your own model servers need more settings. Declare those in a file, and use `tidegate apply`.

Examples:
  tidegate providers add openai
  tidegate providers add anthropic --credential-file anthropic.txt
  tidegate providers add openai --base-url https://eu.api.openai.com/v1")]
    Add {
        /// Provider slug, from `tidegate providers list --all`.
        #[arg(value_name = "PROVIDER")]
        slug: String,
        /// Address of the provider's API, in place of its usual one.
        #[arg(long, value_name = "URL", value_hint = ValueHint::Url)]
        base_url: Option<String>,
        #[command(flatten)]
        credential: CredentialFile,
        #[command(flatten)]
        change: Change,
    },
    /// Replace the secret of a provider credential.
    #[command(after_help = "Example:\n  tidegate providers set-credential openai --credential-file new.txt")]
    SetCredential {
        /// Provider slug.
        #[arg(value_name = "PROVIDER")]
        slug: String,
        /// Name of the credential, if the provider has several.
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        credential: CredentialFile,
        #[command(flatten)]
        change: Change,
    },
    /// Delete a provider with its credentials and the catalog's endpoints.
    Remove {
        /// Provider slug.
        #[arg(value_name = "PROVIDER")]
        slug: String,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(command: &ProvidersCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        ProvidersCommand::List { all, plane } => list(*all, plane, output)?,
        ProvidersCommand::Add { slug, base_url, credential, change } => add(slug, base_url.as_deref(), credential, change, output)?,
        ProvidersCommand::SetCredential { slug, name, credential, change } => {
            set_credential(slug, name.as_deref(), credential, change, output)?;
        }
        ProvidersCommand::Remove { slug, change } => {
            let client = AdminClient::new(&change.plane)?;
            let body = OnlyReason { reason: change.reason.or(format!("tidegate providers remove {slug}")) };
            let done = client.send_json(Method::DELETE, &path_of(slug), &body)?;
            change.report(&done, &format!("removed {slug} with {}", endpoints(&done)), &client, output)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(Serialize)]
struct Row {
    provider: String,
    state: &'static str,
    credentials: Vec<String>,
}

fn list(all: bool, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<()> {
    let client = AdminClient::new(plane)?;
    let configured = client.get::<ResourceList>("/resources/provider")?;
    let at_server = set_at_server(&client)?;
    let configured = &configured.resources;
    let row = |slug: &str, state, credentials| Row { provider: slug.to_owned(), state, credentials };
    let mut rows: Vec<Row> =
        configured.iter().map(|provider| row(&provider.id.name, "configured", ProviderOutline::of(&provider.spec).sealed())).collect();
    let mut others = offered(&Environment::of_process());
    others.retain(|other| configured.iter().all(|provider| provider.id.name != *other.slug));
    let (ready, rest): (Vec<_>, Vec<_>) = others.iter().partition(|other| other.secret.is_some() || at_server.contains(&other.slug));
    rows.extend(ready.iter().map(|provider| row(&provider.slug, "offered", vec![provider.variable.clone()])));
    rows.extend(rest.iter().filter(|_| all).map(|provider| row(&provider.slug, "available", vec![provider.variable.clone()])));
    if plane.json {
        output.line(json!({ "providers": rows }));
        return Ok(());
    }
    if !rows.is_empty() {
        let cells = |row: &Row| [&row.provider, row.state, &row.credentials.join(", ")].map(|cell| visible(cell).to_string()).into();
        output.text(table(&["PROVIDER", "STATE", "CREDENTIALS"], rows.iter().map(cells)));
    }
    if let Some(OfferedProvider { slug, variable, .. }) = ready.first() {
        output.note(format_args!("{variable} is set; to use it: {} providers add {slug}", program()));
    } else if rows.is_empty() {
        output.note(format_args!("no provider is configured; `{} providers list --all` lists those that can be added", program()));
    }
    Ok(())
}

fn add(slug: &str, base_url: Option<&str>, credential: &CredentialFile, change: &Change, output: &mut Output) -> anyhow::Result<()> {
    let offers = offered(&Environment::of_process());
    let provider = offers.iter().find(|provider| provider.slug == slug).with_context(|| not_offered(slug, &offers))?;
    let client = AdminClient::new(&change.plane)?;
    if client.get::<ResourceList>("/resources/provider")?.resources.iter().any(|provider| provider.id.name == slug) {
        bail!("{slug} is configured already; `{} providers set-credential {slug}` replaces its credential", program());
    }
    let reason = change.reason.or(format!("tidegate providers add {slug}"));
    let given = credential.read()?.or_else(|| provider.secret.clone());
    let done = if given.is_none() && set_at_server(&client)?.contains(&provider.slug) {
        client.send_json(
            Method::POST,
            &format!("/offers/{slug}"),
            &Accept { secret: None, base_url: base_url.map(str::to_owned), reason },
        )?
    } else {
        let secret = given.map_or_else(|| credential::ask(&provider.name, Some(&provider.variable), output), Ok)?;
        let spec = base_url.map_or_else(|| json!({}), |url| json!({ "base_url": url }));
        let body = PutResource {
            spec,
            revision: Some(0),
            secrets: [(provider.variable.clone(), secret.expose_secret().to_owned())].into(),
            reason,
        };
        client.send_json(Method::PUT, &path_of(slug), &body)?
    };
    let failure = test(slug, None, &client, output);
    let verb = if failure.is_some() { "stored" } else { "added" };
    change.report(&done, &format!("{verb} {slug} with {}", endpoints(&done)), &client, output)?;
    if let Some(failure) = failure {
        output.note(format_args!("warning: {failure}"));
        return Ok(());
    }
    if let Some(model) = provider.example_model.as_ref().filter(|_| !change.plane.json) {
        let tidegate = program();
        output.note(format_args!("Try it:\n  export TIDEGATE_KEY=$({tidegate} keys create --name first)"));
        output.note(format_args!("  {tidegate} ask --model {model} 'Say hello.'"));
    }
    Ok(())
}

fn set_credential(slug: &str, name: Option<&str>, credential: &CredentialFile, change: &Change, output: &mut Output) -> anyhow::Result<()> {
    let client = AdminClient::new(&change.plane)?;
    let provider = client.get::<ResourceView>(&path_of(slug))?;
    let outline = ProviderOutline::of(&provider.spec);
    let names = outline.sealed();
    let credentials = outline.sealed_credentials();
    let name = match (name, credentials.as_slice()) {
        _ if names.is_empty() => bail!("{slug} has no stored credential"),
        (None, [only]) => only.as_str(),
        (Some(name), _) if names.iter().any(|known| known == name) => name,
        _ => bail!("choose one of the credentials of {slug} with --name: {}", names.join(", ")),
    };
    // Not the usual variable, which may still have the secret that is being replaced.
    let secret = credential.read()?.map_or_else(|| credential::ask(slug, None, output), Ok)?;
    let reason = change.reason.or(format!("tidegate providers set-credential {slug}"));
    let body = NewCredential { provider: slug.to_owned(), credential: name.to_owned(), secret, reason };
    let done = client.send_json(Method::PUT, "/credentials", &body)?;
    let header = outline.header_of(name);
    let field = header.map_or_else(|| format!("credentials[{name}]"), |header| format!("headers.{header}.secret"));
    for manager in provider.managers().iter().filter(|manager| manager.declarative && manager.manages(&field)) {
        let source = visible(manager.label());
        output.note(format_args!(
            "warning: {source} declares this credential. Change its secret there too: a new installation from it would get the old one"
        ));
    }
    change.report(&done, &format!("replaced {slug}/{}", visible(name)), &client, output)?;
    test(slug, Some(name), &client, output).into_iter().for_each(|failure| output.note(format_args!("warning: {failure}")));
    Ok(())
}

/// Says why the provider does not take the credential. That is no error: one that may not list models can still call them.
fn test(slug: &str, replaced: Option<&str>, client: &AdminClient, output: &mut Output) -> Option<String> {
    // An edge that lacks the change would test the previous secret. A new provider has none.
    let arrived = match replaced {
        Some(_) => super::edges_wait::wait(client, None, ARRIVAL, &mut |_| ()),
        None => super::edges_wait::wait_for_first_stage(client, FIRST_STAGE),
    };
    let tests = arrived.and_then(|()| {
        client.send_json::<ConnectionTests>(Method::POST, &format!("/providers/{}/test", encode(slug)), &OnlyReason::default())
    });
    let Some(tests) = tests.ok().filter(|tests| tests.is_conclusive()) else {
        output.note("The credential is not tested yet. Test it on the provider's page of the console, or send a request.");
        return None;
    };
    let why = visible(tests.failure(replaced)?);
    Some(format!("the connection test has failed: {why}. Check the address, or run `{} providers set-credential {slug}`", program()))
}

impl Change {
    fn report(&self, done: &Received<ChangeResponse>, summary: &str, client: &AdminClient, output: &mut Output) -> anyhow::Result<()> {
        if self.plane.json {
            output.line(done);
        } else {
            output.line(format_args!("{summary}; revision {}", done.revision()));
        }
        rejections::check(done.revision(), &done.rejecting_edges, client, output)
    }
}

/// The slugs of the providers whose variable the server has.
fn set_at_server(client: &AdminClient) -> anyhow::Result<Vec<String>> {
    let OfferList { offers } = client.get("/offers")?.body;
    Ok(offers.into_iter().filter(|offer| offer.variable_is_set).map(|offer| offer.slug).collect())
}

fn not_offered(slug: &str, offers: &[OfferedProvider]) -> String {
    if tidegate_wire::ProviderCatalog::shipped().get(slug).is_some() {
        return format!(
            "{slug} needs more than a credential, such as its address or its models: declare it in a file, and use `tidegate apply`"
        );
    }
    let help = suggest::nearest(slug, offers.iter().map(|provider| provider.slug.as_str())).map(|near| format!("did you mean `{near}`? "));
    format!("`{slug}` is not a built-in provider; {}`{} providers list --all` lists them", help.unwrap_or_default(), program())
}

fn endpoints(done: &Received<ChangeResponse>) -> String {
    let count = done.plan.changes.iter().filter(|change| change.id.is(Kind::Endpoint)).count();
    format!("{count} endpoint{}", if count == 1 { "" } else { "s" })
}

fn path_of(slug: &str) -> String {
    format!("/resources/provider/{}", encode(slug))
}

/// How long edges get to apply a change that is not staged.
const ARRIVAL: Duration = Duration::from_secs(3);
/// How long they get to compile the models of a new provider.
const FIRST_STAGE: Duration = Duration::from_secs(15);
