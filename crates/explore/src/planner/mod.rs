//! Makes the plans for the calls of a baseline, and sorts them.

mod conditions;
mod load;
mod order;

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};
use strongroom_model::UnusualAnswer;

use self::conditions::{Conditions, numbers};
pub use self::order::History;
use crate::catalog::{Action, Targets};
use crate::recording::{RecordedCall, Recording};
use crate::{FailureKind, Plan, Selection, digest, functions};

/// The most calls that get plans.
const MAX_CALLS: usize = 10_000;
/// The most calls that get spare plans.
const MAX_SPARE_CALLS: usize = 2000;
/// The number of calls that show whether the command looks at return codes.
const CODE_PROBES: usize = 3;

/// Collects the plans of one command, or of several tests.
#[derive(Debug)]
pub struct Planner<'a> {
    selection: &'a Selection,
    /// What has plans already.
    pub planned: Planned,
    plans: Vec<(Rank, Plan)>,
    spare: Vec<(Rank, Plan)>,
    /// See [`Recording::request_sites`].
    request_sites: HashSet<String>,
}

/// What a planner has seen. An exploration that continues begins with it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Planned {
    /// How many calls each group has, by its digest.
    groups: HashMap<String, usize>,
    /// How many calls of each function have plans.
    turns: HashMap<String, usize>,
    /// The functions or clusters that have a plan for a failure that only one of their calls gets.
    served: HashSet<(String, FailureKind)>,
    /// The calls that show whether the command looks at return codes.
    probes: HashSet<usize>,
    /// The number of calls to which a chosen failure can happen.
    pub calls: usize,
    /// The number of those for which another call of their group stands.
    spare_calls: usize,
}

/// A test of a suite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Test {
    /// Its name.
    pub name: String,
    /// The number of its calls of the chosen functions.
    pub calls: usize,
    /// Whether it makes a kind of call that no earlier test makes.
    pub is_required: bool,
}

/// The plans, in the order in which they run.
#[derive(Debug, Default)]
pub struct Plans {
    /// The plans that always run.
    pub required: Vec<Plan>,
    /// More plans with return codes. They only run if a code has changed a result.
    pub optional: Vec<Plan>,
    /// Plans for the other calls of each group. They get the rest of the budget.
    pub spare: Vec<Plan>,
    /// Whether calls got no plan, because there are too many.
    pub is_cut: bool,
}

/// Calls that a program probably handles with the same code. The first stands for the others.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Group {
    program: Option<String>,
    /// The function, and the place in the program that calls it.
    site: String,
    /// Whether it uses something new.
    can_be_stale: bool,
    /// Which unusual answers it can give.
    answers: [bool; UnusualAnswer::ALL.len()],
    mechanism: Option<String>,
    class: Option<u64>,
    /// The attributes that it reads.
    attributes: Vec<String>,
    result: String,
    /// The function before it in its session.
    before: Option<String>,
}

/// The round, the function's turn, its priority, and the place of the call. So a short budget covers all
/// functions.
type Rank = (u8, usize, u8, usize);

impl Plans {
    /// Checks that no call was left out.
    ///
    /// # Errors
    ///
    /// A message, if there were too many calls.
    pub fn check_limit(&self) -> Result<(), String> {
        if self.is_cut {
            return Err(format!(
                "more than {MAX_CALLS} calls would get plans: leave out --thorough, or choose functions with --calls"
            ));
        }
        Ok(())
    }
}

impl<'a> Planner<'a> {
    /// Begins with no plans.
    pub fn new(selection: &'a Selection) -> Self {
        Self {
            selection,
            planned: Planned::default(),
            plans: Vec::new(),
            spare: Vec::new(),
            request_sites: HashSet::new(),
        }
    }

    /// Returns the tests of a recording that call a chosen function, the required ones first.
    pub fn tests(&self, recording: &Recording) -> Vec<Test> {
        let mut seen = HashSet::new();
        let mut places = HashMap::new();
        let mut tests = Vec::new();
        for (at, _, group) in self.selected(recording) {
            let Some(name) = recording.test_of(at) else { continue };
            let place = *places.entry(name).or_insert_with(|| {
                tests.push(Test { name: name.to_owned(), calls: 0, is_required: self.selection.thorough });
                tests.len() - 1
            });
            tests[place].calls += 1;
            tests[place].is_required |= seen.insert(group);
        }
        tests.sort_by_key(|test| !test.is_required);
        tests
    }

    /// Returns those of [`groups`] that get plans.
    fn selected<'r>(
        &self,
        recording: &'r Recording,
    ) -> impl Iterator<Item = (usize, &'r RecordedCall, Group)> + use<'a, 'r> {
        let selection = self.selection;
        let skips_setup = selection.skips_setup(recording);
        groups(recording).filter(move |(_, call, _)| {
            selection.has_function(&call.function) && !(skips_setup && is_setup(call))
        })
    }

    /// Adds the plans for the calls of the first baseline. The others show what differs by itself. `nodes`
    /// run to the end of a baseline.
    pub fn add(&mut self, baselines: &[Recording], test: Option<&str>, nodes: usize) {
        let Some(recording) = baselines.first() else { return };
        let conditions = Conditions::of(baselines);
        let numbers = numbers(recording, &conditions);
        let mut later = HashMap::new();
        if self.selection.has_server {
            self.request_sites = recording.request_sites();
            for (.., group) in groups(recording) {
                *later.entry(group).or_insert(0) += 1;
            }
        }
        for (at, call, group) in self.selected(recording) {
            if self.failures().all(|failure| failure.spec().actions(call, nodes).is_empty()) {
                continue;
            }
            let members = self.planned.groups.entry(digest(&format!("{group:?}")));
            let member = *members.and_modify(|member| *member += 1).or_default();
            // For a server, the last call stands for its group: by then the server is known to work.
            let member = if self.selection.has_server {
                *later.entry(group).and_modify(|later| *later -= 1).or_default()
            } else {
                member
            };
            let spare_turn = (member > 0 && !self.selection.thorough).then_some(member);
            self.planned.calls += 1;
            self.planned.spare_calls += usize::from(spare_turn.is_some());
            if self.is_cut() || (spare_turn.is_some() && self.planned.spare_calls > MAX_SPARE_CALLS) {
                continue;
            }
            let (of_function, nth) = numbers[&at];
            let lines = format!("{}nth = {nth}\n", conditions.lines(call));
            self.add_call(call, of_function, &lines, test, nodes, spare_turn);
        }
        self.add_loads(recording, test);
    }

    fn add_loads(&mut self, recording: &Recording, test: Option<&str>) {
        for failure in self.failures() {
            let Some(load) = failure.spec().load() else { continue };
            let Some((call, text)) = load::plan(load, recording, self.selection) else { continue };

            let name = full_name(if self.selection.has_server { "requests" } else { "threads" }, call, test);
            let plan = Plan { place: self.planned.calls, text, ..self.plan(call, &name, failure, test) };
            self.plans.push(((failure.round(), 0, 0, plan.place), plan));
        }
    }

    fn failures(&self) -> impl Iterator<Item = FailureKind> + use<'a> {
        let selection = self.selection;
        FailureKind::ALL.into_iter().filter(|failure| selection.has_failure(*failure))
    }

    fn is_cut(&self) -> bool {
        self.planned.calls - self.planned.spare_calls > MAX_CALLS
    }

    /// Adds the plans for a call. `lines` tell it from other calls of its function. A call that isn't the
    /// first of its group has a `spare_turn`.
    fn add_call(
        &mut self,
        call: &RecordedCall,
        number: usize,
        lines: &str,
        test: Option<&str>,
        nodes: usize,
        spare_turn: Option<usize>,
    ) {
        let name = full_name(&format!("{} #{number}", call.function), call, test);
        let turns = &mut self.planned.turns;
        let turn = spare_turn.unwrap_or_else(|| {
            *turns.entry(call.function.clone()).and_modify(|turn| *turn += 1).or_default()
        });

        for failure in self.failures() {
            let actions = failure.spec().actions(call, nodes);
            if actions.is_empty() || !self.is_wanted(failure, call, test, spare_turn.is_some()) {
                continue;
            }

            let lines = if failure.spec().targets == Targets::AllCalls { "" } else { lines };
            for Action { variant, text } in actions {
                let mut plan = self.plan(call, &name, failure, test);
                plan.place = self.planned.calls - 1;
                plan.text = format!("[[fault]]\nfunction = \"{}\"\n{lines}{text}\n", call.function);
                if let Some(variant) = variant {
                    plan.name += &format!(" {variant}");
                    plan.code = is_probe(failure).then(|| variant.to_owned());
                }

                let plans = if spare_turn.is_some() { &mut self.spare } else { &mut self.plans };
                plans.push(((failure.round(), turn, functions::priority(&call.function), plan.place), plan));
            }
        }
    }

    /// Decides whether a call gets a failure that can happen to it.
    fn is_wanted(
        &mut self,
        failure: FailureKind,
        call: &RecordedCall,
        test: Option<&str>,
        is_spare: bool,
    ) -> bool {
        let served = &mut self.planned.served;
        match failure.spec().targets {
            Targets::AllCalls => !is_spare && served.insert((full_name("", call, test), failure)),
            _ if is_spare => failure.round() == 1 || self.selection.failures.contains(&failure),
            Targets::EachFunction => {
                served.insert((call.function.clone(), failure)) || self.selection.thorough
            }
            Targets::EachGroup | Targets::Probes => true,
            Targets::WholeRun => false,
        }
    }

    /// Returns a plan without its place and its text.
    fn plan(&self, call: &RecordedCall, name: &str, failure: FailureKind, test: Option<&str>) -> Plan {
        Plan {
            name: format!("{name}: {failure}"),
            call: name.to_owned(),
            place: 0,
            function: call.function.clone(),
            mechanism: call.mechanism.clone(),
            key: call.key.clone(),
            caller: call.stack().caller().cloned(),
            at_start: self.selection.has_server && !self.request_sites.contains(&call.site()),
            failure,
            code: None,
            test: test.map(str::to_owned),
            cluster: call.cluster.unwrap_or_default(),
            text: String::new(),
        }
    }

    /// Returns the plans that were added since the last time.
    pub fn finish(&mut self) -> Plans {
        self.plans.sort_by_key(|(rank, plan)| {
            (rank.0, plan.failure.spec().targets == Targets::EachFunction, *rank)
        });
        let tries_all = self.selection.thorough || self.selection.failures.iter().copied().any(is_probe);
        let probes = &mut self.planned.probes;
        let (required, optional) = self.plans.drain(..).map(|(_, plan)| plan).partition(|plan| {
            if is_probe(plan.failure) && probes.len() < CODE_PROBES {
                probes.insert(plan.place);
            }
            !is_probe(plan.failure) || tries_all || probes.contains(&plan.place)
        });
        self.spare.sort_by_key(|(rank, _)| *rank);
        let spare = self.spare.drain(..).map(|(_, plan)| plan).collect();
        Plans { required, optional, spare, is_cut: self.is_cut() }
    }
}

impl Selection {
    /// Returns whether a recording has calls of `softhsm2-util` that get no plans. A suite that was written
    /// for SoftHSM prepares its tokens with that tool, and can't use `--setup` without an edit.
    pub fn skips_setup(&self, recording: &Recording) -> bool {
        let calls = &recording.calls;
        !self.thorough && self.calls.is_empty() && calls.iter().any(is_setup) && !calls.iter().all(is_setup)
    }
}

/// Adds a call's cluster and test to a name.
fn full_name(name: &str, call: &RecordedCall, test: Option<&str>) -> String {
    let cluster = call.cluster.unwrap_or_default();
    let of_cluster = if cluster > 0 { format!(" of cluster {cluster}") } else { String::new() };
    let of_test = test.map(|test| format!(" in {test}")).unwrap_or_default();
    format!("{name}{of_cluster}{of_test}")
}

fn is_probe(failure: FailureKind) -> bool {
    failure.spec().targets == Targets::Probes
}

fn is_setup(call: &RecordedCall) -> bool {
    call.program.as_deref() == Some("softhsm2-util")
}

/// Returns the calls that a plan can fail, with their places and groups.
fn groups(recording: &Recording) -> impl Iterator<Item = (usize, &RecordedCall, Group)> {
    // Threads take turns in another order each time, but the order in a session stays.
    let mut latest = HashMap::new();
    let counted = recording.calls.iter().enumerate().filter(|(_, call)| call.cluster.is_some());
    counted.map(move |(at, call)| {
        let before = latest.insert((call.process, call.arguments.session), &call.function);
        let group = Group {
            program: call.program.clone(),
            site: call.site(),
            can_be_stale: call.if_stale.is_some(),
            answers: UnusualAnswer::ALL.map(|answer| call.can_answer(answer)),
            mechanism: call.mechanism.clone(),
            class: call.class(),
            attributes: call.read_attributes().to_vec(),
            result: call.result.clone(),
            before: before.cloned(),
        };
        (at, call, group)
    })
}
