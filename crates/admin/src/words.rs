//! Phrases that the console and the messages of other surfaces share.

/// `a`, `a and b`, `a, b and 3 more`.
pub fn list<T: AsRef<str>>(names: &[T], most: usize) -> String {
    let mut shown: Vec<String> = names.iter().take(most).map(|name| name.as_ref().to_owned()).collect();
    shown.extend((names.len() > most).then(|| format!("{} more", names.len() - most)));
    let last = shown.pop().unwrap_or_default();
    if shown.is_empty() { last } else { format!("{} and {last}", shown.join(", ")) }
}
