//! Bedrock's names of models, such as `eu.anthropic.claude-haiku-4-5-20251001-v1:0`, and their ARNs.

/// The parts of such a name.
#[derive(Debug, PartialEq, Eq)]
pub struct BedrockModelId<'a> {
    /// Where its inference profile keeps the data; `None` for `global.` and without a profile.
    pub data_region: Option<&'a str>,
    /// The ID of the model itself, without ARN and profile.
    pub id: &'a str,
    /// Also without vendor and version: `claude-haiku-4-5-20251001`.
    pub name: &'a str,
}

impl<'a> BedrockModelId<'a> {
    /// Any text is taken: what it lacks is not removed.
    pub fn parse(text: &'a str) -> Self {
        let text = text.strip_prefix("arn:").and_then(|arn| arn.split_once('/')).map_or(text, |(_, id)| id);
        let (data_region, id) = match text.split_once('.') {
            Some(("global", id)) => (None, id),
            Some((region @ ("us" | "us-gov" | "eu" | "apac" | "jp" | "au" | "ca" | "in"), id)) => (Some(region), id),
            _ => (None, text),
        };
        let is_vendor = |vendor: &str| vendor.bytes().all(|byte| byte.is_ascii_lowercase()) || vendor == "ai21";
        let name = id.split_once('.').filter(|(vendor, _)| is_vendor(vendor)).map_or(id, |(_, name)| name);
        let is_version = |version: &str| !version.is_empty() && version.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
        let name = name.rsplit_once("-v").filter(|(_, version)| is_version(version)).map_or(name, |(name, _)| name);
        Self { data_region, id, name }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_come_apart() {
        let claude = "anthropic.claude-haiku-4-5-20251001-v1:0";
        let haiku = "claude-haiku-4-5-20251001";
        for (text, data_region, id, name) in [
            (claude.to_owned(), None, claude, haiku),
            (format!("global.{claude}"), None, claude, haiku),
            (format!("apac.{claude}"), Some("apac"), claude, haiku),
            (format!("arn:aws:bedrock:eu-west-1:111122223333:inference-profile/eu.{claude}"), Some("eu"), claude, haiku),
            ("us.amazon.nova-pro-v1:0".to_owned(), Some("us"), "amazon.nova-pro-v1:0", "nova-pro"),
            ("gpt-5.5".to_owned(), None, "gpt-5.5", "gpt-5.5"),
        ] {
            assert_eq!(BedrockModelId::parse(&text), BedrockModelId { data_region, id, name }, "{text}");
        }
    }
}
