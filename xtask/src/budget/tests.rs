use super::*;

const NEW_TEST: &str = "pkcs11::functions::new";

fn passed(id: &str, cpu_seconds: f64) -> Outcome {
    Outcome { id: id.to_owned(), passed: true, cpu_seconds, ..Outcome::default() }
}

/// Judges a run of the known slow tests and of further ones, on a machine with this slowdown.
fn judge(slowdown: f64, further: impl IntoIterator<Item = Outcome>) -> Result<(), String> {
    let known = SLOW_TESTS.iter().map(|(id, seconds)| passed(id, f64::from(*seconds)));
    let on_machine = |one: Outcome| Outcome { cpu_seconds: one.cpu_seconds * slowdown, ..one };
    let outcomes: Vec<_> = known.chain(further).map(on_machine).collect();
    Usage::of(&outcomes).check().map_err(|error| error.to_string())
}

/// Returns quick tests that, with the known slow ones, use a multiple of a group's allowance.
fn quick_tests(group: &Allowance, factor: f64) -> Vec<Outcome> {
    let known = SLOW_TESTS.iter().filter(|(id, _)| allowance_of(&passed(id, 0.0)).name == group.name);
    let seconds =
        f64::from(group.seconds) * factor - known.map(|(_, seconds)| f64::from(*seconds)).sum::<f64>();
    let id = format!("{}::new", group.tests.first().unwrap_or(&"strongroom-new program module"));
    (0..1000).map(|_| Outcome { portable: group.name == PORTABLE, ..passed(&id, seconds / 1000.0) }).collect()
}

#[test]
fn allowances_have_the_fixed_sum() {
    assert_eq!(ALLOWANCES.iter().map(|group| group.seconds).sum::<u32>(), allowances::SUM);
    assert_eq!(allowances::SUM, 1450, "never raise the sum: take the seconds from another group");
}

#[test]
fn slow_tests_fit_their_groups() {
    let known: Vec<_> = SLOW_TESTS.iter().map(|(id, seconds)| passed(id, f64::from(*seconds))).collect();
    for (name, used, allowed) in Usage::of(&known).rows() {
        assert!(used <= allowed, "{name}");
    }
}

#[test]
fn verdict_is_the_same_on_slower_machines() {
    for slowdown in [0.7, 1.0, 4.0] {
        assert_eq!(judge(slowdown, ALLOWANCES.iter().flat_map(|group| quick_tests(group, 1.2))), Ok(()));
        let refusal = judge(slowdown, [passed(NEW_TEST, 11.0)]).unwrap_err();
        assert!(refusal.contains(&format!("the test {NEW_TEST} took 11.0 s")), "{refusal}");
    }
}

#[test]
fn many_quick_tests_exceed_their_group() {
    for group in ALLOWANCES {
        let refusal = judge(1.0, quick_tests(group, 1.6)).unwrap_err();
        assert!(refusal.contains(&format!("`{}`", group.name)), "{refusal}");
    }
}

#[test]
fn small_excesses_of_all_groups_exceed_the_sum() {
    let refusal = judge(1.0, ALLOWANCES.iter().flat_map(|group| quick_tests(group, 1.3))).unwrap_err();
    assert_eq!(refusal.matches("the tests of").count(), 1, "{refusal}");
    assert!(refusal.contains(TOTAL), "{refusal}");
}

#[test]
fn tests_beyond_the_default_level_use_no_allowance() {
    let larger = Outcome { full: true, ..passed(NEW_TEST, 5000.0) };
    let slow = Outcome { is_slow: true, ..passed(NEW_TEST, 5000.0) };
    assert_eq!(judge(1.0, [larger, slow]), Ok(()));
}

#[test]
fn run_without_known_slow_tests_is_not_judged() {
    let usage = Usage::of(&[passed(NEW_TEST, 5000.0)]);
    assert!(usage.check().is_ok());
    assert!(usage.to_string().contains("Not checked"));
}
