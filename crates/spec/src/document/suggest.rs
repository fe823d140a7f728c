//! "Did you mean …": the nearest known name.

/// The known name nearest to `given`, if it is near enough for a typing mistake.
pub fn nearest<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // A third of the letters may differ: `promt` finds `prompt`, `foo` finds nothing.
    let tolerance = given.chars().count().div_ceil(3).max(1);
    known
        .into_iter()
        .map(|name| (strsim::osa_distance(&given.to_lowercase(), &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance <= tolerance)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// Advice for an unknown name: the nearest one, or all of them when they are few.
pub fn advice(given: &str, known: &[&str]) -> Option<String> {
    if let Some(name) = nearest(given, known.iter().copied()) {
        return Some(format!("did you mean `{name}`?"));
    }
    match known.len() {
        0 => None,
        1..=MOST_LISTED => Some(format!("expected one of {}", quoted(known))),
        more => Some(format!("expected one of {} and {} more", quoted(&known[..MOST_LISTED]), more - MOST_LISTED)),
    }
}

/// The message and the help for a number such as `0,15` or `1,000`.
pub(crate) fn number_with_comma(text: &str) -> String {
    format!("`{text}` has a comma\nwrite numbers as `0.15` and `1000`")
}

/// `a`, `b`, `c`.
pub fn quoted(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// More names than this are not listed in one line.
const MOST_LISTED: usize = 12;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_slips_and_ignores_strangers() {
        let known = ["temperature", "tools", "top_p"];
        assert_eq!(nearest("temprature", known), Some("temperature"));
        assert_eq!(nearest("Tools", known), Some("tools"));
        assert_eq!(nearest("zebra", known), None);
        assert_eq!(advice("zebra", &known).unwrap(), "expected one of `temperature`, `tools`, `top_p`");
    }
}
