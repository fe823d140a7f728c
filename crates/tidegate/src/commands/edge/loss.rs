//! Rejects a reload that would remove configuration from a running edge in a way that is rarely intended.
//!
//! An emptied, truncated or half-written file is often still valid, but has fewer resources. A restart accepts it as it is; a running edge
//! requires `may_remove` in the file as confirmation.

use super::outline::MeshOutline;
use tidegate_spec::file::Removable;

/// The reason why `new` must not replace `old`, if there is one.
pub(super) fn objection(old: &MeshOutline, new: &MeshOutline, allowed: &[Removable]) -> Option<String> {
    let asked = |what| allowed.contains(&what);
    let serving = old.endpoints().len();
    if serving > 0 && new.endpoints().is_empty() && !asked(Removable::Endpoints) {
        return Some(format!("it has no endpoint at all, while {serving} serve; `may_remove: [endpoints]` in the file allows this"));
    }
    let lost = lost_keys(old, new);
    let all = old.keys.len();
    let most = lost > 0 && lost * 2 > all && (lost > 1 || new.declared_keys().is_empty());
    if most && !asked(Removable::Keys) {
        return Some(format!("{lost} of {all} keys that are in use would be rejected; `may_remove: [keys]` in the file allows this"));
    }
    let (key, restriction) = lifted_restriction(old, new).filter(|_| !asked(Removable::Restrictions))?;
    Some(format!(
        "its last key, `{key}`, would lose {restriction}, as if the file were cut off; `may_remove: [restrictions]` in the file says that this is \
         meant"
    ))
}

/// A file that is cut off inside an entry ends with that entry, so only the last key can lose a restriction this way.
fn lifted_restriction<'a>(old: &MeshOutline, new: &'a MeshOutline) -> Option<(&'a str, &'static str)> {
    let key = new.last_key.as_deref()?;
    Some((key, old.restrictions.get(key)?.lifted_in(*new.restrictions.get(key)?)?))
}

/// Number of keys that work now and would be rejected afterwards.
fn lost_keys(old: &MeshOutline, new: &MeshOutline) -> usize {
    let same_pepper = old.has_pepper_of(new);
    // Another pepper gives each key another digest. A digest that stayed the same was forgotten when the others were made anew.
    let lost = old.keys.iter().filter(|(digest, name)| match same_pepper {
        true => !new.keys.contains_key(*digest),
        false => new.keys.contains_key(*digest) || !new.declared_keys().contains_key(*name),
    });
    lost.count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidegate_config::{Environment, Secrets, parse};

    fn mesh(text: &str) -> MeshOutline {
        let variables = [("PEPPER".to_owned(), "p".to_owned())];
        let (config, report) = parse("test.yaml", text, &Environment(variables.into()), Secrets::Required, tidegate_edge::check);
        MeshOutline::of(&config.unwrap_or_else(|| panic!("{}", report.render(false))).mesh)
    }

    const ENDPOINT: &str = "
providers: {here: {base_url: http://127.0.0.1:1/v1, credentials: [none]}}
models: {a/b: {}}
endpoints: [{provider: here, model: a/b, context_length: 1000, prices: {prompt: 1, completion: 2}}]
";

    fn keys(seeds: &[u8]) -> String {
        let key = |seed: &u8| format!("  key-{seed}: {{digest: \"blake3:{}\"}}\n", format!("{seed:02x}").repeat(32));
        format!("{ENDPOINT}keys:\n{}", seeds.iter().map(key).collect::<String>())
    }

    fn without_endpoints(text: &str) -> String {
        text.lines().filter(|line| !line.starts_with("endpoints:")).map(|line| format!("{line}\n")).collect()
    }

    #[test]
    fn losing_most_keys_or_all_endpoints_needs_a_word() {
        let four = keys(&[1, 2, 3, 4]);
        for (old, new, reason) in [
            (four.as_str(), keys(&[1, 2]), None),
            (&four, keys(&[1]), Some("3 of 4 keys")),
            (&four, keys(&[5, 6, 7, 8]), Some("4 of 4 keys")),
            (&four, format!("{ENDPOINT}defaults: {{anonymous: true}}"), Some("4 of 4 keys")),
            (&four, without_endpoints(&four), Some("no endpoint at all")),
            (&four, format!("{four}keys_pepper: env:PEPPER"), Some("4 of 4 keys")),
            (&keys(&[1]), keys(&[2]), None),
            (&keys(&[1]), ENDPOINT.to_owned(), Some("1 of 1 keys")),
        ] {
            let old = mesh(old);
            let new = mesh(&new);
            let found = objection(&old, &new, &[]);
            assert_eq!(found.is_some(), reason.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().contains(reason.unwrap_or_default()), "{reason:?}");
            assert_eq!(objection(&old, &new, &[Removable::Endpoints, Removable::Keys]), None);
        }
    }

    #[test]
    fn a_file_that_is_cut_off_inside_a_key_lifts_no_restriction() {
        let key = |seed: u8| format!("  key-{seed}:\n    digest: \"blake3:{}\"\n", format!("{seed:02x}").repeat(32));
        let first = key(1);
        let second = key(2);
        for (setting, name) in
            [("allowed_models: [a/b]", "`allowed_models`"), ("limits: [{spend_per_day: 1}]", "`limits`"), ("disabled: true", "`disabled`")]
        {
            let whole = mesh(&format!("{ENDPOINT}keys:\n{first}    {setting}\n{second}    {setting}\n"));
            let cut = mesh(&format!("{ENDPOINT}keys:\n{first}    {setting}\n{second}"));
            let reason = objection(&whole, &cut, &[]).unwrap_or_default();
            assert!(reason.contains(&format!("`key-2`, would lose {name}")), "{setting}: {reason}");
            assert_eq!(objection(&whole, &cut, &[Removable::Restrictions]), None);
            let edited = mesh(&format!("{ENDPOINT}keys:\n{first}{second}    {setting}\n"));
            assert_eq!(objection(&whole, &edited, &[]), None, "no cut explains a change of an earlier key");
        }
    }
}
