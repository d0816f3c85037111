//! Checks that the manual and the helps have American spelling and the field's terms, as `CONTRIBUTING.md`
//! asks.

use strongroom_tests::pages::page;

use crate::sources::{assert_none, tracked};

/// Stems of verbs that have `-ize` or `-yze` in American spelling.
const STEMS: &str = "analy authori capitali categori customi finali generali initiali locali maximi minimi normali optimi \
                     organi paralleli prioriti randomi reali recogni saniti seriali speciali standardi summari synchroni \
                     tokeni utili zeroi";
/// What follows such a stem in British spelling.
const ENDINGS: [&str; 7] = ["se", "sed", "ses", "ser", "sing", "sation", "sations"];
/// Parts of other words in British spelling.
const BRITISH: &str = "artefact behaviour cancelled cancelling catalogue centre colour defence favour flavour honour \
                       judgement labelled labelling licence modelled modelling neighbour signalled signalling whilst";

/// Phrases that are never right, each with what readers search for.
const PHRASES: [(&str, &str); 10] = [
    ("made good", "retried successfully"),
    ("meet a fault", "be hit by a fault"),
    ("meets a fault", "is hit by a fault"),
    ("meets the fault", "is hit by the fault"),
    ("meet no fault", "aren't hit by faults"),
    ("is away", "is unreachable"),
    ("are away", "are unreachable"),
    ("repeats a request", "retries a request"),
    ("repeats the request", "retries the request"),
    ("repeat the request", "retry the request"),
];

#[test]
fn pages_and_helps_have_american_spelling() {
    let mut offenses = Vec::new();
    for (path, words) in texts() {
        offenses.extend(words.iter().filter(|word| is_british(word)).map(|word| format!("{path}: {word}")));
    }
    assert_none(&offenses, "use American spelling; names from code belong in backticks:");
}

#[test]
fn pages_and_helps_use_the_terms_of_the_field() {
    let mut offenses = Vec::new();
    for (path, words) in texts() {
        let text = format!(" {} ", words.join(" "));
        let found = PHRASES.iter().filter(|(phrase, _)| text.contains(&format!(" {phrase} ")));
        offenses.extend(found.map(|(phrase, better)| format!("{path}: \"{phrase}\" -> \"{better}\"")));
    }
    assert_none(&offenses, "use the term that a programmer would search for:");
}

#[test]
fn only_british_words_in_prose_are_found() {
    let text = "Uninitialised `catalogue.rs` behaviours,\n```sh\nlabelled !cancelled()\n```\notherwise raise analyses, initialize";
    let found: Vec<String> = prose(text).into_iter().filter(|word| is_british(word)).collect();
    assert_eq!(found, ["uninitialised", "behaviours", "labelled"]);
}

/// Returns the path and the words of each page and each snapshot of a help.
fn texts() -> Vec<(String, Vec<String>)> {
    let is_help = |path: &str| path.contains("/help/snapshots/");
    let paths: Vec<String> =
        tracked().into_iter().filter(|path| path.ends_with(".md") || is_help(path)).collect();
    assert!(paths.len() > 30 && paths.iter().any(|path| is_help(path)), "only these were found: {paths:?}");
    paths.into_iter().map(|path| (path.clone(), prose(&page(&path)))).collect()
}

/// Returns the words in lower case. Inline code and called functions are left out, because identifiers and
/// file names keep their spelling.
fn prose(text: &str) -> Vec<String> {
    let text = text.replace("```", "");
    let is_separator = |letter: char| !letter.is_alphabetic();
    let words = text.split('`').step_by(2).flat_map(|part| part.split_inclusive(is_separator));
    let words = words.filter(|word| !word.ends_with('(')).map(|word| word.trim_end_matches(is_separator));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn is_british(word: &str) -> bool {
    let has_stem = |rest: &str| STEMS.split(' ').any(|stem| rest.ends_with(stem));
    // This is also the plural of "analysis".
    let is_verb =
        word != "analyses" && ENDINGS.iter().filter_map(|ending| word.strip_suffix(ending)).any(has_stem);
    is_verb || BRITISH.split(' ').any(|part| word.contains(part))
}
