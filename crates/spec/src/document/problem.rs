//! What is wrong with a configuration: where, what, and what to do about it.

use std::fmt::Write as _;
use std::path::PathBuf;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
use serde::Serialize;

use super::escape::visible;
use super::tree::{Node, Span};

/// How bad a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The configuration is rejected.
    Error,
    /// It works, but probably not as meant.
    Warning,
}

/// How much of a configuration a file holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All of it.
    Whole,
    /// What it lacks, such as API keys, may be in the control plane.
    Part,
}

/// One finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub severity: Severity,
    pub span: Span,
    /// Key path such as `endpoints[3].prices.prompt`; empty for the file as a whole.
    pub path: String,
    /// What is wrong. Never holds a secret.
    pub message: String,
    /// What to do.
    pub help: Vec<String>,
    /// Another place that matters, with a label that says why.
    pub context: Option<Box<(Span, String)>>,
    /// It is about a name that the file does not declare, and that a control plane may have.
    pub is_unknown_name: bool,
    /// A warning about a restriction that restricts nothing. It is an error for whoever writes the file; see [`Report::deny_faults`].
    pub is_fault: bool,
}

impl Problem {
    /// An error at a place without a key path.
    pub fn error(span: Span, message: impl Into<String>) -> Problem {
        let message = visible(&message.into()).into_owned();
        Problem {
            severity: Severity::Error,
            span,
            path: String::new(),
            message,
            help: Vec::new(),
            context: None,
            is_unknown_name: false,
            is_fault: false,
        }
    }

    /// An error about a value of a tree.
    pub fn at(tree: &Node, node: &Node, message: impl Into<String>) -> Problem {
        Problem { path: visible(&tree.path_of(node)).into_owned(), ..Problem::error(node.span, message) }
    }

    /// The same, as a warning.
    pub fn warning(self) -> Problem {
        Problem { severity: Severity::Warning, ..self }
    }

    /// The same as a warning about a restriction that restricts nothing.
    pub fn fault(self) -> Problem {
        Problem { is_fault: true, ..self.warning() }
    }

    /// Adds advice.
    pub fn help(mut self, help: impl Into<String>) -> Problem {
        self.help.push(visible(&help.into()).into_owned());
        self
    }

    /// Adds advice if there is any.
    pub fn maybe_help(mut self, help: Option<String>) -> Problem {
        self.help.extend(help.map(|help| visible(&help).into_owned()));
        self
    }

    /// Adds another place.
    pub fn context(mut self, span: Span, label: impl Into<String>) -> Problem {
        self.context = Some(Box::new((span, label.into())));
        self
    }
}

/// A text that values came from.
#[derive(Debug, Clone)]
pub struct Source {
    /// Path of a file, or a description of an environment variable.
    pub name: String,
    pub text: String,
}

/// Everything found in one reading, with the texts it refers to.
#[derive(Debug, Clone, Default)]
pub struct Report {
    pub sources: Vec<Source>,
    pub problems: Vec<Problem>,
    /// Files that should hold secrets, whether they exist or not: a reload has to watch them.
    pub files: Vec<PathBuf>,
}

/// A finding for JSON output.
#[derive(Debug, Serialize)]
pub struct Finding<'a> {
    pub severity: Severity,
    pub file: &'a str,
    /// Counted from 1.
    pub line: usize,
    /// Counted from 1, in characters.
    pub column: usize,
    pub path: &'a str,
    pub message: &'a str,
    pub help: &'a [String],
}

impl Report {
    /// Something makes the configuration unusable.
    pub fn has_errors(&self) -> bool {
        self.errors() > 0
    }

    /// Makes errors of the restrictions that restrict nothing. A process that starts on such a file goes on serving, and does not call this.
    pub fn deny_faults(&mut self, scope: Scope) {
        let may_exist = |problem: &Problem| scope == Scope::Part && problem.is_unknown_name;
        for problem in self.problems.iter_mut().filter(|problem| problem.is_fault && !may_exist(problem)) {
            problem.severity = Severity::Error;
        }
    }

    /// The first error with its place, for whoever wants one sentence.
    pub fn first_error(&self) -> Option<String> {
        let first = self.problems.iter().position(|problem| problem.severity == Severity::Error)?;
        self.lines().nth(first)
    }

    /// Number of errors.
    pub fn errors(&self) -> usize {
        self.problems.iter().filter(|problem| problem.severity == Severity::Error).count()
    }

    /// Number of warnings.
    pub fn warnings(&self) -> usize {
        self.problems.len() - self.errors()
    }

    /// Puts problems in the order of the file and drops repetitions.
    pub fn tidy(&mut self) {
        self.problems.sort_by(|a, b| {
            let place = |problem: &Problem| (problem.span.source(), problem.span.range().start, problem.severity);
            place(a).cmp(&place(b)).then_with(|| a.message.cmp(&b.message))
        });
        self.problems.dedup();
    }

    /// All findings with line and column.
    pub fn findings(&self) -> impl Iterator<Item = Finding<'_>> {
        let lines = self.line_starts();
        self.problems.iter().map(move |problem| {
            let (file, line, column) = self.place(problem.span, &lines);
            Finding { severity: problem.severity, file, line, column, path: &problem.path, message: &problem.message, help: &problem.help }
        })
    }

    /// For people: each problem with the line it is on, a caret and advice.
    pub fn render(&self, colour: bool) -> String {
        let renderer = if colour { Renderer::styled() } else { Renderer::plain() };
        let mut out = String::new();
        let lines = self.line_starts();
        for problem in &self.problems {
            out.push_str(&renderer.render(&[self.group(problem, &lines)]));
            out.push_str("\n\n");
        }
        out
    }

    /// One line per problem, for logs.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.findings().map(|finding| {
            let mut line = format!("{}:{}:{}: ", finding.file, finding.line, finding.column);
            if !finding.path.is_empty() {
                // Writing to a String cannot fail.
                let _ = write!(line, "{}: ", finding.path);
            }
            line.push_str(finding.message);
            for help in finding.help {
                let _ = write!(line, "; {help}");
            }
            line
        })
    }

    fn group<'a>(&'a self, problem: &'a Problem, lines: &[Vec<usize>]) -> Group<'a> {
        let level = match problem.severity {
            Severity::Error => Level::ERROR,
            Severity::Warning => Level::WARNING,
        };
        let title = level.primary_title(problem.message.as_str());
        let Some(source) = self.sources.get(problem.span.source()) else { return Group::with_title(title) };

        let context = problem.context.as_deref().filter(|(span, _)| span.source() == problem.span.source());
        // Passes on only the lines that are shown: searching all of a large file for each of many problems takes minutes.
        let lines = &lines[problem.span.source()];
        let line_of = |at: usize| lines.partition_point(|start| *start <= at).saturating_sub(1);
        let primary = self.shown(problem.span);
        let context = context.map(|(span, label)| (self.shown(*span), label));
        let (first, last) = match &context {
            Some((other, _)) => (primary.start.min(other.start), primary.end.max(other.end)),
            None => (primary.start, primary.end),
        };
        let first = line_of(first);
        let last = line_of(last);
        let start = lines[first];
        let text = &source.text[start..lines.get(last + 1).copied().unwrap_or(source.text.len())];
        let within = |range: std::ops::Range<usize>| range.start - start..range.end - start;

        let mut primary = AnnotationKind::Primary.span(within(primary));
        if !problem.path.is_empty() {
            primary = primary.label(problem.path.as_str());
        }
        let mut snippet = Snippet::source(text).line_start(first + 1).path(source.name.as_str()).annotation(primary);
        if let Some((range, label)) = context {
            snippet = snippet.annotation(AnnotationKind::Context.span(within(range)).label(label.as_str()));
        }
        let mut group = title.element(snippet);
        for help in &problem.help {
            group = group.element(Level::HELP.message(help.as_str()));
        }
        group
    }

    /// What to underline: never more than the first line, so that a problem of a whole section is not a wall of carets.
    fn shown(&self, span: Span) -> std::ops::Range<usize> {
        let text = &self.sources[span.source()].text;
        let start = span.range().start;
        let rest = &text[span.range()];
        let line = rest.lines().next().unwrap_or_default().trim_end();
        start..start + line.len()
    }

    fn place(&self, span: Span, lines: &[Vec<usize>]) -> (&str, usize, usize) {
        let Some((source, lines)) = self.sources.get(span.source()).zip(lines.get(span.source())) else { return ("", 0, 0) };
        let line = lines.partition_point(|start| *start <= span.range().start);
        let start = lines[line - 1];
        (&source.name, line, source.text[start..span.range().start].chars().count() + 1)
    }

    /// Where the lines of each source begin; empty when there are no problems.
    fn line_starts(&self) -> Vec<Vec<usize>> {
        let starts = |source: &Source| std::iter::once(0).chain(source.text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        if self.problems.is_empty() { Vec::new() } else { self.sources.iter().map(starts).collect() }
    }
}
