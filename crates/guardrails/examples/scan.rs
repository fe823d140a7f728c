//! Prints what the built-in detectors find in the files whose paths are on standard input, to count false positives:
//!
//! ```text
//! git ls-files | cargo run --release -p tidegate-guardrails --example scan
//! ```

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a command-line tool around a pure crate")]

use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let rules = Builtin::ALL.map(|builtin| Rule { guardrail: "all".into(), detector: Detector::Builtin(builtin), action: Action::Mask });
    let (scanner, mut bytes) = (Scanner::new(&rules)?, 0);
    for path in std::io::stdin().lines() {
        let path = path?;
        let Ok(text) = std::fs::read_to_string(&path) else { continue };
        let mut redactor = Redactor::new([0; 32]);
        redactor.edit(&scanner, &text, 0);
        bytes += text.len();
        redactor.findings().iter().for_each(|finding| println!("{}\t{}\t{path}", finding.detector, finding.values));
    }
    println!("bytes\t{bytes}");
    Ok(())
}
