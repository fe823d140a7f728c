//! An unknown model of a known family is served like its relative, which differs from it only in the version.

use tidegate_routing::ModelIndex;
use tidegate_spec::catalog::is_listed;

use super::{KnownNames, bare, split_date};

/// `claude-opus-5-6` is `claude-opus-`, 5.6 and nothing.
#[derive(Debug, PartialEq, Eq)]
struct Versioned<'a> {
    family: (&'a str, &'a str),
    version: (u8, Option<u8>),
}

impl<'a> Versioned<'a> {
    fn of(bare: &'a str) -> Option<Self> {
        let number = |text: &'a str| {
            let (digits, rest) = text.split_at(text.find('-').unwrap_or(text.len()));
            Some((digits.parse::<u8>().ok().filter(|_| digits.len() <= 2)?, rest))
        };
        let (start, rest) = bare.split_at(bare.find(|letter: char| letter.is_ascii_digit())?);
        let (major, rest) = number(rest)?;
        let (minor, end) = rest.strip_prefix('-').and_then(number).unzip();
        Some(Self { family: (start, end.unwrap_or(rest)), version: (major, minor) })
    }

    /// An earlier version can cost several times as much, and a far later one is a typo.
    fn follows(&self, known: &Self) -> bool {
        let family = |model: &Self| (model.family.0, model.family.1.trim_end_matches("-preview"));
        let age = |model: &Self| (model.version, !model.family.1.ends_with("-preview"));
        family(self) == family(known) && age(self) > age(known) && self.version.0 <= known.version.0 + MOST_MAJOR_VERSIONS
    }
}

impl KnownNames {
    /// The newest model of the catalog that `name` follows.
    pub(super) fn relative_of(&self, name: &str) -> Option<ModelIndex> {
        let spelled = undated(name);
        let wanted = Versioned::of(&spelled).filter(|_| self.serves_new_models)?;
        let relatives = self.hosts.iter().filter(|host| host.is_author && host.uses_catalog).filter_map(|host| {
            let slug = self.slug(host.model);
            let version = Versioned::of(&bare(slug)).filter(|known| wanted.follows(known))?.version;
            is_listed(slug).then_some((version, host))
        });
        let (_, relative) = relatives.max_by_key(|(version, _)| *version)?;
        // What the catalog has and this configuration lacks was removed on purpose.
        (relative.converses && !is_listed(&slug_beside(self.slug(relative.model), name)?)).then_some(relative.model)
    }
}

/// The slug that the catalog would give the new model `name`.
pub(crate) fn slug_beside(relative: &str, name: &str) -> Option<String> {
    let name = undated(name);
    let Versioned { family: (start, end), version: (major, minor) } = Versioned::of(&name)?;
    let minor = minor.map(|minor| format!(".{minor}")).unwrap_or_default();
    Some(format!("{}/{start}{major}{minor}{end}", relative.split('/').next()?))
}

fn undated(name: &str) -> String {
    bare(split_date(name).map_or(name, |(stem, _)| stem))
}

const MOST_MAJOR_VERSIONS: u8 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_version_of_the_same_family_follows() {
        for (new, known, follows) in [
            ("claude-opus-5-7", "claude-opus-5.6", true),
            ("claude-opus-6-20270301", "claude-opus-5.6", true),
            ("gpt-6.10-sol", "gpt-6.2-sol", true),
            ("gemini-3.1-pro", "gemini-3.1-pro-preview", true),
            ("gemini-3.8-flash-preview", "gemini-3.8-flash", false),
            ("kimi-k3.1", "kimi-k3", true),
            ("qwen4-32b", "qwen3-32b", true),
            ("qwen4-72b", "qwen3-32b", false),
            ("gpt-6.3-sol-pro", "gpt-6.2-sol", false),
            ("claude-opus-4-1", "claude-opus-5.6", false),
            ("claude-opus-56", "claude-opus-5.6", false),
            ("claude-opsu-5-7", "claude-opus-5.6", false),
        ] {
            assert_eq!(Versioned::of(&undated(new)).unwrap().follows(&Versioned::of(&undated(known)).unwrap()), follows, "{new}");
        }
    }
}
