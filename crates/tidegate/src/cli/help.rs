//! The top-level help, with commands grouped by task. Clap has no subcommand groups, so the listing goes into a help template.

use std::fmt::Write as _;

use clap::error::{ContextKind, ContextValue};
use clap::{Command, CommandFactory};

use super::Cli;

/// Headings and their commands, in the order shown.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["serve", "dev", "ask", "console"]),
    ("Run", &["edge", "control", "kubernetes"]),
    ("Configure", &["providers", "check", "diff", "apply", "export", "history", "rollback", "catalog", "import", "schema"]),
    ("Sign in", &["login", "token", "whoami", "logout"]),
    ("Keys and certificates", &["keys", "people", "key", "certs", "kek"]),
    ("Monitor and operate", &["status", "health", "edges", "top", "requests", "explain", "drain", "pin"]),
    ("Usage and limits", &["usage", "credits", "rankings", "experiments", "quota", "capacity", "batches", "files"]),
    ("Other", &["completions", "version"]),
];

/// Words that people try as commands, and the commands that they mean.
const MEANT: &[(&str, &[&str])] = &[
    ("mesh", &["`tidegate dev mesh` runs a demo of a mesh", "`tidegate control status` shows the regions, links and leader of a mesh"]),
    ("map", &["`tidegate console link` opens the console, which has the map"]),
    ("uptime", &["`tidegate health` shows the uptime of providers, and with `--month` the report of a month"]),
    ("audit", &["`tidegate control audit` shows the audit log"]),
];

/// Adds tips to the error of an unknown command.
pub(crate) fn with_tips(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    if let Some((_, tips)) = MEANT.iter().find(|(tried, _)| tried == word) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips.iter().map(|tip| (*tip).into()).collect()));
    }
    error
}

/// The command line with the grouped help.
pub(crate) fn command() -> Command {
    let command = Cli::command();
    let style = *command.get_styles().get_header();
    let bold = style.render();
    let reset = style.render_reset();
    let width = command.get_subcommands().map(|subcommand| subcommand.get_name().len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        // Writing to a String cannot fail.
        let _ = writeln!(template, "\n{bold}{heading}:{reset}");
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {:width$}  {about}", subcommand.get_name());
        }
    }
    let _ = write!(template, "\n{bold}Options:{reset}\n{{options}}{{after-help}}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let command = Cli::command();
        let mut commands: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn words_that_people_try_lead_to_commands_that_exist() {
        for (word, tips) in MEANT {
            let error = with_tips(command().try_get_matches_from(["tidegate", word]).unwrap_err()).to_string();
            for tip in *tips {
                assert!(error.contains(tip), "{error}");
                command().try_get_matches_from(tip.split('`').nth(1).unwrap().split(' ')).unwrap();
            }
        }
    }

    #[test]
    fn the_help_lists_groups_and_options() {
        let help = command().render_help().to_string();
        assert!(help.starts_with("Tidegate is a self-hosted LLM gateway"), "{help}");
        for part in ["Get started:", "Apply a configuration file", "--log-level", "Examples:"] {
            assert!(help.contains(part), "{help}");
        }
    }
}
