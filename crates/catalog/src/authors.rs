//! The authors of models, for rankings by country.

/// The country of an author's headquarters, by the part of a model's slug before the `/`.
pub fn country_of(author: &str) -> Option<&'static str> {
    COUNTRIES.iter().find(|(_, authors)| authors.split(' ').any(|known| known == author)).map(|(country, _)| *country)
}

/// Individuals, and companies whose seat is not certain, are left out.
const COUNTRIES: [(&str, &str); 7] = [
    ("Canada", "cohere"),
    (
        "China",
        "baai baichuan baidu bytedance deepseek inclusionai kwaipilot minimax moonshotai openbmb paddlepaddle qwen skywork stepfun tencent \
         xiaomi z-ai",
    ),
    ("France", "mistralai"),
    ("Germany", "jinaai"),
    ("Israel", "ai21"),
    ("Singapore", "aisingapore"),
    (
        "United States",
        "allenai amazon anthropic arize-ai google ibm-granite inception meta meta-llama microsoft nousresearch nvidia openai perplexity \
         reflection thinkingmachines voyageai writer x-ai",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_author_of_a_reviewed_model_has_a_country() {
        for (_, model) in crate::reviewed() {
            assert!(country_of(model.split('/').next().unwrap()).is_some(), "{model}");
        }
    }
}
