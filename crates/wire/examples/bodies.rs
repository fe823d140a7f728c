//! Benchmarks the reading of request bodies, by size, content, client API and provider API.
//!
//! ```sh
//! cargo run --release -p tidegate-wire --example bodies              # microseconds per body, the least of many
//! cargo run --release -p tidegate-wire --example bodies -- chat 1m   # cases whose name holds all of these words
//! valgrind --tool=callgrind --toggle-collect='bodies::read' target/release/examples/bodies once chat 1m
//! ```
//!
//! The clock of a busy machine is a rough guide; `once` reads each body a single time, for a tool that counts instructions.

#![expect(clippy::disallowed_methods, reason = "a program that measures asks for its arguments and for the time")]
#![expect(clippy::print_stdout, reason = "its result")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidegate_wire::{
    Api, ClientApi, Dialect, ModelName, ProviderCatalog, ProviderInfo, Quirks, ReadLimits, Target, UpstreamRequest, encode,
};

fn main() {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let once = words.iter().position(|word| word == "once").map(|at| words.remove(at)).is_some();
    let measure = |kind: &str, from: Api, to: &Vendor, content: &dyn Fn(usize) -> Bytes| {
        for (size, bytes) in SIZES {
            let name = format!("{kind} {size}");
            if !words.iter().all(|word| name.split(' ').any(|part| part == word)) {
                continue;
            }
            let body = content(*bytes);
            read(&body, from, to);
            if once {
                continue;
            }
            let least = (0..200).map(|_| timed(&body, from, to)).min().unwrap_or_default();
            let rate = body.len() as f64 / least.as_nanos().max(1) as f64;
            println!("{name:<40} {:>9} bytes {:>9.1} µs {rate:>7.2} GB/s", body.len(), least.as_nanos() as f64 / 1e3);
        }
    };
    let vendors = [
        Vendor::new(Api::Chat, "openai", "openai/gpt-4.1"),
        Vendor::new(Api::Responses, "openai", "openai/gpt-5"),
        Vendor::new(Api::Messages, "anthropic", "anthropic/claude-sonnet-4.5"),
        Vendor::new(Api::Gemini, "google-ai-studio", "google/gemini-3-pro-preview"),
    ];
    for (kind, content) in KINDS {
        measure(kind, Api::Chat, &vendors[0], &|bytes| content(bytes).into());
    }
    for (kind, content) in KINDS_OF_EVERY_API {
        for from in &vendors {
            // What a vendor of that API is sent is also what a client of that API sends.
            let content = |bytes| read(&content(bytes).into(), Api::Chat, from).body.concat().into();
            for to in &vendors {
                measure(&format!("{kind} from-{} to-{}", from.api.as_str(), to.api.as_str()), from.api, to, &content);
            }
        }
    }
}

/// A model of the shipped catalog at its vendor.
struct Vendor {
    api: Api,
    provider: &'static ProviderInfo,
    quirks: Quirks,
}

impl Vendor {
    fn new(api: Api, provider: &str, slug: &str) -> Self {
        let provider = ProviderCatalog::shipped().get(provider).expect("a shipped provider");
        let upstream = slug.rsplit('/').next().unwrap_or(slug);
        Self { api, provider, quirks: provider.quirks_of(ModelName { slug, upstream }) }
    }
}

fn timed(body: &Bytes, from: Api, to: &Vendor) -> Duration {
    let begun = Instant::now();
    black_box(read(body, from, to));
    begun.elapsed()
}

/// Everything that is done with a body.
#[inline(never)]
fn read(body: &Bytes, from: Api, to: &Vendor) -> UpstreamRequest {
    let call = from.read(body.clone(), &ReadLimits::default()).expect("the body is good");
    black_box((call.prompt_tokens_estimate(), call.conversation_hash(), call.inputs()));
    let target = Target {
        dialect: to.api.dialect().unwrap_or(Dialect::OpenaiChat),
        model: "model-of-the-provider",
        provider: to.provider,
        quirks: &to.quirks,
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: None,
        stream: false,
    };
    encode(&call, &target).expect("every vendor takes the body")
}

/// Turns of a conversation, each of about `turn` bytes: words of `text` in no order, so that no branch is foreseen from the last time.
fn conversation(bytes: usize, turn: usize, text: &str) -> String {
    let mut body = String::from(r#"{"model":"a/b","temperature":0.7,"max_tokens":256,"messages":[{"role":"system","content":"Be brief."}"#);
    let words: Vec<&str> = text.split_inclusive(' ').collect();
    let mut state = 1_u64;
    while body.len() < bytes {
        body.push_str(r#",{"role":"user","content":""#);
        let end = (body.len() + turn).min(bytes);
        while body.len() < end {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            body.push_str(words[(state >> 33) as usize % words.len()]);
        }
        body.push_str("\"}");
    }
    body.push_str("]}");
    body
}

/// One image.
fn image(bytes: usize) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let data: String = (0..bytes).map(|at| char::from(DIGITS[at.wrapping_mul(at).wrapping_mul(31) / 7 % DIGITS.len()])).collect();
    format!(
        r#"{{"model":"a/b","messages":[{{"role":"user","content":[{{"type":"text","text":"What is this?"}},{{"type":"image_url","image_url":{{"url":"data:image/png;base64,{data}"}}}}]}}]}}"#
    )
}

/// A coding agent's: thirty tools, which are a third of it, and files that were read.
fn agent(bytes: usize) -> String {
    let words = &CHAT[..(bytes / 120).min(CHAT.len())];
    let words = &words[..words.rfind(' ').unwrap_or_default()];
    let field = format!(r#"{{"type":"string","description":"{words}"}}"#);
    let tool = |number| {
        let schema = format!(r#"{{"type":"object","properties":{{"path":{field},"limit":{{"type":"integer"}}}},"required":["path"]}}"#);
        format!(r#"{{"type":"function","function":{{"name":"tool_{number}","description":"{words}","parameters":{schema}}}}}"#)
    };
    let tools: Vec<String> = (0..30).map(tool).collect();
    let mut body =
        format!(r#"{{"model":"a/b","stream":true,"tools":[{}],"messages":[{{"role":"system","content":"{words}"}}"#, tools.join(","));
    body.push_str(r#",{"role":"user","content":"Make the tests pass."}"#);
    for number in 0.. {
        let call = format!(r#"{{"id":"call_{number}","type":"function","function":{{"name":"tool_1","arguments":"{{\"path\":\"a\"}}"}}}}"#);
        body.push_str(&format!(r#",{{"role":"assistant","content":null,"tool_calls":[{call}]}}"#));
        let file = CODE.repeat(30.min(bytes.saturating_sub(body.len()) / CODE.len()));
        body.push_str(&format!(r#",{{"role":"tool","tool_call_id":"call_{number}","content":"  {file}"}}"#));
        if body.len() + 1_000 > bytes {
            break;
        }
    }
    body + "]}"
}

type Content = fn(usize) -> String;

const KINDS: &[(&str, Content)] = &[
    ("chat", |bytes| conversation(bytes, 4096, CHAT)),
    ("short-turns", |bytes| conversation(bytes, 120, CHAT)),
    ("one-string", |bytes| conversation(bytes, bytes, PLAIN)),
    ("code", |bytes| conversation(bytes, 8192, CODE)),
    ("accents", |bytes| conversation(bytes, 4096, ACCENTS)),
    ("chinese", |bytes| conversation(bytes, 4096, CHINESE)),
];
const KINDS_OF_EVERY_API: &[(&str, Content)] = &[("agent", agent), ("picture", image)];

const SIZES: &[(&str, usize)] = &[("2k", 2_000), ("20k", 20_000), ("200k", 200_000), ("1m", 1_000_000)];

/// As the bodies of the load generator: an escape or a letter above ASCII every sixty bytes, as people and their tools write.
const CHAT: &str = r#"the request was routed through another \"quoted\" region because latency rose above its usual bound please explain na\u00efve why this function returns C:\\temp early when list is empty line\nbreak and rewrite it so that tabs\there errors are visible to caller résumé 42 → summary of quarterly figures in three sentences without jargon "#;
const PLAIN: &str = "the request was routed through another region because latency rose above its usual bound ";
const CODE: &str =
    r#"fn main() {\n    let names = [\"one\", \"two\"];\n    for name in names {\n        println!(\"{name}\\n\");\n    }\n}\n "#;
const ACCENTS: &str = "les élèves du collège préfèrent naturellement la leçon d'été où l'on récite près de la fenêtre, déjà entrouverte ";
const CHINESE: &str = "请把下面这段话翻译成英文，并且说明为什么这样翻译：昨天晚上下了很大的雨，河水涨了，渡船停了。 ";
