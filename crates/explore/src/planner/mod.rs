//! Creates the fault plans for the calls of a *baseline*, a run of the command without faults.
//!
//! Similar calls form a [`Group`]. One representative of each group gets a plan for every failure that can
//! happen to it. The other calls of the group get *spare* plans, which only run if time is left.

mod conditions;
mod load;
mod order;

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};
use strongroom_model::UnusualAnswer;

use self::conditions::{CallNumbers, Conditions, call_numbers};
pub use self::order::History;
use crate::catalog::{Action, Targets};
use crate::recording::{RecordedCall, Recording};
use crate::{FailureKind, MAIN_CLUSTER, Plan, Selection, digest, functions};

/// The maximum number of calls that get plans, not counting spare plans.
const MAX_CALLS: usize = 10_000;
/// The maximum number of calls that get spare plans.
const MAX_SPARE_CALLS: usize = 2000;
/// The number of sample calls that are tried with several return codes, to see whether the code matters.
const MAX_SAMPLE_CALLS: usize = 3;

/// Collects the plans for one command, or for several tests.
#[derive(Debug)]
pub struct Planner<'a> {
    selection: &'a Selection,
    /// What has been planned so far. Assign the state of an earlier planner to continue its work.
    pub state: PlannerState,
    plans: Vec<(Rank, Plan)>,
    spare: Vec<(Rank, Plan)>,
    /// The call sites that a server uses for requests. It uses all other sites only at startup.
    request_sites: HashSet<String>,
}

/// The counters that a planner carries from one test to the next. They are saved in `exploration.json`, so
/// that a resumed exploration doesn't plan the same groups again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PlannerState {
    /// For the hash of each [`Group`], the index within that group of its latest call.
    groups: HashMap<String, usize>,
    /// For each function, the [`Rank::occurrence`] of its latest call that got plans.
    #[serde(rename = "turns")]
    occurrences: HashMap<String, usize>,
    /// The failures that need only one plan for each function or cluster, and have that plan already. The
    /// string is the function's name or the [`name_qualifier`], respectively.
    #[serde(rename = "served")]
    covered: HashSet<(String, FailureKind)>,
    /// The [`Plan::place`] of each sample call. See [`Targets::Samples`].
    #[serde(rename = "probes")]
    samples: HashSet<usize>,
    /// The number of calls to which any selected failure can happen.
    pub calls: usize,
    /// How many of `calls` are represented by another call of their group.
    spare_calls: usize,
}

/// A test of a suite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Test {
    /// The name that the test runner reported.
    pub name: String,
    /// How many times the test calls the selected functions.
    pub calls: usize,
    /// Whether the test must be explored, normally because it makes a kind of call that no earlier test
    /// makes.
    pub is_required: bool,
}

/// The plans of an exploration. Each list is in the order in which its plans run.
#[derive(Debug, Default)]
pub struct Plans {
    /// The plans that always run.
    pub required: Vec<Plan>,
    /// Further plans with return codes, which only run if the command treats the codes differently.
    pub optional: Vec<Plan>,
    /// Plans for the remaining calls of each group, which run as long as the time budget lasts.
    pub spare: Vec<Plan>,
    /// Whether some calls got no plan because there are too many calls.
    pub exceeds_limit: bool,
}

/// The properties shared by calls that a program probably handles with the same code.
///
/// [`PlannerState::groups`] saves a hash of this type's `Debug` output, so the field names must not change.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Group {
    program: Option<String>,
    /// The function and its call site.
    site: String,
    /// Whether the call uses an AWS resource that the same run has created.
    can_be_stale: bool,
    /// For each kind of valid but unusual response, whether a fault can give it to the call.
    answers: [bool; UnusualAnswer::ALL.len()],
    mechanism: Option<String>,
    class: Option<u64>,
    /// The attributes that the call reads.
    attributes: Vec<String>,
    /// The call's return code.
    result: String,
    /// The function of the previous call in the same session.
    before: Option<String>,
}

/// The sort key of a plan. Within a round, every function fails once before any function fails twice, so even
/// a short budget covers all functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// See [`FailureKind::round`].
    round: u8,
    /// How many earlier calls of the function have plans. For a spare plan, the call's index in its group.
    occurrence: usize,
    /// See [`functions::priority`].
    priority: u8,
    /// See [`Plan::place`].
    place: usize,
}

/// A call that gets plans.
struct Target<'a> {
    call: &'a RecordedCall,
    /// The call's name in reports, such as `C_Sign #2`.
    name: String,
    /// The TOML lines that select this call among the calls of its function.
    conditions: String,
    test: Option<&'a str>,
    /// The call's index in its group, if another call represents the group and this call gets spare plans.
    spare_index: Option<usize>,
}

/// The selection has more calls than the planner creates plans for.
#[derive(Debug, thiserror::Error)]
#[error("more than {MAX_CALLS} calls would get plans: omit --thorough, or select functions with --calls")]
pub struct TooManyCallsError;

impl Plans {
    /// Checks that no call was left without plans.
    ///
    /// # Errors
    ///
    /// Fails if there were too many calls.
    pub fn check_limit(&self) -> Result<(), TooManyCallsError> {
        if self.exceeds_limit {
            return Err(TooManyCallsError);
        }
        Ok(())
    }
}

impl<'a> Planner<'a> {
    /// Creates a planner for the selected calls and failures.
    pub fn new(selection: &'a Selection) -> Self {
        Self {
            selection,
            state: PlannerState::default(),
            plans: Vec::new(),
            spare: Vec::new(),
            request_sites: HashSet::new(),
        }
    }

    /// Returns the tests in a recording that call a selected function, the required tests first.
    pub fn tests(&self, recording: &Recording) -> Vec<Test> {
        let mut seen_groups = HashSet::new();
        let mut test_indexes = HashMap::new();
        let mut tests = Vec::new();

        for (call_index, _, group) in self.selected_calls(recording) {
            let Some(name) = recording.test_of(call_index) else { continue };
            let index = *test_indexes.entry(name).or_insert_with(|| {
                tests.push(Test { name: name.to_owned(), calls: 0, is_required: self.selection.thorough });
                tests.len() - 1
            });

            let is_new_group = seen_groups.insert(group);
            tests[index].calls += 1;
            tests[index].is_required |= is_new_group;
        }

        tests.sort_by_key(|test| !test.is_required);
        tests
    }

    /// Adds the plans for the calls of the first baseline. The other baselines only show what varies between
    /// runs. `node_count` is the number of nodes that were still running at the end of the baseline.
    pub fn add(&mut self, baselines: &[Recording], test: Option<&str>, node_count: usize) {
        let Some(recording) = baselines.first() else { return };
        let conditions = Conditions::new(baselines);
        let numbers = call_numbers(recording, &conditions);

        // Only a server needs the size of each group. See `count_call`.
        let mut remaining_in_group = HashMap::new();
        if self.selection.has_server {
            self.request_sites = recording.request_sites();
            for (.., group) in grouped_calls(recording) {
                *remaining_in_group.entry(group).or_insert(0) += 1;
            }
        }

        for (index, call, group) in self.selected_calls(recording) {
            if self.failures().all(|failure| failure.spec().actions(call, node_count).is_empty()) {
                continue;
            }

            let spare_index = self.count_call(group, &mut remaining_in_group);
            if self.exceeds_limit() || (spare_index.is_some() && self.state.spare_calls > MAX_SPARE_CALLS) {
                continue;
            }

            let CallNumbers { among_function, among_selected } = numbers[&index];
            let target = Target {
                call,
                name: format!("{} #{among_function}{}", call.function, name_qualifier(call, test)),
                conditions: format!("{}nth = {among_selected}\n", conditions.to_toml(call)),
                test,
                spare_index,
            };
            self.add_call_plans(&target, node_count);
        }

        self.add_load_plans(recording, test);
    }

    /// Returns the plans that were added since the last call of this method.
    pub fn finish(&mut self) -> Plans {
        // Failures with one plan for each function come last in their round, because they mostly test the
        // module and not the program.
        self.plans.sort_by_key(|(rank, plan)| {
            (rank.round, plan.failure.spec().targets == Targets::EachFunction, *rank)
        });
        self.spare.sort_by_key(|(rank, _)| *rank);

        let mut plans = Plans { exceeds_limit: self.exceeds_limit(), ..Plans::default() };
        plans.spare.extend(self.spare.drain(..).map(|(_, plan)| plan));

        // Only the first few calls, the *samples*, must be tried with several return codes. For all other
        // calls these plans are optional, unless the user has requested them.
        let tries_all_codes =
            self.selection.thorough || self.selection.failures.iter().copied().any(is_sampled);
        let samples = &mut self.state.samples;
        for (_, plan) in self.plans.drain(..) {
            if is_sampled(plan.failure) && samples.len() < MAX_SAMPLE_CALLS {
                samples.insert(plan.place);
            }
            if !is_sampled(plan.failure) || tries_all_codes || samples.contains(&plan.place) {
                plans.required.push(plan);
            } else {
                plans.optional.push(plan);
            }
        }
        plans
    }

    /// Returns the items of [`grouped_calls`] that the user's options select.
    fn selected_calls<'r>(
        &self,
        recording: &'r Recording,
    ) -> impl Iterator<Item = (usize, &'r RecordedCall, Group)> + use<'a, 'r> {
        let selection = self.selection;
        let skips_setup = selection.skips_setup(recording);
        grouped_calls(recording).filter(move |(_, call, _)| {
            selection.includes_function(&call.function) && !(skips_setup && is_setup(call))
        })
    }

    fn failures(&self) -> impl Iterator<Item = FailureKind> + use<'a> {
        let selection = self.selection;
        FailureKind::ALL.into_iter().filter(|failure| selection.includes_failure(*failure))
    }

    /// Counts the next call of a group, and returns its [`Target::spare_index`].
    fn count_call(&mut self, group: Group, remaining_in_group: &mut HashMap<Group, usize>) -> Option<usize> {
        let latest = self.state.groups.entry(digest(&format!("{group:?}")));
        let mut index = *latest.and_modify(|index| *index += 1).or_default();

        // A server's calls are indexed from the end, so that the last call represents its group. A fault then
        // hits a server that has already served requests.
        if self.selection.has_server {
            index = *remaining_in_group.entry(group).and_modify(|remaining| *remaining -= 1).or_default();
        }

        self.state.calls += 1;
        if index == 0 || self.selection.thorough {
            return None;
        }
        self.state.spare_calls += 1;
        Some(index)
    }

    fn exceeds_limit(&self) -> bool {
        self.state.calls - self.state.spare_calls > MAX_CALLS
    }

    /// Adds a plan for each selected failure that can happen to the most recently counted call.
    fn add_call_plans(&mut self, target: &Target<'_>, node_count: usize) {
        let call = target.call;
        let place = self.state.calls - 1;
        let priority = functions::priority(&call.function);
        let occurrence = target.spare_index.unwrap_or_else(|| {
            let latest = self.state.occurrences.entry(call.function.clone());
            *latest.and_modify(|occurrence| *occurrence += 1).or_default()
        });

        for failure in self.failures() {
            let actions = failure.spec().actions(call, node_count);
            if actions.is_empty() || !self.claim_failure(failure, target) {
                continue;
            }

            let rank = Rank { round: failure.round(), occurrence, priority, place };
            // Without conditions, the fault hits every call of the function.
            let conditions =
                if failure.spec().targets == Targets::AllCalls { "" } else { &target.conditions };
            for Action { name_suffix, text } in actions {
                let text = format!("[[fault]]\nfunction = \"{}\"\n{conditions}{text}\n", call.function);
                let mut plan =
                    Plan { place, text, ..self.base_plan(call, &target.name, failure, target.test) };
                if let Some(suffix) = name_suffix {
                    plan.name += &format!(" {suffix}");
                    // The plans of a sample call differ in their return codes, so the suffix is the code.
                    if is_sampled(failure) {
                        plan.code = Some(suffix.to_owned());
                    }
                }

                let plans = if target.spare_index.is_some() { &mut self.spare } else { &mut self.plans };
                plans.push((rank, plan));
            }
        }
    }

    /// Reports whether a call gets a plan for a failure. If the failure needs only one plan for each function
    /// or cluster, the first call claims that plan, and later calls get none.
    fn claim_failure(&mut self, failure: FailureKind, target: &Target<'_>) -> bool {
        let is_spare = target.spare_index.is_some();
        let covered = &mut self.state.covered;

        match failure.spec().targets {
            Targets::AllCalls => {
                !is_spare && covered.insert((name_qualifier(target.call, target.test), failure))
            }
            // Spare plans only fill leftover time. They are limited to the failures of the first round, and
            // to those that the user has named.
            _ if is_spare => failure.round() == 1 || self.selection.failures.contains(&failure),
            Targets::EachFunction => {
                covered.insert((target.call.function.clone(), failure)) || self.selection.thorough
            }
            Targets::EachGroup | Targets::Samples => true,
            // `add_load_plans` creates these plans.
            Targets::WholeRun => false,
        }
    }

    /// Adds the plans that fail no call, but repeat or overlap the program's work.
    fn add_load_plans(&mut self, recording: &Recording, test: Option<&str>) {
        let place = self.state.calls;
        let subject = if self.selection.has_server { "requests" } else { "threads" };

        for failure in self.failures() {
            let Some(load) = failure.spec().load() else { continue };
            let Some((call, text)) = load::plan(load, recording, self.selection) else { continue };

            let name = format!("{subject}{}", name_qualifier(call, test));
            let plan = Plan { place, text, ..self.base_plan(call, &name, failure, test) };
            self.plans.push((Rank { round: failure.round(), occurrence: 0, priority: 0, place }, plan));
        }
    }

    /// Returns a plan whose `place` and `text` the caller must still set.
    fn base_plan(&self, call: &RecordedCall, name: &str, failure: FailureKind, test: Option<&str>) -> Plan {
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
            cluster: call.cluster.unwrap_or(MAIN_CLUSTER),
            text: String::new(),
        }
    }
}

impl Selection {
    /// Reports whether the calls that `softhsm2-util` makes in this recording get no plans.
    ///
    /// A test suite that was written for SoftHSM prepares its tokens with that tool. Treating those calls as
    /// setup lets such a suite be explored without moving them to `--setup`.
    pub fn skips_setup(&self, recording: &Recording) -> bool {
        let calls = &recording.calls;
        !self.thorough && self.calls.is_empty() && calls.iter().any(is_setup) && !calls.iter().all(is_setup)
    }
}

/// Returns the suffix that names a call's cluster and test, such as ` of cluster 1 in test_sign`. It's empty
/// for the main cluster without `--test`.
fn name_qualifier(call: &RecordedCall, test: Option<&str>) -> String {
    let cluster = call.cluster.unwrap_or(MAIN_CLUSTER);
    let of_cluster = if cluster == MAIN_CLUSTER { String::new() } else { format!(" of cluster {cluster}") };
    let in_test = test.map(|test| format!(" in {test}")).unwrap_or_default();
    format!("{of_cluster}{in_test}")
}

fn is_sampled(failure: FailureKind) -> bool {
    failure.spec().targets == Targets::Samples
}

fn is_setup(call: &RecordedCall) -> bool {
    call.program.as_deref() == Some("softhsm2-util")
}

/// Returns the calls that a plan can fail, each with its index in the recording and its group.
fn grouped_calls(recording: &Recording) -> impl Iterator<Item = (usize, &RecordedCall, Group)> {
    // The previous call is tracked for each session, because threads interleave differently in each run.
    let mut last_functions = HashMap::new();

    recording.indexed_targets().map(move |(index, call)| {
        let before = last_functions.insert(call.session_id(), &call.function);
        let group = Group {
            program: call.program.clone(),
            site: call.site(),
            can_be_stale: call.stale_exception.is_some(),
            answers: UnusualAnswer::ALL.map(|answer| call.can_return(answer)),
            mechanism: call.mechanism.clone(),
            class: call.class(),
            attributes: call.requested_attributes().to_vec(),
            result: call.result.clone(),
            before: before.cloned(),
        };
        (index, call, group)
    })
}
