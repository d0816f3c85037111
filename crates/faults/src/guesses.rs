//! Suggests a member of a plan for an unknown one: by its spelling, or by what people mean by the word.

use crate::names::similarity;

/// The similarity from which on an unknown name counts as a typing error, from 0 to 1.
const SIMILAR: f64 = 0.7;

/// Words that people guess for the members of a fault, and what to write instead. If a name contains several,
/// the first one here decides, so that `error_count` is a count. The vaguest words come last.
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
    ("pid client worker", "`process`, as in process = 2 for the second one that makes a call"),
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
        "`for` with an event, `until` with another fault, or `delay` or `hang` for the time of a call",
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
    ("action type kind effect", "the action as the member, as in return = \"CKR_DEVICE_ERROR\""),
];

/// Returns the message for a member that isn't one of `known`.
pub(crate) fn unknown_member(name: &str, known: &[&str]) -> String {
    let shown: String = name.chars().take(80).collect();
    let advice = advice(&shown, known).unwrap_or_else(|| {
        let names: Vec<_> = known.iter().map(|name| format!("`{name}`")).collect();
        format!("use one of {}", names.join(", "))
    });
    format!("there is no member {shown:?}; {advice}")
}

fn advice(name: &str, known: &[&str]) -> Option<String> {
    let mut candidates: Vec<_> =
        known.iter().map(|name| (*name, format!("the nearest is `{name}`"))).collect();
    let is_of_fault = known.contains(&"function");
    if is_of_fault {
        candidates.push(("seed", "write `seed` above the first [[fault]]".to_owned()));
        for (guesses, member) in GUESSES {
            candidates.extend(guesses.split(' ').map(|guess| (guess, format!("use {member}"))));
        }
    }

    // Among equally similar words `max_by` returns the last, and a member must win over a guess.
    let words = words_of(name);
    let whole = words.concat();
    let rated = candidates.iter().rev().map(|(word, advice)| (similarity(&whole, word), advice));
    let (best, nearest) = rated.max_by(|(one, _), (other, _)| one.total_cmp(other))?;
    if best >= SIMILAR {
        return Some(nearest.clone());
    }

    // A name such as `max_latency_ms` contains the word. The members come first among the candidates.
    let contained = candidates.iter().find(|(candidate, _)| words.iter().any(|word| word == candidate));
    if let Some((_, advice)) = contained {
        return Some(advice.clone());
    }

    // One typing error makes a short name dissimilar.
    let is_near =
        |candidate: &str| candidate.len() > 2 && strsim::damerau_levenshtein(&whole, candidate) == 1;
    candidates.into_iter().find(|(candidate, _)| is_near(candidate)).map(|(_, advice)| advice)
}

/// Splits a name in snake case, kebab case or camel case into lowercase words.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for char in name.chars() {
        if char.is_uppercase() && follows_lowercase {
            spaced.push(' ');
        }
        spaced.push(char.to_ascii_lowercase());
        follows_lowercase = char.is_lowercase();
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
        assert!(message("[[faults]]\nhang = '1s'").ends_with("the nearest is `fault`"));
    }
}
