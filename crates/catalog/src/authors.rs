//! The authors of models, for rankings by country.

/// The country of an author's headquarters, by the part of a model's slug before the `/`.
pub fn country_of(author: &str) -> Option<&'static str> {
    COUNTRIES.iter().find(|(_, authors)| authors.contains(&author)).map(|(country, _)| *country)
}

const COUNTRIES: [(&str, &[&str]); 5] = [
    ("Canada", &["cohere"]),
    ("China", &["baidu", "bytedance", "deepseek", "minimax", "moonshotai", "qwen", "tencent", "xiaomi", "z-ai"]),
    ("France", &["mistralai"]),
    ("Israel", &["ai21"]),
    (
        "United States",
        &["amazon", "anthropic", "google", "ibm-granite", "meta-llama", "microsoft", "nvidia", "openai", "perplexity", "voyageai", "x-ai"],
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_author_of_the_shipped_catalog_has_a_country() {
        let models = crate::SHIPPED.lines().skip_while(|line| *line != "models:").skip(1).take_while(|line| line.starts_with("  "));
        let authors: Vec<&str> = models.filter_map(|line| Some(line.trim().split_once('/')?.0)).collect();
        assert!(authors.len() > 50);
        for author in authors {
            assert!(country_of(author).is_some(), "{author}");
        }
    }
}
