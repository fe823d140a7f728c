//! How a secret appears in what a tool prints.

use serde_json::json;

/// Its title, and how it writes a name and a value.
pub(crate) type TokenLayout = (&'static str, fn(&str, &str) -> String);
/// Its title, and how it writes the lines of a private key.
type KeyLayout = (&'static str, fn(&[String]) -> String);

pub(crate) const TOKENS: &[TokenLayout] = &[
    ("env file", |name, value| format!("PORT=8080\n{name}={value}\nDEBUG=1\n")),
    ("shell", |name, value| format!("export {name}='{value}'; make")),
    ("INI", |name, value| format!("[default]\r\n{name} = {value}\r\nregion = eu-west-1")),
    ("YAML", |name, value| format!("settings:\n  {name}: {value}\n")),
    ("Kubernetes", |name, value| format!("env:\n  - name: {name}\n    value: \"{value}\"\n")),
    ("Python", |name, value| format!("os.environ[\"{name}\"] = \"{value}\"  # größe")),
    ("XML", |name, value| format!("<{name}>{value}</{name}>")),
    ("Markdown", |name, value| format!("**{name}**: `{value}`.")),
    ("connection string", |name, value| format!("Protocol=https;{name}={value};Suffix=core")),
    ("query", |name, value| format!("GET /v1?a=1&{name}={}&b=2", value.replace('+', "%2B").replace('=', "%3D"))),
    ("JSON", |name, value| json!({ name: value }).to_string()),
    ("JSON in JSON", |name, value| json!({ "body": json!({ name: value }).to_string() }).to_string()),
    ("JSON of PHP", |name, value| json!({ name: value }).to_string().replace('/', r"\/")),
    ("JSON of Go", |name, value| json!(format!("<{name}>{value}<")).to_string().replace('<', r"\u003c").replace('>', r"\u003e")),
    ("env file in JSON", |name, value| json!({ "stdout": format!("A=1\n{name}={value}\nB=2") }).to_string()),
    ("table in JSON", |name, value| json!({ "stdout": format!("{name}\t{value}\n") }).to_string()),
    ("diff", |name, value| format!("@@ -1 +1 @@\n-{name}={value}\n+{name}=\n")),
    ("numbered lines", |name, value| format!("    11→# keys\n    12→{name}={value}\n")),
    ("grep", |name, value| format!("config/prod.env:12:{name}={value}\n")),
    ("colored value", |name, value| format!("{name}=\x1b[01;31m\x1b[K{value}\x1b[m\x1b[K\n")),
    ("colored name", |name, value| format!("\x1b[01;31m\x1b[K{name}\x1b[m\x1b[K={value}\n")),
    ("jq", |name, value| format!("\x1b[34;1m\"{name}\"\x1b[0m\x1b[1;39m: \x1b[0m\x1b[0;32m\"{value}\"\x1b[0m")),
    ("colors in JSON", |name, value| json!(format!("{name}: \x1b[38;5;208m{value}\x1b[0m")).to_string()),
];

pub(crate) const KEYS: &[KeyLayout] = &[
    ("file", |lines| lines.join("\n")),
    ("CRLF", |lines| lines.join("\r\n")),
    ("one line", |lines| lines.join(" ")),
    ("JSON", |lines| json!({ "private_key": lines.join("\n") }).to_string()),
    ("JSON in JSON", |lines| json!(json!({ "private_key": lines.join("\n") }).to_string().replace('/', r"\/")).to_string()),
    ("JSON of .NET", |lines| json!(lines.join("\n")).to_string().replace('+', r"\u002B")),
    ("JSON list", |lines| format!("{:#}", json!(lines))),
    ("YAML", |lines| each(lines, |_, line| format!("    {line}"))),
    ("removed in a diff", |lines| each(lines, |_, line| format!("-{line}"))),
    ("added in a colored diff", |lines| each(lines, |_, line| format!("\x1b[32m+\x1b[m\x1b[32m{line}\x1b[m"))),
    ("numbered lines", |lines| each(lines, |number, line| format!("{number:6}→{line}"))),
    ("cat -n", |lines| each(lines, |number, line| format!("{number:6}\t{line}"))),
    ("grep", |lines| each(lines, |number, line| format!("deploy/my--keys/prod.pem-{number}-{line}"))),
    ("colored grep", |lines| {
        each(lines, |_, line| {
            format!("\x1b[35m\x1b[Ka.pem\x1b[m\x1b[K:{}", line.replace("PRIVATE", "\x1b[01;31m\x1b[KPRIVATE\x1b[m\x1b[K"))
        })
    }),
    ("git blame", |lines| each(lines, |number, line| format!("3f2a9c1e (Ann Lee 2026-01-05 10:00:00 +0100 {number:2}) {line}"))),
    ("log", |lines| each(lines, |_, line| format!("2026-01-05T10:00:00Z INFO output of the job: {line}"))),
    ("comment", |lines| each(lines, |_, line| format!("-- {line}"))),
    ("Java", |lines| each(lines, |_, line| format!("    \"{line}\\n\" +"))),
    ("diff in JSON", |lines| json!(each(lines, |_, line| format!("-{line}"))).to_string()),
];

fn each(lines: &[String], write: impl Fn(usize, &str) -> String) -> String {
    (1..).zip(lines).map(|(number, line)| write(number, line) + "\n").collect()
}
