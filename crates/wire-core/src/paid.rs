//! The parts of a request that can change its price: service tiers, cache lifetimes, and tools that the provider runs.
//!
//! Policies and reservations read them before the request is sent. The bill follows what the response reports.

use serde::Deserialize;
use serde_json::Value;

use crate::media::MediaWork;

/// What a request asks for beyond tokens at the standard price.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PaidOptions {
    /// A service tier other than the standard one; see [`nonstandard_tier`].
    pub service_tier: Option<String>,
    /// A `speed` other than the standard one.
    pub speed: Option<String>,
    /// Anthropic's `inference_geo`, unless it is `global`.
    pub region: Option<String>,
    /// `search_context_size` of a web search.
    pub search_context_size: Option<String>,
    /// The prompt cache is written for 12 hours.
    pub long_cache: bool,
    /// The request only writes the prompt cache, and expects no output.
    pub warms_cache: bool,
    /// The provider may summarize the conversation first, in a model call of its own.
    pub compacts: bool,
    /// The tools that the client does not run itself.
    pub tools: Vec<ServerTool>,
    /// The IDs of the containers that the request names, whose sessions have begun before it.
    pub containers: Vec<String>,
    /// The size of a request for images, audio or moderation.
    pub media: Option<MediaWork>,
}

/// A tool that the provider runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerTool {
    /// Its `type`, or its field name in Gemini's API. At most 64 characters.
    pub name: String,
    /// What it costs.
    pub cost: ToolCost,
    /// The model that it calls, if the request names one.
    pub model: Option<String>,
    /// How often it may be used, if the request limits that.
    pub max_uses: Option<u64>,
    /// The memory of the container that it may start, in gigabytes; 0 if it has none.
    pub container_gigabytes: u64,
}

/// What a server tool costs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ToolCost {
    /// Only the tokens that it adds to the conversation.
    Free,
    /// A price for each use, under this name in a price table's `units`.
    PerUse(&'static str),
    /// The tokens of an image model.
    ImageModel,
    /// The tokens of [`ServerTool::model`].
    Model,
    /// This gateway does not know the tool.
    Unknown,
}

/// The unit of web searches.
pub const WEB_SEARCH: &str = "web_search";

/// The unit of calls that run code in one of OpenAI's containers.
pub const CODE_INTERPRETER: &str = "code_interpreter";

/// The unit of the images' tokens of OpenAI's image generation tool.
pub const IMAGE_TOOL_OUTPUT: &str = "image_tool_output_tokens";

/// The name of a service tier in price tables; `None` for the vendors' names of the standard tier.
pub fn nonstandard_tier(tier: &str) -> Option<&str> {
    match tier {
        "" | "auto" | "default" | "standard" | "standard_only" | "on_demand" | "unspecified" => None,
        "fast" => Some("priority"),
        other => Some(other),
    }
}

impl PaidOptions {
    /// Adds the options that only the client's own API has. Its tools replace the web search that stands for them in a translation.
    pub(crate) fn merge(&mut self, native: &Self) {
        self.speed.clone_from(&native.speed);
        self.region.clone_from(&native.region);
        self.warms_cache |= native.warms_cache;
        self.compacts |= native.compacts;
        let is_search = |tool: &ServerTool| tool.cost == ToolCost::PerUse(WEB_SEARCH);
        if native.tools.iter().any(is_search) {
            self.tools.retain(|tool| !is_search(tool));
        }
        self.tools.extend(native.tools.iter().cloned());
    }
}

impl ServerTool {
    /// The most that a request may have. A longer list may be incomplete, and must be rejected.
    pub const MAX: usize = 256;

    /// The tool of this type; `None` if the client runs it.
    pub fn of(kind: &str) -> Option<Self> {
        // Vendors append a date to the type of each version.
        let cost = match kind.trim_end_matches(|c: char| c.is_ascii_digit() || c == '_') {
            "function"
            | "custom"
            | "namespace"
            | "bash"
            | "text_editor"
            | "memory"
            | "computer"
            | "computer_toolset"
            | "browser_toolset"
            | "computer_use_preview"
            | "computerUse"
            | "shell"
            | "local_shell"
            | "apply_patch" => return None,
            "tool_search"
            | "tool_search_tool_bm"
            | "tool_search_tool_regex"
            | "web_fetch"
            | "wait"
            | "mcp"
            | "mcp_toolset"
            | "mcpServers"
            | "programmatic_tool_calling"
            | "urlContext"
            | "codeExecution"
            | "fileSearch"
            | "openrouter:datetime" => ToolCost::Free,
            "web_search"
            | "web_search_preview"
            | "googleSearch"
            | "googleSearchRetrieval"
            | "enterpriseWebSearch"
            | "openrouter:web_search" => ToolCost::PerUse(WEB_SEARCH),
            "x_search" => ToolCost::PerUse("x_search"),
            "googleMaps" => ToolCost::PerUse("google_maps"),
            "file_search" => ToolCost::PerUse("file_search"),
            "code_interpreter" => ToolCost::PerUse(CODE_INTERPRETER),
            "code_execution" => ToolCost::PerUse("code_execution"),
            "image_generation" => ToolCost::ImageModel,
            "advisor" => ToolCost::Model,
            _ => ToolCost::Unknown,
        };
        Some(Self::named(kind, cost))
    }

    /// Like [`ServerTool::of`], with the settings in the tool's `json` object.
    pub fn read(kind: &str, json: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Fields {
            model: Option<Value>,
            max_uses: Option<Value>,
            environment: Option<Value>,
            container: Option<Value>,
        }
        let tool = Self::of(kind);
        if tool.is_none() && kind != "shell" {
            return None;
        }
        // A field that is given twice could hide a model from the key's policy.
        let Ok(fields) = tidegate_json::from_str::<Fields>(json) else { return Some(Self::named(kind, ToolCost::Unknown)) };
        let is_hosted =
            fields.environment.as_ref().is_some_and(|place| place["type"].as_str().is_some_and(|kind| kind.starts_with("container")));
        let tool = tool.or_else(|| is_hosted.then(|| Self::named(kind, ToolCost::PerUse(CODE_INTERPRETER))))?;
        let model = fields.model.as_ref().and_then(Value::as_str).map(|model| model.chars().take(MAX_MODEL_NAME).collect());
        let container = fields.container.or(fields.environment).unwrap_or_default();
        let asked = container["memory_limit"].as_str().and_then(|limit| limit.strip_suffix('g')?.parse::<u8>().ok());
        let container_gigabytes = tool.container_gigabytes * u64::from(asked.unwrap_or(1).max(1));
        Some(Self { model, max_uses: fields.max_uses.as_ref().and_then(Value::as_u64), container_gigabytes, ..tool })
    }

    fn named(kind: &str, cost: ToolCost) -> Self {
        let container_gigabytes = (cost == ToolCost::PerUse(CODE_INTERPRETER)).into();
        Self { name: kind.chars().take(MAX_NAME).collect(), cost, model: None, max_uses: None, container_gigabytes }
    }
}

/// Characters of a tool's type, and of a model's name, that are kept for error messages and lookups.
const MAX_NAME: usize = 64;
const MAX_MODEL_NAME: usize = 256;
