//! Recall on a seeded corpus of secrets × layouts. `TIDEGATE_CORPUS_ROUNDS=50` and `--nocapture` give the figures of the manual.

mod layouts;
mod secrets;

use std::collections::BTreeMap;

use fastrand::Rng;
use tidegate_guardrails::{Action, Redactor, Scanner};
use tidegate_wire::Api;

pub(crate) use self::secrets::generate;
use crate::{filtered, masked, rules_of_secrets};

struct Sample {
    kind: &'static str,
    layout: &'static str,
    text: String,
    secret: String,
}

impl Sample {
    /// No 8 letters or digits in a row are left of the secret, apart from its fixed parts.
    fn is_hidden_in(&self, masked: &str) -> bool {
        let parts = self.secret.as_bytes().windows(8).filter(|part| part.iter().all(u8::is_ascii_alphanumeric));
        let is_left = |part: &str| masked.contains(part) && !self.kind.contains(part);
        masked != self.text && !parts.map(|part| str::from_utf8(part).unwrap()).any(is_left)
    }
}

fn tokens(named: &[(&'static str, &'static str)], rng: &mut Rng) -> Vec<Sample> {
    let cells = named.iter().flat_map(|secret| layouts::TOKENS.iter().map(move |layout| (secret, layout)));
    let sample = |(&(name, kind), &(layout, write)): (&(&str, &'static str), &layouts::TokenLayout)| {
        let secret = generate(kind, rng);
        Sample { kind, layout, text: write(name, &secret), secret }
    };
    cells.map(sample).collect()
}

/// The name says nothing, so only the format can be found.
fn with_format(rng: &mut Rng) -> Vec<Sample> {
    tokens(&secrets::WITH_FORMAT.iter().map(|kind| ("setting", *kind)).collect::<Vec<_>>(), rng)
}

fn private_keys(rng: &mut Rng) -> Vec<Sample> {
    let armor = |label: &str, fields: &str, body: &str| format!("-----BEGIN {label}-----\n{fields}{body}\n-----END {label}-----");
    let kinds = [
        ("PKCS #8", armor("PRIVATE KEY", "", &("{b64}\n".repeat(5) + "{b22}=="))),
        ("Ed25519", armor("PRIVATE KEY", "", "MC4CAQAwBQYDK2VwBCIEI{b43}")),
        ("encrypted", armor("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,0A1B\n\n", "{b64}\n{b64}\n{b12}")),
        ("OpenSSH", armor("OPENSSH PRIVATE KEY", "", &format!("b3BlbnNzaC1rZXktdjE{}BG5vbmU{0}{{b20}}\n{{b70}}\n{{b30}}", "A".repeat(12)))),
        ("PGP", armor("PGP PRIVATE KEY BLOCK", "Comment: made for the release of packages\n\n", "{b64}\n{b64}\n{b16}\n={b4}")),
        ("PuTTY", "Private-Lines: 2\n{b64}\n{b64}".to_owned()),
        ("cut off", format!("-----BEGIN EC PRIVATE {}-----\n{{b64}}\n{{b64}}\n{{b24}}", "KEY")),
    ];
    let mut samples = Vec::new();
    for ((kind, template), (layout, write)) in kinds.iter().flat_map(|kind| layouts::KEYS.iter().map(move |layout| (kind, layout))) {
        let lines: Vec<String> = generate(template, rng).lines().map(str::to_owned).collect();
        let secret = lines.iter().filter(|line| !line.contains(['-', ':'])).map(|line| format!("{line}\n")).collect();
        samples.push(Sample { kind, layout, text: write(&lines), secret });
    }
    samples
}

/// Prints the recall and what was missed, and returns the number of samples and of misses.
#[expect(clippy::print_stdout, reason = "the figures of the manual")]
fn measure(title: &str, samples: impl Fn(&mut Rng) -> Vec<Sample>) -> (usize, usize) {
    #[expect(clippy::disallowed_methods, reason = "the size of a test")]
    let rounds = std::env::var("TIDEGATE_CORPUS_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let scanner = Scanner::new(&rules_of_secrets(Action::Mask)).unwrap();
    let mut count = 0;
    let mut kinds = BTreeMap::<_, usize>::new();
    let mut layouts = BTreeMap::<_, usize>::new();
    for sample in (0..rounds).flat_map(|seed| samples(&mut Rng::with_seed(seed))) {
        count += 1;
        if !sample.is_hidden_in(&masked(&scanner, &sample.text)) {
            *kinds.entry(sample.kind).or_default() += 1;
            *layouts.entry(sample.layout).or_default() += 1;
        }
    }
    let missed: usize = kinds.values().sum();
    println!("{title}: {} of {count} hidden\n  missed by kind: {kinds:?}\n  missed by layout: {layouts:?}", count - missed);
    // A kind or a layout that fails as a whole would vanish in the total.
    let per_round = |missed: &usize| *missed / rounds as usize;
    assert!(kinds.iter().all(|(kind, missed)| per_round(missed) <= 4 || KNOWN_GAPS.contains(kind)), "{title}: {kinds:?}");
    assert!(layouts.values().all(|missed| per_round(missed) <= 4), "{title}: {layouts:?}");
    (count, missed)
}

#[test]
fn at_least_98_percent_of_the_secrets_are_hidden() {
    let parts = [
        measure("tokens with a format", with_format),
        measure("values with a name", |rng| tokens(secrets::WITH_NAME, rng)),
        measure("private keys", private_keys),
    ];
    let (count, missed) = parts.iter().fold((0, 0), |sum, part| (sum.0 + part.0, sum.1 + part.1));
    assert!(missed * 50 <= count && parts[2].1 * 100 <= parts[2].0, "{parts:?}");
}

/// Such a password may have no 8 letters or digits in a row, so no 5 of its characters in a row may be left.
#[test]
fn most_passwords_with_symbols_are_hidden() {
    let scanner = Scanner::new(&rules_of_secrets(Action::Mask)).unwrap();
    let mut rng = Rng::with_seed(1);
    for (kind, least) in [("{s16}", 750), ("{s24}", 890), ("django-insecure-{j50}", 950)] {
        let layouts = ["DB_PASSWORD=@@\n", "password: @@\n", "SECRET_KEY = '@@'\n", r#"{"password":"@@"}"#];
        let is_hidden = |layout: &&str| {
            let secret = generate(kind, &mut rng);
            let masked = masked(&scanner, &layout.replace("@@", &secret));
            (5..=secret.len()).all(|end| !masked.contains(&secret[end - 5..end]))
        };
        let hidden = layouts.into_iter().cycle().take(1000).filter(is_hidden).count();
        println!("{kind}: {hidden} of 1000 hidden");
        assert!(hidden >= least, "{kind}: {hidden}");
    }
}

#[test]
fn a_stream_gives_the_same_text_as_the_whole() {
    let scanner = Scanner::restoring(&rules_of_secrets(Action::Mask)).unwrap();
    let mut rng = Rng::with_seed(3);
    let mut samples: Vec<_> = [with_format(&mut rng), tokens(secrets::WITH_NAME, &mut rng)].into_iter().flatten().step_by(19).collect();
    samples.extend(private_keys(&mut rng).into_iter().step_by(2));
    for Sample { text, kind, layout, .. } in samples {
        let text = format!("Look:\n{text}\n\nWhy does that fail?");
        let deltas: Vec<_> = text.split_inclusive(|_| rng.u8(..8) == 0).collect();
        let streamed = filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, false, &deltas).0.concat();
        assert_eq!(streamed, masked(&scanner, &text), "{kind} as {layout}: {deltas:?}");
        assert!(streamed.starts_with("Look:\n") && streamed.ends_with("\n\nWhy does that fail?"), "{kind} as {layout}: {streamed}");
    }
}

/// The prefilter reads windows of 64 bytes.
#[test]
fn a_value_is_found_at_every_offset() {
    let scanner = Scanner::new(&crate::rules(Action::Mask)).unwrap();
    for (_, value) in crate::values() {
        let placeholder = masked(&scanner, &value);
        for (before, after) in (0..130).flat_map(|offset| ["", &" ".repeat(70)].map(|after| (" ".repeat(offset), after.to_owned()))) {
            assert_eq!(masked(&scanner, &format!("{before}{value}{after}")), format!("{before}{placeholder}{after}"));
        }
    }
}

/// A value needs 16 characters.
const KNOWN_GAPS: [&str; 1] = ["{a12}"];
