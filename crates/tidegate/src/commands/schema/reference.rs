//! The configuration reference as Markdown, made from the schema.

use std::fmt::Write as _;

use serde_json::Value;
use tidegate_spec::schema::SchemaNode;

/// A page that begins with `introduction` and then explains every key of the schema.
pub(super) fn document(introduction: &str, schema: &Value) -> String {
    let schema = &SchemaNode::read(schema);
    let mut sections = Sections::default();
    let mut out = format!("{introduction}\n## Top-level keys\n\n{}", body("", schema, schema, &mut sections));
    // Rendering a section can add sections, and further paths to earlier ones, so the headings are written last.
    let mut bodies = Vec::new();
    while let Some(section) = sections.0.get(bodies.len()).cloned() {
        bodies.push(body(&section.path, &schema.definitions[&section.name], schema, &mut sections));
    }
    for (section, body) in sections.0.iter().zip(bodies) {
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(out, "\n## `{}`\n", section.path);
        if !section.other_paths.is_empty() {
            let _ = writeln!(out, "Also applies to `{}`.\n", section.other_paths.join("`, `"));
        }
        out.push_str(&body);
    }
    out
}

/// A definition of the schema, headed by the first configuration path that uses it.
#[derive(Clone)]
struct Section {
    name: String,
    path: String,
    other_paths: Vec<String>,
}

#[derive(Default)]
struct Sections(Vec<Section>);

impl Sections {
    /// Records that `path` uses the definition `name`, and returns the anchor of its section.
    fn refer(&mut self, name: &str, path: &str) -> String {
        if let Some(section) = self.0.iter_mut().find(|section| section.name == name) {
            section.other_paths.push(path.to_owned());
            return anchor(&section.path);
        }
        self.0.push(Section { name: name.to_owned(), path: path.to_owned(), other_paths: Vec::new() });
        anchor(path)
    }
}

/// The anchor that GitHub gives the heading of a path.
fn anchor(path: &str) -> String {
    path.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-')).collect()
}

/// How `docs/reference/configuration.md` begins.
pub(super) const EDGE: &str = "\
# Configuration

An edge is configured by one YAML file. `tidegate check FILE` reports every problem with its line, cause and fix. `tidegate edge
--config FILE` runs the edge and hot-reloads changes. See [examples/tidegate.yaml](../examples/tidegate.yaml) for a complete example.

* Unknown and duplicate keys are errors.
* Secrets are references, never values: `env:NAME` or `file:/path` (surrounding whitespace is trimmed).
* Durations need a unit: `500ms`, `30s`, `5m`, `1h`, `7d`. Sizes may have one: `64KiB`, `32MiB`.
* Prices are decimal USD per million tokens. They are parsed exactly, as numbers or quoted strings.
* Environment variables override keys: `TIDEGATE__OPERATIONS__ADDRESS=0.0.0.0:9090` sets `operations.address`. Keys are joined
  by two underscores, list items are numbered from 0, and values are YAML.
* A hot reload applies `catalog`, `providers`, `models`, `names`, `endpoints`, `organisations`, `workspaces`, `keys`, `keys_pepper`, `presets`,
  `defaults`, `routing` and `log.level`. Other changes require a restart, and the edge logs that.
* A reload waits until the file and its secrets have not changed for 2 seconds.
* If the file is invalid, deleted or looks truncated, the edge keeps its previous configuration. `tidegate status` then exits with 1 and
  gives the reason, and `tidegate_config_file_differs` is 1. A file looks truncated if it removes all endpoints, more than half of the
  keys, or a restriction of its last key (see `may_remove`).
* Files are UTF-8, or UTF-16 with a byte-order mark.

In headings, `*` stands for a name in a mapping and `[]` for an item of a list.

Editors complete and check the file with [tidegate.schema.json](../tidegate.schema.json); its first line is then
`# yaml-language-server: $schema=tidegate.schema.json`.

This page is generated from the schema. The file of a control node has [its own](control-configuration.md).
";

/// How `docs/reference/control-configuration.md` begins.
pub(super) const CONTROL: &str = "\
# Configuration of a control node

A control node is configured by one YAML file. `tidegate check control.yaml` reports every problem with its line, cause and fix.
`tidegate control --config control.yaml` runs the node. Changes require a restart. Providers, models, prices and keys are not in this
file: `tidegate apply` sends them to the cluster, which replicates them ([control-plane.md](../operate/control-plane.md)).

A single local node, without TLS:

```yaml
name: c1
region: eu
data_dir: data/c1
cluster: { id: try, founder: c1 }
raft: { listen: 127.0.0.1:7201 }
```

Unknown keys are errors. Secrets, durations, sizes and variables such as `TIDEGATE__ADMIN__LISTEN` are written as in [the file of an edge](configuration.md).

Editors complete and check the file with [control.schema.json](../control.schema.json); its first line is then
`# yaml-language-server: $schema=control.schema.json`.

This page is generated from the schema.
";

fn body(path: &str, definition: &SchemaNode, schema: &SchemaNode, sections: &mut Sections) -> String {
    let mut out = String::new();
    let description = &definition.description;
    if !description.is_empty() {
        let _ = writeln!(out, "{description}\n");
    }
    if let Some(values) = definition.choices() {
        out.push_str("| value | description |\n|---|---|\n");
        for (value, meaning) in values {
            let _ = writeln!(out, "| `{}` | {} |", cell(value), cell(meaning));
        }
        return out;
    }
    out.push_str("| key | type | default | description |\n|---|---|---|---|\n");
    // A key with two spellings is required unless the other one is there.
    let required: Vec<&String> = definition.required.iter().chain(definition.otherwise.iter().flat_map(|node| &node.required)).collect();
    for (name, property) in definition.properties.iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let kind = kind(&path, property, schema, sections);
        let description = cell(&property.description);
        // A default that the schema cannot express is the last sentence of the description.
        let (meaning, default) = match description.rsplit_once(" Default: ") {
            Some((meaning, stated)) => (meaning, stated.trim_end_matches('.').to_owned()),
            None if required.contains(&name) => (description.as_str(), "**required**".to_owned()),
            None => (description.as_str(), cell(&default(property))),
        };
        let _ = writeln!(out, "| `{name}` | {kind} | {default} | {meaning} |");
    }
    out
}

/// Text for a cell of a Markdown table.
fn cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

fn kind(path: &str, property: &SchemaNode, schema: &SchemaNode, sections: &mut Sections) -> String {
    if let Some((name, definition)) = property.target(schema) {
        // Scalar formats are explained once, at the top of the page. Mappings and enumerations get a section.
        if definition.properties.is_some() {
            return format!("[mapping](#{})", sections.refer(name, path));
        }
        if definition.choices().is_some() {
            return format!("[enum](#{})", sections.refer(name, path));
        }
        if !definition.any_of.is_empty() || definition.target(schema).is_some() {
            return kind(path, definition, schema, sections);
        }
        return match name.as_str() {
            "Duration" => "duration".to_owned(),
            "Size" => "size".to_owned(),
            "Decimal" => "decimal".to_owned(),
            "Address" => "address".to_owned(),
            "SecretRef" => "secret reference".to_owned(),
            "JsonObject" => "mapping".to_owned(),
            _ => "string".to_owned(),
        };
    }
    if !property.any_of.is_empty() {
        let options: Vec<String> =
            property.any_of.iter().filter(|option| !option.is_null()).map(|option| kind(path, option, schema, sections)).collect();
        return options.join(" or ");
    }
    let mut kind_of =
        |inner: Option<&SchemaNode>, suffix: &str| inner.map(|inner| kind(&format!("{path}{suffix}"), inner, schema, sections));
    match property.types().find(|name| *name != "null").unwrap_or_default() {
        "array" => format!("list of {}", kind_of(property.items.as_deref(), "[]").as_deref().unwrap_or("any")),
        "object" => kind_of(property.additional_properties.as_deref(), ".*")
            .map_or_else(|| "mapping".to_owned(), |kind| format!("mapping from names to {kind}")),
        "string" => "string".to_owned(),
        "integer" => "integer".to_owned(),
        "number" => "number".to_owned(),
        "boolean" => "`true` or `false`".to_owned(),
        _ => "any".to_owned(),
    }
}

fn default(property: &SchemaNode) -> String {
    match &property.default {
        Value::Null | Value::Object(_) => String::new(),
        Value::Array(items) if items.is_empty() => String::new(),
        Value::String(word) if word.is_empty() => String::new(),
        Value::String(word) => format!("`{word}`"),
        other => format!("`{other}`"),
    }
}
