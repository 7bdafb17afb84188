//! Keeps the findings of health and of the first page short. What else a reader may need belongs into the manual.

use super::files_with;
use proc_macro2::{TokenStream, TokenTree};
use std::path::Path;

const WORDS_MAX: usize = 25;
const SENTENCES_MAX: usize = 2;

#[test]
fn each_text_of_a_finding_is_short() {
    // The remarks about a group are also its page, which has room for an explanation.
    let files = files_with(&["Harm::", "const NO_MAJORITY"]).into_iter().filter(|file| !file.contains("/diagnosis/"));
    let mut texts = Vec::new();
    for file in files {
        let code = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src{file}"))).unwrap();
        collect_texts(
            code.split("\nmod tests {").next().unwrap().trim_end_matches("#[cfg(test)]").parse().unwrap(),
            &mut texts,
        );
    }
    assert!(texts.iter().any(|text| text.contains("klamm cluster elect")), "the findings were not found");
    texts.retain(|text| is_long(text));
    assert_eq!(texts, [""; 0]);
}

#[test]
fn long_texts_are_found_in_macros_but_not_in_comments() {
    let code = format!(
        "/// One. Two. Three.\nfn f() {{ g(\"Set log.dir. Go.\", format!(\"A. B. C.\"), \"{}\") }}",
        "a ".repeat(26)
    );
    let mut texts = Vec::new();
    collect_texts(code.parse().unwrap(), &mut texts);
    assert_eq!(Vec::from_iter(texts.iter().map(|text| is_long(text))), [false, true, true]);
}

fn is_long(text: &str) -> bool {
    let words = Vec::from_iter(text.split_whitespace().filter(|word| *word != "\\"));
    words.len() > WORDS_MAX || words.iter().filter(|word| word.ends_with('.')).count() > SENTENCES_MAX
}

/// Adds the string literals outside of attributes, which doc comments are.
fn collect_texts(code: TokenStream, texts: &mut Vec<String>) {
    for tree in code {
        match tree {
            TokenTree::Group(group) if !group.stream().to_string().starts_with("doc =") => {
                collect_texts(group.stream(), texts);
            }
            TokenTree::Literal(literal) => {
                texts.extend(literal.to_string().strip_prefix('"').map(|text| text.trim_end_matches('"').to_owned()));
            }
            _ => {}
        }
    }
}
