//! Code that calls one model from each SDK and coding agent.

use maud::{Markup, html};
use tidegate_admin::Result;

use crate::context::Context;
use crate::market::Market;
use crate::params::{Choice, choice};
use crate::ui;

/// In the templates, `{URL}` is the edge and `{MODEL}` the slug.
pub(super) fn card(cx: &Context<'_>, model: &str, market: Market) -> Result<Markup> {
    let snippets: &[Choice<&str>] = match market {
        Market::Chat => &CHAT,
        Market::Embeddings => &EMBEDDINGS,
        Market::Rerank => &RERANK,
        Market::Unlisted => return Ok(Markup::default()),
    };
    let chosen = cx.query.choice("client", snippets)?.unwrap_or(snippets[0]);
    let (url, note) = address(cx, "`TIDEGATE_KEY` is an API key from Keys and teams.");
    let text = chosen.value.replace("{URL}", &url).replace("{MODEL}", model);
    let tabs = html! {
        nav.tabs aria-label="Client" {
            @for snippet in snippets {
                a href={ (cx.here().with("client", snippet.name)) "#call" } aria-current=[(snippet.name == chosen.name).then_some("true")] { (snippet.label) }
            }
        }
    };
    Ok(html! { div #call { (ui::card("Call it", note, html! { div.controls { (tabs) } (ui::snippet("Code", &text)) })) } })
}

/// The base URL and every snippet of a chat model, for a page that cannot be loaded again.
pub(in crate::pages) fn all(cx: &Context<'_>, model: &str) -> Markup {
    let (url, note) = address(cx, "Put the key into the environment variable `TIDEGATE_KEY`.");
    let body = html! {
        dl.facts { dt { "Base URL for OpenAI's SDKs" } dd { code { (url) "/v1" } } dt { "For those of Anthropic and Google" } dd { code { (url) } } }
        div {
            @for (at, snippet) in CHAT.iter().enumerate() {
                details name="client" open[at == 0] { summary { (snippet.label) } (ui::snippet(snippet.label, &snippet.value.replace("{URL}", &url).replace("{MODEL}", model))) }
            }
        }
    };
    ui::card("Call it", note, body)
}

/// That of the edges with `note`, or an example with what to do about it.
fn address(cx: &Context<'_>, note: &'static str) -> (String, &'static str) {
    match &cx.app.config.edge_url {
        Some(url) => (url.to_string(), note),
        None => {
            ("https://llm.example.org".to_owned(), "Replace the address with that of your edges. An operator can set `console.edge_url`.")
        }
    }
}

const CHAT: [Choice<&str>; 10] = [
    choice(
        "curl",
        "curl",
        r#"curl {URL}/v1/chat/completions \
  -H "Authorization: Bearer $TIDEGATE_KEY" \
  -d '{"model": "{MODEL}", "messages": [{"role": "user", "content": "Hello"}]}'"#,
    ),
    choice(
        "openai-python",
        "OpenAI Python",
        r#"import os
from openai import OpenAI

client = OpenAI(base_url="{URL}/v1", api_key=os.environ["TIDEGATE_KEY"])
response = client.chat.completions.create(model="{MODEL}", messages=[{"role": "user", "content": "Hello"}])
print(response.choices[0].message.content)"#,
    ),
    choice(
        "openai-node",
        "OpenAI Node",
        r#"import OpenAI from "openai";

const client = new OpenAI({ baseURL: "{URL}/v1", apiKey: process.env.TIDEGATE_KEY });
const response = await client.chat.completions.create({ model: "{MODEL}", messages: [{ role: "user", content: "Hello" }] });
console.log(response.choices[0].message.content);"#,
    ),
    choice(
        "anthropic-python",
        "Anthropic Python",
        r#"import os
from anthropic import Anthropic

client = Anthropic(base_url="{URL}", api_key=os.environ["TIDEGATE_KEY"])
message = client.messages.create(model="{MODEL}", max_tokens=1024, messages=[{"role": "user", "content": "Hello"}])
print(message.content[-1].text)"#,
    ),
    choice(
        "google-python",
        "Google Python",
        r#"import os
from google import genai

client = genai.Client(api_key=os.environ["TIDEGATE_KEY"], http_options={"base_url": "{URL}"})
print(client.models.generate_content(model="{MODEL}", contents="Hello").text)"#,
    ),
    choice(
        "claude-code",
        "Claude Code",
        "export ANTHROPIC_BASE_URL={URL}
export ANTHROPIC_AUTH_TOKEN=$TIDEGATE_KEY
export ANTHROPIC_MODEL={MODEL}
export ANTHROPIC_DEFAULT_HAIKU_MODEL={MODEL}
claude",
    ),
    choice(
        "codex",
        "Codex",
        r#"# ~/.codex/config.toml
model = "{MODEL}"
model_provider = "tidegate"

[model_providers.tidegate]
name = "Tidegate"
base_url = "{URL}/v1"
env_key = "TIDEGATE_KEY"
wire_api = "responses""#,
    ),
    choice(
        "gemini-cli",
        "Gemini CLI",
        "export GOOGLE_GEMINI_BASE_URL={URL}
export GEMINI_API_KEY=$TIDEGATE_KEY
gemini --model {MODEL}",
    ),
    choice(
        "opencode",
        "opencode",
        r#"{
  "model": "tidegate/{MODEL}",
  "provider": {
    "tidegate": {
      "npm": "@ai-sdk/openai-compatible",
      "options": { "baseURL": "{URL}/v1", "apiKey": "tg_live_..." },
      "models": { "{MODEL}": {} }
    }
  }
}"#,
    ),
    choice(
        "qwen-code",
        "Qwen Code",
        "export OPENAI_BASE_URL={URL}/v1
export OPENAI_API_KEY=$TIDEGATE_KEY
qwen --auth-type openai --model {MODEL}",
    ),
];

const EMBEDDINGS: [Choice<&str>; 2] = [
    choice(
        "curl",
        "curl",
        r#"curl {URL}/v1/embeddings \
  -H "Authorization: Bearer $TIDEGATE_KEY" \
  -d '{"model": "{MODEL}", "input": "Hello"}'"#,
    ),
    choice(
        "openai-python",
        "OpenAI Python",
        r#"import os
from openai import OpenAI

client = OpenAI(base_url="{URL}/v1", api_key=os.environ["TIDEGATE_KEY"])
print(client.embeddings.create(model="{MODEL}", input="Hello").data[0].embedding)"#,
    ),
];

const RERANK: [Choice<&str>; 1] = [choice(
    "curl",
    "curl",
    r#"curl {URL}/v1/rerank \
  -H "Authorization: Bearer $TIDEGATE_KEY" \
  -d '{"model": "{MODEL}", "query": "high tide", "documents": ["The tide is high.", "The sun is up."]}'"#,
)];
