//! Makes the plans for the calls of a baseline, and sorts them.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::recording::{Call, Recording};
use crate::{FailureKind, Plan, Selection, functions};

/// The most calls that get plans.
pub const MAX_CALLS: usize = 10_000;
/// The number of calls that show whether the command looks at return codes.
const CODE_PROBES: usize = 3;
/// A recording cuts longer labels, so a plan can't name them.
const LONGEST_LABEL: usize = 60;

/// Collects the plans of one command, or of several tests.
#[derive(Debug)]
pub struct Planner<'a> {
    selection: &'a Selection,
    groups: HashSet<Group>,
    /// How many calls of each function have plans.
    turns: HashMap<String, usize>,
    /// The functions that have a plan for a failure that only one call gets.
    served: HashSet<(String, FailureKind)>,
    plans: Vec<(Rank, Plan)>,
    calls: usize,
}

/// The plans, in the order in which they run.
#[derive(Debug, Default)]
pub struct Plans {
    /// The plans that always run.
    pub required: Vec<Plan>,
    /// More plans with return codes. They only run if a code has changed a result.
    pub optional: Vec<Plan>,
    /// Whether calls got no plan, because there are more than [`MAX_CALLS`].
    pub is_cut: bool,
}

/// Calls that a program probably handles with the same code. The first stands for the others.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Group {
    program: Option<String>,
    function: String,
    mechanism: Option<String>,
    class: Option<u64>,
    /// The attributes that it reads.
    attributes: Vec<String>,
    result: String,
    /// The function before it in its session.
    before: Option<String>,
}

/// The round, the function's turn, its priority, and the place of the call. So a short budget covers all functions.
type Rank = (u8, usize, u8, usize);

/// The conditions by which plans name a call, beside its function.
#[derive(Debug, Default)]
struct Conditions<'a> {
    has_mechanism: bool,
    has_session: bool,
    /// The labels that all baselines have.
    labels: BTreeSet<&'a str>,
}

impl<'a> Planner<'a> {
    /// Begins with no plans.
    pub fn new(selection: &'a Selection) -> Self {
        let (groups, turns, served, plans) = Default::default();
        Self { selection, groups, turns, served, plans, calls: 0 }
    }

    /// Returns the tests of a recording that make a kind of call that no earlier test makes.
    pub fn tests(&self, recording: &Recording) -> Vec<String> {
        let mut seen = HashSet::new();
        let mut tests = Vec::new();
        for (at, call, group) in groups(recording) {
            let begun = recording.tests.partition_point(|(first, _)| *first <= at);
            if let Some((_, test)) = recording.tests[..begun].last()
                && self.selection.has_function(&call.function)
                && (seen.insert(group) || self.selection.thorough)
                && !tests.contains(test)
            {
                tests.push(test.clone());
            }
        }
        tests
    }

    /// Adds the plans for the calls of the first baseline. The others show what differs by itself. `nodes` run to
    /// the end of a baseline.
    pub fn add(&mut self, baselines: &[Recording], test: Option<&str>, nodes: usize) {
        let Some(recording) = baselines.first() else { return };
        let conditions = Conditions::of(baselines);
        let numbers = numbers(recording, &conditions);
        for (at, call, group) in groups(recording) {
            if !self.selection.has_function(&call.function)
                || !(self.groups.insert(group) || self.selection.thorough)
            {
                continue;
            }
            self.calls += 1;
            if self.calls > MAX_CALLS {
                return;
            }
            let (of_function, nth) = numbers[&at];
            let lines = format!(
                "[[fault]]\nfunction = \"{}\"\n{}nth = {nth}\n",
                call.function,
                conditions.lines(call)
            );
            self.add_call(call, of_function, &lines, test, nodes);
        }
    }

    /// Adds the plans for a call. `lines` are the conditions of its faults.
    fn add_call(&mut self, call: &Call, number: usize, lines: &str, test: Option<&str>, nodes: usize) {
        let cluster = call.cluster.unwrap_or_default();
        let of_cluster = if cluster > 0 { format!(" of cluster {cluster}") } else { String::new() };
        let of_test = test.map(|test| format!(" in {test}")).unwrap_or_default();
        let name = format!("{} #{number}{of_cluster}{of_test}", call.function);
        let turn = *self.turns.entry(call.function.clone()).and_modify(|turn| *turn += 1).or_default();
        for failure in FailureKind::ALL.into_iter().filter(|failure| self.selection.has_failure(*failure)) {
            let actions = failure.actions(call, nodes);
            if actions.is_empty()
                || (failure.is_once_for_function()
                    && !self.served.insert((call.function.clone(), failure))
                    && !self.selection.thorough)
            {
                continue;
            }
            for (code, action) in actions {
                let plan = Plan {
                    name: format!(
                        "{name}: {failure}{}",
                        code.map(|code| format!(" {code}")).unwrap_or_default()
                    ),
                    call: name.clone(),
                    place: self.calls - 1,
                    function: call.function.clone(),
                    mechanism: call.mechanism.clone(),
                    key: call.key.clone(),
                    failure,
                    code: code.map(str::to_owned),
                    test: test.map(str::to_owned),
                    cluster,
                    text: format!("{lines}{action}\n"),
                };
                self.plans
                    .push(((failure.round(), turn, functions::priority(&call.function), plan.place), plan));
            }
        }
    }

    /// Returns the plans.
    pub fn finish(mut self) -> Plans {
        // The failures that mostly test the module come after the codes.
        self.plans.sort_by_key(|(rank, plan)| (rank.0, plan.failure > FailureKind::Code, *rank));
        let tries_all = self.selection.thorough || self.selection.failures.contains(&FailureKind::Code);
        let mut probes = HashSet::new();
        let (required, optional) = self.plans.into_iter().map(|(_, plan)| plan).partition(|plan| {
            if plan.failure == FailureKind::Code && probes.len() < CODE_PROBES {
                probes.insert(plan.place);
            }
            plan.failure != FailureKind::Code || tries_all || probes.contains(&plan.place)
        });
        Plans { required, optional, is_cut: self.calls > MAX_CALLS }
    }
}

impl<'a> Conditions<'a> {
    /// Uses more conditions if the order of the calls can change, so that a plan still meets a call of the same kind.
    fn of(baselines: &'a [Recording]) -> Self {
        let first = &baselines[0];
        let has_threads = first.has_threads();
        if !has_threads && baselines.iter().all(|other| other.outline() == first.outline()) {
            return Self::default();
        }
        let labels = baselines.iter().map(|recording| {
            let labels = recording.counted().filter_map(|call| call.key.as_deref());
            labels.filter(|label| (1..LONGEST_LABEL).contains(&label.len())).collect::<BTreeSet<_>>()
        });
        Self {
            has_mechanism: true,
            // If sessions do other work each time, the named one may never make the call.
            has_session: has_threads
                && baselines.len() > 1
                && baselines.iter().all(|other| other.sessions() == first.sessions()),
            labels: labels.reduce(|all, more| &all & &more).unwrap_or_default(),
        }
    }

    /// Returns the values of the conditions for a call: its process and session, its mechanism, and its key.
    fn values<'c>(&self, call: &'c Call) -> (Option<(u64, u64)>, Option<&'c str>, Option<&'c str>) {
        (
            call.process_number.zip(call.session_number).filter(|_| self.has_session),
            call.mechanism.as_deref().filter(|name| self.has_mechanism && name.starts_with("CKM_")),
            call.key.as_deref().filter(|label| self.labels.contains(label)),
        )
    }

    fn lines(&self, call: &Call) -> String {
        let (session, mechanism, key) = self.values(call);
        let lines = [
            session.map(|(process, session)| format!("process = {process}\nsession = {session}\n")),
            mechanism.map(|mechanism| format!("mechanism = {}\n", toml::Value::from(mechanism))),
            key.map(|key| format!("key = {}\n", toml::Value::from(key))),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// Returns the calls that a plan can fail, with their places and groups.
fn groups(recording: &Recording) -> impl Iterator<Item = (usize, &Call, Group)> {
    // Threads take turns in another order each time, but the order in a session stays.
    let mut latest = HashMap::new();
    let counted = recording.calls.iter().enumerate().filter(|(_, call)| call.cluster.is_some());
    counted.map(move |(at, call)| {
        let before = latest.insert((call.process, call.arguments.session), &call.function);
        let group = Group {
            program: call.program.clone(),
            function: call.function.clone(),
            mechanism: call.mechanism.clone(),
            class: call.class(),
            attributes: call.read_attributes().to_vec(),
            result: call.result.clone(),
            before: before.cloned(),
        };
        (at, call, group)
    })
}

/// Returns two numbers for the place of each call: among the calls of its function, and among those that meet its conditions.
fn numbers(recording: &Recording, conditions: &Conditions<'_>) -> HashMap<usize, (usize, usize)> {
    let mut calls: Vec<_> =
        recording.calls.iter().enumerate().filter(|(_, call)| call.cluster.is_some()).collect();
    // Plans count calls when they begin, and the recording has them when they end.
    calls.sort_by_key(|(_, call)| call.nth);
    let mut counts = HashMap::<_, usize>::new();
    let mut numbers = HashMap::new();
    for (at, call) in calls {
        let (session, mechanism, key) = conditions.values(call);
        // A fault with fewer conditions counts this call, too.
        let subsets = (0..8).map(|bits| {
            (
                session.filter(|_| bits & 1 != 0),
                mechanism.filter(|_| bits & 2 != 0),
                key.filter(|_| bits & 4 != 0),
            )
        });
        for values in subsets.collect::<BTreeSet<_>>() {
            *counts.entry((call.cluster, &call.function, values)).or_default() += 1;
        }
        let count = |values| counts[&(call.cluster, &call.function, values)];
        numbers.insert(at, (count((None, None, None)), count((session, mechanism, key))));
    }
    numbers
}
