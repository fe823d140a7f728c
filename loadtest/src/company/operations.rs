//! What there is to time: the product's own tables of routes and commands, joined with `examples.txt`, which describes its format.
//!
//! A route that needs parameters must have an example or a reason, and an example must have a route. So neither list can fall behind.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// A console page, an admin route or a command.
#[derive(Debug)]
pub(super) struct Route {
    /// Such as `console GET /keys/{id}` or `tidegate keys show`.
    pub(super) name: String,
    pub(super) needs_example: bool,
}

/// The operations in the order in which they run, and the routes that are left out, each with the reason.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) operations: Vec<String>,
    pub(super) untimed: Vec<(String, String)>,
}

impl Plan {
    pub(super) fn new(routes: &[Route], examples: &str) -> Result<Self> {
        let mut plan = Self::default();
        let mut is_covered = vec![false; routes.len()];
        let mut problems = Vec::new();
        for line in examples.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (operations, reason) = match line.strip_prefix("skip ") {
                Some(rest) => rest.split_once(": ").map(|(route, reason)| (route, Some(reason))).context("a `skip` has no reason")?,
                None => (line, None),
            };
            for operation in expand(operations) {
                let Some(route) = route_of(routes, &operation) else {
                    problems.push(format!("`{operation}` matches no route or command"));
                    continue;
                };
                is_covered[route] = true;
                match reason {
                    Some(reason) => plan.untimed.push((operation, reason.to_owned())),
                    None => plan.operations.push(operation),
                }
            }
        }

        let mut bare = Vec::new();
        for (route, is_covered) in routes.iter().zip(is_covered) {
            match (is_covered, route.needs_example) {
                (true, _) => {}
                (false, true) => problems.push(format!("`{}` needs an example, or a reason why it is not timed", route.name)),
                (false, false) => bare.push(route.name.clone()),
            }
        }
        ensure!(problems.is_empty(), "update loadtest/src/company/examples.txt:\n  {}", problems.join("\n  "));
        plan.operations.splice(..0, bare);
        Ok(plan)
    }
}

/// The routes in the source of the console's route table. A form does not declare its fields, so each needs an example.
pub(super) fn console_routes(source: &str) -> Result<Vec<Route>> {
    let (_, table) = source.split_once("= routes! {").context("the console's route table was not found")?;
    let mut routes = Vec::new();
    for line in table.lines().map(str::trim).take_while(|line| *line != "};") {
        if line.is_empty() || line.starts_with("//") {
            continue;
        }
        let mut parts = line.split('"');
        let (method, path) = parts.next().zip(parts.next()).with_context(|| format!("`{line}` is no route of the console"))?;
        let method = method.trim();
        routes.push(Route { name: format!("console {method} {path}"), needs_example: method != "GET" || path.contains('{') });
    }
    Ok(routes)
}

/// The routes of an OpenAPI document.
pub(super) fn admin_routes(document: &Value) -> Result<Vec<Route>> {
    let mut routes = Vec::new();
    for (path, methods) in document["paths"].as_object().context("the OpenAPI document has no paths")? {
        let path = path.strip_prefix(ADMIN_PREFIX).with_context(|| format!("`{path}` is not under {ADMIN_PREFIX}"))?;
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let needs_parameter = operation["parameters"].as_array().into_iter().flatten().any(|parameter| parameter["required"] == true);
            let needs_example = needs_parameter || path.contains('{') || operation["requestBody"]["required"] == true;
            routes.push(Route { name: format!("admin {} {path}", method.to_uppercase()), needs_example });
        }
    }
    Ok(routes)
}

/// The command `words` and all below it. `help` returns a command's short help.
pub(super) fn commands(words: &[&str], help: &impl Fn(&[&str]) -> Result<String>) -> Result<Vec<Route>> {
    let text = help(words)?;
    let usage = text.lines().find(|line| line.starts_with("Usage: ")).with_context(|| format!("the help of {words:?} has no usage"))?;
    let mut routes = Vec::new();
    if !usage.ends_with("<COMMAND>") {
        routes.push(Route { name: format!("tidegate {}", words.join(" ")), needs_example: usage.contains('<') });
    }
    if !text.contains("COMMAND>") && !text.contains("[COMMAND]") {
        return Ok(routes);
    }

    let mut is_in_examples = false;
    for line in text.lines() {
        let Some(entry) = line.strip_prefix("  ") else {
            is_in_examples = line.starts_with("Example");
            continue;
        };
        // A command's line has its name, at least 2 spaces, and what it does.
        let Some((name, _)) = entry.split_once("  ") else { continue };
        let is_name = name.starts_with(|first: char| first.is_ascii_lowercase()) && !name.contains(' ');
        if is_name && !is_in_examples && name != "help" {
            routes.extend(commands(&[words, &[name]].concat(), help)?);
        }
    }
    Ok(routes)
}

/// One line for each choice of every `<a|b>`.
fn expand(line: &str) -> Vec<String> {
    let Some((before, rest)) = line.split_once('<') else { return vec![line.trim_end().to_owned()] };
    let (choices, after) = rest.split_once('>').unwrap_or((rest, ""));
    choices.split('|').flat_map(|choice| expand(&format!("{before}{choice}{after}"))).collect()
}

/// The index of the route that an operation calls: of those that match, the one with the most fixed parts.
fn route_of(routes: &[Route], operation: &str) -> Option<usize> {
    let is_command = operation.starts_with("tidegate ");
    let called = if is_command { operation.to_owned() } else { operation.splitn(4, ' ').take(3).collect::<Vec<_>>().join(" ") };
    let called: Vec<_> = called.split('?').next()?.split([' ', '/']).collect();
    let fixed_parts = |route: &Route| {
        let parts: Vec<_> = route.name.split([' ', '/']).collect();
        let takes_rest = is_command || route.name.contains("{*");
        let has_length = parts.len() == called.len() || (takes_rest && parts.len() < called.len());
        let matches = has_length && parts.iter().zip(&called).all(|(part, called)| part == called || part.starts_with('{'));
        matches.then(|| parts.iter().filter(|part| !part.starts_with('{')).count())
    };
    routes.iter().enumerate().filter_map(|(index, route)| Some((fixed_parts(route)?, index))).max().map(|(_, index)| index)
}

pub(super) const ADMIN_PREFIX: &str = "/admin/v1";

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(examples: &str) -> Result<Plan> {
        let source = "= routes! {\n GET \"/keys\" Read => a;\n\n GET \"/keys/{id}\" => b;\n GET \"/keys/new\" => c;\n};";
        Plan::new(&console_routes(source)?, examples)
    }

    #[test]
    fn a_route_with_parameters_needs_an_example_or_a_reason() {
        let error = plan("console GET /keys/new").unwrap_err().to_string();
        assert!(error.contains("`console GET /keys/{id}` needs an example"), "{error}");

        let timed = plan("console GET /keys/<a|b>?c=/d").unwrap().operations;
        assert_eq!(timed, ["console GET /keys", "console GET /keys/new", "console GET /keys/a?c=/d", "console GET /keys/b?c=/d"]);

        let skipped = plan("skip console GET /keys/{id}: too slow").unwrap();
        assert_eq!(skipped.operations, ["console GET /keys", "console GET /keys/new"]);
        assert_eq!(skipped.untimed, [("console GET /keys/{id}".to_owned(), "too slow".to_owned())]);
    }

    #[test]
    fn an_example_needs_a_route() {
        let error = plan("console GET /keys/a\nconsole POST /keys").unwrap_err().to_string();
        assert!(error.contains("`console POST /keys` matches no route"), "{error}");
    }

    #[test]
    fn commands_are_found_at_every_depth() {
        let help = |words: &[&str]| {
            let text = match words {
                [] => "Usage: t <COMMAND>\n\nRun:\n  keys  Keys\n  help  Help\n\nOptions:\n  -h  Help\n\nExamples:\n  ls  a list",
                ["keys"] => "Usage: t keys [OPTIONS] <COMMAND>\n\nCommands:\n  list  All\n  show  One",
                ["keys", "list"] => "Usage: t keys list [OPTIONS]",
                _ => "Usage: t keys show [OPTIONS] <ID>",
            };
            Ok(text.to_owned())
        };
        let routes = commands(&[], &help).unwrap();
        let found: Vec<_> = routes.iter().map(|route| (route.name.as_str(), route.needs_example)).collect();
        assert_eq!(found, [("tidegate keys list", false), ("tidegate keys show", true)]);
    }
}
