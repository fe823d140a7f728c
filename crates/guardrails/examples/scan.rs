//! Prints what the built-in detectors find in files and folders, to count false positives:
//!
//! ```text
//! cargo run --release -p tidegate-guardrails --example scan -- [--detect api_key,private_key] PATH...
//! ```
//!
//! A line of output has the detector, the file and the masked text around it. The values are not printed.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a command-line tool around a pure crate")]

use std::path::{Path, PathBuf};

use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1).peekable();
    let mut builtins = Builtin::ALL.to_vec();
    if let Some(names) = arguments.next_if_eq("--detect").and_then(|_| arguments.next()) {
        let named = |name| Builtin::ALL.into_iter().find(|builtin| builtin.as_str() == name).ok_or(format!("no detector `{name}`"));
        builtins = names.split(',').map(named).collect::<Result<_, _>>()?;
    }
    let rule = |builtin| Rule { guardrail: "all".into(), detector: Detector::Builtin(builtin), action: Action::Mask };
    let scanner = Scanner::new(&builtins.into_iter().map(rule).collect::<Vec<_>>())?;
    let mut paths: Vec<PathBuf> = arguments.map(PathBuf::from).collect();
    let mut files = 0;
    let mut bytes = 0;
    let mut changed = 0;
    while let Some(path) = paths.pop() {
        if path.metadata().map_err(|error| format!("{}: {error}", path.display()))?.is_dir() {
            paths.extend(path.read_dir()?.flatten().map(|entry| entry.path()).filter(|path| !path.is_symlink()));
        } else if let Ok(text) = String::from_utf8(std::fs::read(&path)?) {
            files += 1;
            bytes += text.len();
            if let Some(masked) = mask(&scanner, &text) {
                changed += 1;
                print_findings(&path, &masked);
            }
        }
    }
    println!("{changed} of {files} text files changed, {bytes} bytes");
    Ok(())
}

/// `valgrind --tool=callgrind --toggle-collect=scan::mask` counts its instructions.
#[inline(never)]
fn mask(scanner: &Scanner, text: &str) -> Option<String> {
    Redactor::new([0; 32]).edit(scanner, text, 0)
}

fn print_findings(path: &Path, masked: &str) {
    for (at, _) in masked.match_indices("TG_") {
        let label = masked[at + 3..].split('_').next().unwrap_or_default();
        let is_labeled = |builtin: &Builtin| builtin.as_str().replace('_', "").eq_ignore_ascii_case(label);
        let Some(builtin) = Builtin::ALL.into_iter().find(is_labeled) else { continue };
        let around = &masked[masked.floor_char_boundary(at.saturating_sub(60))..masked.floor_char_boundary(at + 50)];
        println!("{}\t{}\t{around:?}", builtin.as_str(), path.display());
    }
}
