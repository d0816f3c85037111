//! Suggests the right member (TOML key) when a plan has an unknown one, based on similar spellings and common
//! synonyms.

use crate::names::{similarity, truncate_for_message};

/// The minimum similarity, from 0 to 1, at which an unknown name counts as a typo of a known name.
const MIN_SIMILARITY: f64 = 0.7;
/// The minimum length of a name that is suggested for a single typo. One edit turns a shorter name into too
/// many unrelated words.
const MIN_TYPO_CANDIDATE_LEN: usize = 3;

/// Groups of names that users might guess for a fault's member, each with the hint that names the real
/// member. The names in a group are separated by spaces.
///
/// If an unknown name contains words from several entries, the first entry wins. For example, `error_count`
/// gets the hint for `count` and not the hint for `error`. The vaguest words therefore come last.
const GUESSES: [(&str, &str); 24] = [
    ("latency sleep wait slow lag pause jitter", "`delay`, as in delay = \"50ms\""),
    (
        "idletimeout sessiontimeout inactive inactivity",
        "`idle`, as in idle = \"30s\" with forget = \"sessions\"",
    ),
    ("timeout block freeze stall stuck", "`hang`, as in hang = \"30s\""),
    ("algorithm alg mech ckm", "`mechanism`, as in mechanism = \"CKM_ECDSA\""),
    ("label alias object arn", "`key`, as in key = \"tls\""),
    ("username login", "`user`, as in user = \"app\""),
    ("hsm server host instance", "`node`, as in node = 1"),
    ("pid client worker", "`process`, as in process = 2 for the second process that makes a call"),
    ("index number at", "`nth`, as in nth = 3"),
    ("after skip", "`nth` with `onwards = true` to begin at a call, or `from` to begin at a time"),
    ("start begin since", "`from`, as in from = \"5s\""),
    ("end before expires deadline", "`until`, as in until = \"5s\""),
    ("count limit max repeat once first", "`times`, as in times = 1"),
    ("interval period each frequency", "`every`, as in every = 10"),
    (
        "percent percentage pct chance prob p ratio random fraction errorrate failrate failurerate",
        "`probability`, as in probability = 0.1 for 10 %",
    ),
    (
        "duration length lasts time ttl seconds",
        "`for` with an event, `until` with another fault, or `delay` or `hang` to make a call take longer",
    ),
    ("throttle ratelimit rps qps tps", "`rate`, as in rate = 100 for calls per second"),
    ("crash kill down restart", "`stop`, as in stop = 1 for node 1"),
    ("partition cut isolate", "`disconnect`, as in disconnect = 1 for node 1"),
    ("forever always permanent persistent sticky outage", "`onwards`, as in onwards = true"),
    ("retries retry tries", "`attempts`, as in attempts = 2"),
    (
        "error err code rv rc ckr result status fail failure exception throw raise",
        "`return`, as in return = \"CKR_DEVICE_ERROR\"",
    ),
    (
        "func fn call calls method operation op api name target",
        "`function`, as in function = \"C_Sign\" or \"kms:Sign\"",
    ),
    (
        "action type kind effect",
        "the action itself as the member's name, as in return = \"CKR_DEVICE_ERROR\"",
    ),
];

/// Returns the error message for the member `name`, which isn't among the `known` members of its table.
pub(crate) fn unknown_member_message(name: &str, known: &[&str]) -> String {
    let name = truncate_for_message(name);
    let hint = find_hint(&name, known).unwrap_or_else(|| {
        let members: Vec<_> = known.iter().map(|member| format!("`{member}`")).collect();
        format!("use one of {}", members.join(", "))
    });
    format!("there is no member {name:?}; {hint}")
}

/// Returns a hint that names the member that the user probably meant by `name`.
fn find_hint(name: &str, known: &[&str]) -> Option<String> {
    let candidates = candidates(known);
    let words = split_words(name);
    let joined = words.concat();

    // If several candidates are equally similar, the first should win, because the names of existing members
    // come first. `max_by` returns the last maximum, so the list is reversed.
    let scored = candidates.iter().rev().map(|(candidate, hint)| (similarity(&joined, candidate), hint));
    let (best_score, best_hint) = scored.max_by(|(left, _), (right, _)| left.total_cmp(right))?;
    if best_score >= MIN_SIMILARITY {
        return Some(best_hint.clone());
    }

    // A compound name such as `max_latency_ms` may contain a candidate as one of its words.
    let contained = candidates.iter().find(|(candidate, _)| words.iter().any(|word| word == candidate));
    if let Some((_, hint)) = contained {
        return Some(hint.clone());
    }

    // In a short name, a single typo pushes the similarity below the threshold, so accept one edit as well.
    candidates
        .into_iter()
        .find(|(candidate, _)| {
            candidate.len() >= MIN_TYPO_CANDIDATE_LEN && strsim::damerau_levenshtein(&joined, candidate) == 1
        })
        .map(|(_, hint)| hint)
}

/// Returns the names that an unknown member is compared with, each with its hint. The `known` members come
/// first, so that they take precedence over guesses.
fn candidates<'a>(known: &[&'a str]) -> Vec<(&'a str, String)> {
    let mut candidates: Vec<_> =
        known.iter().map(|member| (*member, format!("did you mean `{member}`?"))).collect();

    // `GUESSES` lists wrong names that users may try in a `[[fault]]` table. That is the only table with a
    // member `function`.
    let is_fault_table = known.contains(&"function");
    if is_fault_table {
        candidates.push(("seed", "write `seed` above the first [[fault]]".to_owned()));
        for (guesses, hint) in GUESSES {
            candidates.extend(guesses.split(' ').map(|guess| (guess, format!("use {hint}"))));
        }
    }
    candidates
}

/// Splits a name in snake case, kebab case or camel case into lowercase words.
fn split_words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for character in name.chars() {
        if character.is_uppercase() && follows_lowercase {
            spaced.push(' ');
        }
        spaced.push(character.to_ascii_lowercase());
        follows_lowercase = character.is_lowercase();
    }

    spaced.split([' ', '_', '-']).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use crate::Plan;

    #[test]
    fn guessed_member_gets_the_one_that_was_meant() {
        for (guesses, member) in [
            ("latency Latency latancy latency_ms maxLatency sleep delay_ms dealy DELAY", "delay"),
            ("error errors error_code errorCode code rv returns retrun return_code exception", "return"),
            ("timeout timeout_ms hnag", "hang"),
            ("idle_timeout session_timeout inactivity", "idle"),
            ("after after_calls nht nth_call", "nth"),
            ("count max_count error_count limit tims", "times"),
            ("percent chance error_rate probabilty prob", "probability"),
            ("label key_label key-id keys kye", "key"),
            ("duration", "for"),
            ("functions method operation call", "function"),
            ("rate_limit throttle", "rate"),
            ("form start start_time", "from"),
            ("nodes node_id", "node"),
            ("onward", "onwards"),
            ("remove-token removeToken", "remove_token"),
            ("seed", "seed"),
        ] {
            for guess in guesses.split(' ') {
                let error = Plan::parse(format!("[[fault]]\n{guess} = 1").as_bytes()).unwrap_err();
                assert_eq!(error.message.split('`').nth(1), Some(member), "{error}");
            }
        }
    }

    #[test]
    fn member_without_a_likely_meaning_gets_the_list() {
        let message = |plan: &str| Plan::parse(plan.as_bytes()).unwrap_err().message;

        assert!(message("[[fault]]\ncomment = 1").contains("use one of `function`, `mechanism`"));
        assert!(message("[[fault]]\ndelay = { max = '1s' }").ends_with("use one of `median`, `p99`"));
        assert!(message("[[faults]]\nhang = '1s'").ends_with("did you mean `fault`?"));
    }
}
