//! Tools: functions and custom tools, which take a text, with or without a namespace, and the web search that several vendors run themselves.

use std::collections::HashSet;

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{Json, JsonStr, Text, scan::Checked};

use crate::model::{
    at::At,
    call::{ROUTER, Untranslatable, shortened},
    context::Namespaced,
    custom::{self, Format},
    error::RequestError,
    limits::MAX_REPEATED_NAME,
    limits::PORTABLE_NAME,
    unknown::Typed,
};
/// Separates a namespace from the name of its tool.
const SEPARATOR: &str = "__";

/// The namespace of tools that are called without one.
pub(super) const IMPLICIT: &str = "functions";

/// The namespace, unless it is the implicit one.
pub(super) fn named(namespace: Option<JsonStr<'_>>) -> Option<JsonStr<'_>> {
    namespace.filter(|namespace| namespace.inner() != IMPLICIT)
}

/// What the response needs to know of the tools.
pub(super) struct Offered {
    pub(super) namespaced: Vec<Namespaced>,
    /// The custom tools, which take a text.
    pub(super) custom: Vec<Box<str>>,
}

/// The single name of a tool for APIs without namespaces. The same namespace and name always give the same result.
pub(crate) fn flat_name(namespace: &str, name: &str) -> String {
    let separator = if namespace.ends_with(SEPARATOR) { "" } else { SEPARATOR };
    let flat = format!("{namespace}{separator}{name}");
    if flat.chars().count() <= PORTABLE_NAME { flat } else { shortened(&flat) }
}

#[derive(Deserialize)]
struct Tool<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    description: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    parameters: Option<&'a RawValue>,
    #[serde(default)]
    strict: Option<bool>,
    #[serde(borrow, default)]
    format: Option<Format<'a>>,
    #[serde(borrow, default)]
    tools: Option<Vec<&'a RawValue>>,
    #[serde(borrow, default)]
    search_context_size: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    user_location: Option<Location<'a>>,
    /// Whether the search may read the current version of a page.
    #[serde(default)]
    external_web_access: Option<bool>,
}

#[derive(Deserialize)]
struct Location<'a> {
    #[serde(borrow, default)]
    city: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    country: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    region: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    timezone: Option<JsonStr<'a>>,
}

/// Writes `tools` and `web_search_options` into the open chat request. If several of the `lists` define the same tool, the last one wins.
pub(super) fn write(lists: &[(String, Checked<'_>)], json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<Offered, RequestError> {
    let offered = Offered { namespaced: Vec::new(), custom: Vec::new() };
    let mut writer = Writer { json, lost, offered, names: Vec::new(), defined: HashSet::new(), search: None };
    writer.json.array_at("tools");
    for (path, list) in lists.iter().rev() {
        writer.defined.extend(writer.names.drain(..));
        let path = At::Top(path);
        let tools = list.elements().map_err(|_| path.invalid("must be an array"))?;
        for (index, tool) in tools.enumerate() {
            writer.tool(tool, None, &At::Element(&path, index))?;
        }
    }
    writer.json.close_array();
    if let Some(search) = writer.search {
        write_search(&search, writer.json);
    }
    // Each call in the response is looked up by binary search.
    writer.offered.custom.sort_unstable();
    writer.offered.namespaced.sort_by(|one, other| one.flat.cmp(&other.flat));
    Ok(writer.offered)
}

struct Writer<'w, 'b, 'a> {
    json: &'w mut Json<'b>,
    lost: &'w mut Untranslatable,
    offered: Offered,
    /// The names of the tools that were written from the current list.
    names: Vec<Box<str>>,
    /// The names from later lists, which take precedence.
    defined: HashSet<Box<str>>,
    search: Option<Tool<'a>>,
}

impl<'a> Writer<'_, '_, 'a> {
    fn tool(&mut self, raw: Checked<'a>, namespace: Option<JsonStr<'a>>, path: &At<'_>) -> Result<(), RequestError> {
        let invalid = || path.invalid("must be an object with a `type` and the fields of that type");
        let Ok(tool) = raw.read::<Tool<'a>>() else {
            // A tool of another type may use the name of a known field for another kind of value.
            let kind = raw.read::<Typed<'a>>().map_err(|_| invalid())?.kind;
            if matches!(&*kind, "function" | "custom" | "namespace") {
                return Err(invalid());
            }
            self.other(&kind, raw);
            return Ok(());
        };
        match &*tool.kind {
            "function" => {
                let Some(name) = tool.name else {
                    // This is the form of chat completions, which SDKs of this API never send.
                    return Err(RequestError::invalid(
                        format!("{path}.name"),
                        "in the Responses API, a function tool needs `name` at the top level, next to `type`",
                    ));
                };
                self.function(&tool, name, namespace);
            }
            "custom" => {
                let name = tool.name.ok_or_else(|| RequestError::invalid(format!("{path}.name"), "a custom tool needs a `name`"))?;
                self.custom(&tool, name, namespace);
            }
            "namespace" if namespace.is_none() => {
                let name = tool.name.ok_or_else(|| RequestError::invalid(format!("{path}.name"), "a namespace needs a `name`"))?;
                if name.inner().len() > MAX_REPEATED_NAME {
                    return Err(
                        At::JsonField(path, "name").invalid(format_args!("is longer than {MAX_REPEATED_NAME} bytes. Shorten the name"))
                    );
                }
                self.lost.for_openai = true;
                for (index, inner) in tool.tools.into_iter().flatten().enumerate() {
                    self.tool(raw.part(inner), named(Some(name)), &At::Element(&At::JsonField(path, "tools"), index))?;
                }
            }
            "web_search" | "web_search_2025_08_26" | "web_search_preview" | "web_search_preview_2025_03_11"
                if tool.external_web_access != Some(false) =>
            {
                self.search = Some(tool);
            }
            kind => self.other(kind, raw),
        }
        Ok(())
    }

    /// A tool that the provider runs itself, or that is called in a way that other models do not know.
    fn other(&mut self, kind: &str, raw: Checked<'_>) {
        if kind.starts_with(ROUTER) {
            return self.json.raw(raw.get());
        }
        self.lost.server_tool(kind, raw.get());
        self.lost.note("tools");
    }

    /// Begins a function, and writes its single name. `None` if a later list has already defined the tool.
    fn begin(&mut self, name: JsonStr<'_>, namespace: Option<JsonStr<'_>>) -> Option<Box<str>> {
        let full = namespace.map(|namespace| (namespace.decode().into_owned(), name.decode().into_owned()));
        let flat: Box<str> = full.as_ref().map_or_else(|| name.inner().into(), |(namespace, name)| flat_name(namespace, name).into());
        if self.defined.contains(&flat) {
            return None;
        }
        self.names.push(flat.clone());
        let json = &mut *self.json;
        json.open_object();
        json.string_at("type", "function");
        json.object_at("function");
        match full {
            None => json.literal_at("name", name),
            Some((namespace, name)) => {
                json.string_at("name", &flat);
                self.offered.namespaced.push(Namespaced { flat: flat.clone().into(), namespace, name });
            }
        }
        Some(flat)
    }

    fn custom(&mut self, tool: &Tool<'_>, name: JsonStr<'_>, namespace: Option<JsonStr<'_>>) {
        let Some(name) = self.begin(name, namespace) else { return };
        self.offered.custom.push(name);
        self.lost.for_openai = true;
        if custom::describe(tool.description, tool.format.as_ref(), self.json) {
            self.lost.change("tools", custom::GRAMMAR_IN_WORDS);
        }
        self.json.close_object();
        self.json.close_object();
    }

    fn function(&mut self, tool: &Tool<'_>, name: JsonStr<'_>, namespace: Option<JsonStr<'_>>) {
        if self.begin(name, namespace).is_none() {
            return;
        }
        let json = &mut *self.json;
        if let Some(description) = tool.description {
            json.literal_at("description", description);
        }
        if let Some(parameters) = tool.parameters.filter(|parameters| parameters.get() != "null") {
            json.key("parameters");
            json.raw(parameters.get());
        }
        if let Some(strict) = tool.strict {
            json.key("strict");
            json.boolean(strict);
        }
        json.close_object();
        json.close_object();
    }
}

/// Writes the options of the web search. In chat completions, the location is one level deeper.
fn write_search(search: &Tool<'_>, json: &mut Json<'_>) {
    json.object_at("web_search_options");
    if let Some(size) = search.search_context_size {
        json.literal_at("search_context_size", size);
    }
    if let Some(place) = &search.user_location {
        json.object_at("user_location");
        json.string_at("type", "approximate");
        json.object_at("approximate");
        for (name, value) in [("city", place.city), ("country", place.country), ("region", place.region), ("timezone", place.timezone)] {
            if let Some(value) = value {
                json.literal_at(name, value);
            }
        }
        json.close_object();
        json.close_object();
    }
    json.close_object();
}

/// Writes `tool_choice`.
pub(super) fn write_choice(raw: &str, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    #[derive(Deserialize)]
    struct Choice<'a> {
        #[serde(borrow, rename = "type")]
        kind: Text<'a>,
        #[serde(borrow, default)]
        name: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        namespace: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        mode: Option<JsonStr<'a>>,
    }

    if raw.starts_with('"') {
        json.key("tool_choice");
        json.raw(raw);
        return Ok(());
    }
    let invalid = |_| RequestError::invalid("tool_choice", "`tool_choice` must be auto, none, required, or an object with a `type`");
    let of_other_type = |_| tidegate_json::from_str(raw).map(|Typed { kind }| Choice { kind, name: None, namespace: None, mode: None });
    let choice: Choice<'_> = tidegate_json::from_str(raw).or_else(of_other_type).map_err(invalid)?;
    match (&*choice.kind, choice.name, choice.mode) {
        ("function" | "custom", Some(name), _) => {
            json.object_at("tool_choice");
            json.string_at("type", "function");
            json.object_at("function");
            match named(choice.namespace) {
                Some(namespace) => json.string_at("name", &flat_name(&namespace.decode(), &name.decode())),
                None => json.literal_at("name", name),
            }
            json.close_object();
            json.close_object();
        }
        ("allowed_tools", _, Some(mode)) if mode.inner() == "required" && !allows_own_tool(raw) => {
            lost.need("tool_choice", "only Responses API endpoints can be required to call a hosted tool");
        }
        ("allowed_tools", _, Some(mode)) => {
            json.literal_at("tool_choice", mode);
            lost.note("tool_choice");
        }
        _ => lost.need("tool_choice", "only Responses API endpoints accept a `tool_choice` of this type"),
    }
    Ok(())
}

/// Whether a choice of `allowed_tools` has one that the client runs.
fn allows_own_tool(choice: &str) -> bool {
    let mut tools = Checked::alone(choice).pick(["tools"])[0].items();
    tools.any(|tool| matches!(tool.pick(["type"])[0].text().as_deref(), Some("function" | "custom" | "namespace")))
}
