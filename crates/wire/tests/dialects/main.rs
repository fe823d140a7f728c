//! Golden files and properties of the client APIs and provider dialects.
//!
//! They are one binary, because each further one is compiled and linked on its own.

mod apis;
mod completions;
mod converse;
mod efforts;
mod exchange;
mod golden_openai_chat;
mod golden_translated;
mod hidden_reasoning;
mod media;
mod passed_on;
mod prompt_prefix;
mod properties;
mod required_tool;
mod stop;
mod texts;
mod tiers;
mod visit;
mod whole_responses;
