//! The kinds that have typed routes, and the schema of each one's spec.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::Routes;
use tidegate_proto::Kind;
use tidegate_spec::process::console::Binding;
use tidegate_spec::{resource, schema};

use super::routes_of;
use crate::admin::Admin;

/// A kind of resource, as a type.
pub(super) trait Typed: JsonSchema + Send + Sync + 'static {
    /// What a file's entry is read into.
    type Spec: JsonSchema;
}

/// For the handlers, which treat all kinds alike.
#[derive(JsonSchema)]
pub(super) struct AnyKind;

impl Typed for AnyKind {
    type Spec = Value;
}

macro_rules! kinds {
    ($($kind:ident: $spec:ty, $one:literal, $many:literal;)*) => {
        $(
            #[derive(JsonSchema)]
            struct $kind;

            impl Typed for $kind {
                type Spec = $spec;
            }
        )*

        fn typed_routes() -> Routes<Admin> {
            Routes::new()$(.merge(routes_of::<$kind>(Kind::$kind, Kind::$kind.as_str(), [
                (concat!("list", stringify!($kind), "Resources"), concat!("List ", $many)),
                (concat!("get", stringify!($kind), "Resource"), concat!("Read ", $one)),
                (concat!("put", stringify!($kind), "Resource"), concat!("Create or replace ", $one)),
                (concat!("delete", stringify!($kind), "Resource"), concat!("Delete ", $one)),
            ])))*
        }
    };
}

kinds! {
    Defaults: resource::Defaults, "the defaults of requests, named `mesh`", "the defaults of requests";
    Routing: tidegate_routing::Settings, "the routing settings, named `mesh`", "the routing settings";
    Provider: resource::ProviderConfig, "a provider, with its models and endpoints from the catalog", "providers";
    Model: resource::ModelConfig, "a model", "models";
    Endpoint: resource::EndpointConfig, "an endpoint", "endpoints";
    Preset: resource::JsonObject, "a preset", "presets";
    Class: resource::ModelClass, "a class of models", "classes of models";
    Name: resource::NameConfig, "a name of a model", "names of models";
    Guardrail: resource::GuardrailConfig, "a guardrail", "guardrails";
    Issuer: resource::IssuerConfig, "an issuer of JWTs", "issuers of JWTs";
    Organisation: resource::OrganisationConfig, "an organization", "organizations";
    Workspace: resource::WorkspaceConfig, "a workspace", "workspaces";
    Experiment: resource::ExperimentConfig, "an experiment", "experiments";
    Pool: resource::PoolConfig, "a capacity pool", "capacity pools";
    RoleBinding: Binding, "a role binding of the console", "role bindings of the console";
    ExchangeRate: resource::ExchangeRates, "the exchange rates of a month, such as `2027-01`", "exchange rates";
}

/// The typed routes of all kinds.
pub(in crate::admin) fn routes() -> Routes<Admin> {
    let other_spelling = routes_of::<Organisation>(Kind::Organisation, "organization", ["list", "get", "put", "delete"].map(|id| (id, "")));
    typed_routes().merge_undocumented(other_spelling)
}

/// The JSON of a spec. It is not read into its type here, so that it is stored as it was written and validation reports every problem.
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub(super) struct Spec<T>(Value, #[serde(skip)] PhantomData<T>);

impl<T> From<Value> for Spec<T> {
    fn from(spec: Value) -> Self {
        Spec(spec, PhantomData)
    }
}

impl<T> From<Spec<T>> for Value {
    fn from(spec: Spec<T>) -> Self {
        spec.0
    }
}

impl<T: Typed> JsonSchema for Spec<T> {
    fn schema_name() -> Cow<'static, str> {
        format!("{}Spec", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        // Requests are described inline. They refer to the component that the responses bring.
        if generator.settings().inline_subschemas {
            return Schema::new_ref(format!("#/components/schemas/{}", Self::schema_name()));
        }
        // A stored spec has only the fields that were written, like a request.
        let settings = SchemaSettings::draft2020_12().with(|settings| (settings.inline_subschemas, settings.meta_schema) = (true, None));
        let mut schema = settings
            .with_transform(schema::as_read)
            .with_transform(RecursiveTransform(allow_text))
            .into_generator()
            .into_root_schema_for::<T::Spec>();
        schema.remove("title");
        schema
    }
}

/// Fractions are stored as text.
fn allow_text(schema: &mut Schema) {
    let Some(types) = schema.get_mut("type") else { return };
    let mut all = types.as_array().cloned().unwrap_or_else(|| vec![types.clone()]);
    if all.contains(&"number".into()) && !all.contains(&"string".into()) {
        all.push("string".into());
        *types = all.into();
    }
}
