//! Checks the Markdown files of the repository: links, YAML examples, `tidegate` command lines, model names and the generated list
//! of providers.
//!
//! No server is started here. `tutorials.rs` runs the control plane tutorial, and the conformance suite runs the SDK examples.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};
use tidegate_catalog::{Listing, Listings};
use tidegate_wire::{Evidence, ProviderCatalog, Vendor};

#[test]
fn every_link_leads_to_an_existing_file_and_heading() {
    let pages = pages();
    let has_anchor = |path: &Path, anchor: &str| pages.iter().any(|page| page.path == path && page.anchors.contains(anchor));
    let mut broken = Vec::new();
    for page in &pages {
        for link in page.links.iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.path.clone() } else { page.path.with_file_name(file) };
            if !target.canonicalize().is_ok_and(|target| anchor.is_empty() || has_anchor(&target, anchor)) {
                broken.push(format!("{}: {link}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn the_index_links_to_every_page() {
    let docs = root().join("docs");
    let index = Page::read(&docs.join("README.md"));
    let unlisted: Vec<PathBuf> = pages()
        .into_iter()
        .map(|page| page.path)
        .filter(|path| path.starts_with(&docs) && *path != index.path && !index.links.iter().any(|link| docs.join(link) == *path))
        .collect();
    assert!(unlisted.is_empty(), "missing in docs/README.md: {unlisted:#?}");
}

#[test]
fn every_yaml_example_passes_tidegate_check() {
    let mut checked = 0;
    for page in manual() {
        // Kubernetes objects are not Tidegate configuration.
        for example in page.blocks("yaml").filter(|example| !example.starts_with("apiVersion:")) {
            let output = check(example);
            assert!(output.status.success(), "{}:\n{example}\n{}", page.path.display(), String::from_utf8_lossy(&output.stdout));
            checked += 1;
        }
    }
    assert!(checked >= 50, "only {checked} examples were found");
}

/// With `--help` appended, the parser rejects unknown commands, flags and values, but nothing runs. It does not notice missing arguments.
#[test]
fn every_tidegate_command_line_is_accepted_by_the_parser() {
    let mut commands = BTreeSet::new();
    for page in manual() {
        let scripts = page.blocks("sh").chain(page.spans.iter().map(String::as_str));
        commands.extend(scripts.flat_map(tidegate_arguments));
    }
    assert!(commands.len() >= 100, "only {} commands were found", commands.len());
    let mut rejected = String::new();
    // `tidegate help` takes no `--help`.
    for arguments in commands.iter().filter(|arguments| arguments[0] != "help") {
        let output = tidegate().args(arguments).arg("--help").output().unwrap();
        if !output.status.success() {
            writeln!(rejected, "tidegate {}\n{}", arguments.join(" "), String::from_utf8_lossy(&output.stderr)).unwrap();
        }
    }
    assert!(rejected.is_empty(), "{rejected}");
}

/// The date is the catalog's, so this can start to fail with a new catalog but not with a new day.
#[test]
fn no_example_names_a_retired_model() {
    let retired_slugs = retired_models();
    let retired: BTreeSet<&str> = retired_slugs.iter().copied().map(short_name).collect();
    assert!(retired.contains("gpt-5-mini"), "a model that is known to be retired is missing in {retired:?}");
    let slugs = Listings::shipped().lines.iter().map(|line| line.model.as_str());
    let current: BTreeSet<&str> = slugs.filter(|slug| !retired_slugs.contains(slug)).map(short_name).collect();

    let folders = ["docs/examples", "docs/deploy", "helm/tidegate", "k8s", "crates/tidegate/src", "crates/console/src"];
    let others = folders.into_iter().flat_map(|folder| files(root().join(folder))).filter(|path| !path.ends_with("tests.rs"));
    let mut found = BTreeSet::new();
    for path in manual().map(|page| page.path).chain(others) {
        let bytes = fs::read(&path).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        // Unit tests may name any model.
        let shown = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for word in shown.split(|letter: char| !letter.is_ascii_alphanumeric() && !".-*".contains(letter)) {
            let name = word.trim_end_matches('.').trim_matches('*');
            // A pattern such as `gpt-5*` also stands for later models.
            let matches_current = || word.ends_with('*') && current.iter().any(|model| model.starts_with(name));
            if retired.contains(name) && !matches_current() {
                found.insert(format!("{}: {word}", path.display()));
            }
        }
    }
    assert!(found.is_empty(), "retired as of {}: {found:#?}", Listings::shipped().header.updated);
}

#[test]
fn user_pages_have_no_test_commands_and_no_commit_hashes() {
    let for_users =
        manual().map(|page| page.path).filter(|path| !path.ends_with("CONTRIBUTING.md") && !path.ends_with("docs/internals/testing.md"));
    let mut found = Vec::new();
    for path in for_users.chain([root().join("CHANGELOG.md"), root().join("helm/tidegate/README.md")]) {
        let text = fs::read_to_string(&path).unwrap();
        // Readers do not see comments, which say how to regenerate a table.
        for line in text.lines().filter(|line| !line.starts_with("<!--")) {
            let has_hash = line.split(|letter: char| !letter.is_ascii_alphanumeric()).any(is_commit_hash);
            if has_hash || line.contains("cargo test") || line.contains("cargo nextest") {
                found.push(format!("{}: {line}", path.display()));
            }
        }
    }
    assert!(found.is_empty(), "these belong in docs/internals/testing.md: {found:#?}");
}

#[test]
fn the_list_of_providers_is_up_to_date() {
    const UPDATE: &str = "TIDEGATE_UPDATE_GOLDEN=1 cargo test -p tidegate --test integration docs::";
    let path = root().join("docs/guides/providers.md");
    let published = fs::read_to_string(&path).unwrap();
    let marker = format!("<!-- Generated from here on: {UPDATE} -->\n");
    let (prose, _) = published.split_once(&marker).expect("the marker before the list");
    let page = format!("{prose}{marker}\n{}", provider_table());
    if std::env::var_os("TIDEGATE_UPDATE_GOLDEN").is_some() {
        fs::write(&path, page).unwrap();
    } else {
        assert!(published == page, "docs/guides/providers.md is out of date: run `{UPDATE}`");
    }
}

fn provider_table() -> String {
    let mut vendors: Vec<_> = Vendor::all().iter().collect();
    vendors.sort_by_key(|vendor| vendor.info.name.to_lowercase());
    let mut table =
        "| Provider | Slug | API key variable | Catalog models | Checked against | Base URL |\n|---|---|---|---|---|---|\n".to_owned();
    for Vendor { info: provider, checked, .. } in vendors {
        let checked = match checked {
            Evidence::Recordings => "recordings",
            Evidence::Sdk => "its SDK",
            Evidence::Documentation => "documentation only",
        };
        let name = &provider.name;
        let slug = &provider.slug;
        let url = &provider.base_url;
        let variables: Vec<String> = provider.key_env.iter().map(|variable| format!("`{variable}`")).collect();
        let variables = if variables.is_empty() { "none".to_owned() } else { variables.join(", ") };
        let all = Listings::shipped().lines.iter().map(|line| (line.provider.as_str(), line.model.as_str()));
        let listed = all.filter(|(provider, _)| provider == slug).collect::<std::collections::BTreeSet<_>>().len();
        // OpenRouter's endpoints are derived from the others when the catalog is loaded.
        let endpoints = if slug == "openrouter" { "the reviewed text models".to_owned() } else { listed.to_string() };
        writeln!(table, "| {name} | `{slug}` | {variables} | {endpoints} | {checked} | `{url}` |").unwrap();
    }
    table
}

/// The slugs of the models that their author or all their providers have retired by the catalog's date.
///
/// A cloud may serve a model for longer than its author does, but a reader tries an example with the author's API.
fn retired_models() -> BTreeSet<&'static str> {
    let catalog = Listings::shipped();
    let has_passed = |day: &str| day <= catalog.header.updated.as_str();
    let is_retired = |line: &Listing| line.retires.as_deref().is_some_and(has_passed);
    let served: BTreeSet<&str> = catalog.lines.iter().filter(|line| !is_retired(line)).map(|line| line.model.as_str()).collect();
    let listed = catalog.lines.iter().filter(|line| is_retired(line) && (is_at_author(line) || !served.contains(line.model.as_str())));
    listed.map(|line| line.model.as_str()).collect()
}

fn is_at_author(listing: &Listing) -> bool {
    ProviderCatalog::shipped().get(&listing.provider).is_some_and(|provider| provider.is_author_of(&listing.model))
}

/// A model's slug without its author.
fn short_name(slug: &str) -> &str {
    slug.rsplit_once('/').map_or(slug, |(_, name)| name)
}

/// Digests of API keys are longer, and numbers have no letter.
fn is_commit_hash(word: &str) -> bool {
    (7..=40).contains(&word.len())
        && word.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        && word.bytes().any(|byte| byte.is_ascii_digit())
        && word.bytes().any(|byte| byte.is_ascii_lowercase())
        && word != "ed25519"
}

/// The arguments of each `tidegate` command in a shell script. Variables and placeholders such as `REVISION` become `1`.
fn tidegate_arguments(script: &str) -> Vec<Vec<String>> {
    let script = script.replace("\\\n", " ").replace("$(date +%F)", "today");
    let mut commands = Vec::new();
    for (start, program) in script.match_indices("tidegate ") {
        // The word also names images, releases and directories: it must be where a command begins.
        let before = script[..start].rsplit(['\n', ';', '&', '|', '(']).next().unwrap();
        if !before.split_whitespace().all(|word| word.contains('=') || ["do", "until", "sudo"].contains(&word))
            || before.ends_with(|last: char| last != ' ')
        {
            continue;
        }
        let line = script[start + program.len()..].lines().next().unwrap_or_default();
        let mut arguments = Vec::new();
        for word in shlex::Shlex::new(line).take_while(|word| !["|", "&", "&&", ">", "2>", "2>>", "<", "…"].contains(&word.as_str())) {
            let bare = word.trim_end_matches([';', ')']);
            let placeholder = bare.starts_with('$') || bare.chars().all(|letter| letter.is_ascii_uppercase());
            arguments.push(if placeholder { "1" } else { bare }.to_owned());
            if !placeholder && bare != word {
                break;
            }
        }
        commands.extend((!arguments.is_empty()).then_some(arguments));
    }
    commands
}

fn check(configuration: &str) -> Output {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, configuration).unwrap();
    tidegate().args(["check", "--json"]).arg(file.path()).output().unwrap()
}

/// The binary, without the provider keys and overrides of the developer's environment.
fn tidegate() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
    command.env_clear();
    command
}

/// What the tests need of one Markdown file.
#[derive(Default)]
struct Page {
    path: PathBuf,
    anchors: BTreeSet<String>,
    links: Vec<String>,
    /// Inline code.
    spans: Vec<String>,
    /// Fenced code: language and text.
    blocks: Vec<(String, String)>,
}

impl Page {
    fn read(path: &Path) -> Self {
        let source = fs::read_to_string(path).unwrap();
        let mut page = Self { path: path.to_owned(), ..Self::default() };
        // The text since the last heading or code block began.
        let mut text = String::new();
        let mut language = String::new();
        for event in Parser::new_ext(&source, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => page.links.push(dest_url.into_string()),
                Event::Start(Tag::Heading { .. }) => text.clear(),
                Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))) => (language, text) = (name.into_string(), String::new()),
                Event::Text(part) => text.push_str(&part),
                Event::Code(span) => {
                    text.push_str(&span);
                    page.spans.push(span.into_string());
                }
                Event::End(TagEnd::Heading(_)) => {
                    // GitHub's rule for anchors.
                    let kept = text.to_lowercase().replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
                    page.anchors.insert(kept.replace(' ', "-"));
                }
                Event::End(TagEnd::CodeBlock) => page.blocks.push((std::mem::take(&mut language), std::mem::take(&mut text))),
                _ => {}
            }
        }
        page
    }

    fn blocks(&self, language: &str) -> impl Iterator<Item = &str> {
        self.blocks.iter().filter(move |(name, _)| name == language).map(|(_, text)| text.as_str())
    }
}

/// The pages that describe today's product: `docs/` and the top level, without the changelog.
fn manual() -> impl Iterator<Item = Page> {
    let in_manual =
        |path: &Path| path.starts_with(root().join("docs")) || (path.parent() == Some(&root()) && !path.ends_with("CHANGELOG.md"));
    pages().into_iter().filter(move |page| in_manual(&page.path))
}

/// Every Markdown file outside hidden directories and build output.
fn pages() -> Vec<Page> {
    let is_markdown = |path: &Path| path.extension().is_some_and(|extension| extension == "md");
    files(root()).iter().filter(|path| is_markdown(path)).map(|path| Page::read(path)).collect()
}

/// Every file below `top`, outside hidden directories and build output.
fn files(top: PathBuf) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![top];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.file_type().unwrap().is_dir() {
                let skipped = name.starts_with('.') || ["target", "node_modules"].contains(&name.as_str());
                folders.extend((!skipped).then(|| entry.path()));
            } else {
                files.push(entry.path());
            }
        }
    }
    files
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().canonicalize().unwrap()
}
