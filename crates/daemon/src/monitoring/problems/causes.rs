//! Merges health problems that have the same cause, so that `strongroom status` and the console name each
//! cause only once.

use std::cmp::Reverse;

use strongroom_daemon_control::Problem;
use strongroom_monitor::Moment;

/// A cause that several problems can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause<'a> {
    /// Too many nodes are down for the cluster to work.
    Outage,
    /// The fault in this line of the active fault plan has hit calls.
    PlanLine(usize),
    /// A user is locked.
    LockedUser,
    /// A command, an event of the fault plan, or something on another machine. The string is the sentence
    /// that names the cause.
    Stated(&'a str),
}

/// A problem, along with its cause if other problems can share that cause.
pub(super) type Symptom<'a> = (Option<Cause<'a>>, Problem);

/// A [`Symptom`] whose start time isn't stored in its [`Problem`] yet, because it must first be converted to
/// wall-clock time.
pub(super) struct Observation<'a> {
    pub(super) cause: Option<Cause<'a>>,
    pub(super) problem: Problem,
    /// When the problem started, if that is known.
    pub(super) since: Option<Moment>,
}

/// Returns one problem for each cause: the most severe symptom, with the other symptoms added to its
/// explanation.
pub(super) fn join(mut symptoms: Vec<Symptom<'_>>) -> Vec<Problem> {
    symptoms.sort_by_key(|(_, problem)| Reverse(problem.severity));

    let mut joined: Vec<Symptom<'_>> = Vec::new();
    for (cause, problem) in symptoms {
        match joined.iter_mut().find(|(known, _)| cause.is_some() && *known == cause) {
            Some((_, most_severe)) => add_sentence(most_severe, &problem.text),
            None => joined.push((cause, problem)),
        }
    }

    for (cause, problem) in &mut joined {
        if let Some(Cause::Stated(sentence)) = cause {
            add_sentence(problem, sentence);
        }
    }
    joined.into_iter().map(|(_, problem)| problem).collect()
}

/// Appends a sentence to the explanation of a problem.
pub(super) fn add_sentence(problem: &mut Problem, sentence: &str) {
    problem.cause = Some(match &problem.cause {
        Some(earlier) => format!("{earlier}. {sentence}"),
        None => sentence.to_owned(),
    });
}

#[cfg(test)]
mod tests {
    use strongroom_daemon_control::{About, Severity};

    use super::*;

    #[test]
    fn worst_symptom_stands_for_its_cause_and_names_the_others() {
        let symptom =
            |cause, severity, text: &str| (cause, Problem::new(severity, text.to_owned(), About::Plan));
        let throttled = Some(Cause::Stated("It was throttled"));

        let problems = join(vec![
            symptom(None, Severity::Warning, "One"),
            symptom(throttled, Severity::Warning, "A node is busy"),
            symptom(None, Severity::Warning, "Another"),
            symptom(throttled, Severity::Bad, "Calls failed"),
        ]);

        let texts: Vec<_> = problems.iter().map(|problem| problem.text.as_str()).collect();
        assert_eq!(texts, ["Calls failed", "One", "Another"]);
        assert_eq!(problems[0].cause.as_deref(), Some("A node is busy. It was throttled"));
    }
}
