//! Compares the token and the files after a run.

use std::collections::{BTreeMap, BTreeSet};

use super::{Difference, Strictness, tally};
use crate::{FileState, Object, State};

/// A text that is this many bytes shorter has lost a block of a cipher.
const BLOCK: u64 = 16;
/// The [`Difference::cause`] of objects that the baseline lacks.
pub(crate) const EXTRA_OBJECTS: &str = "too many objects";

/// The objects and files that all baselines leave. What varies isn't compared, since any run can lie outside the range so far.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedState {
    /// The objects whose labels are always the same.
    objects: BTreeMap<Object, usize>,
    /// How many objects of each class there are; `None` if that varies. Some programs give their keys random labels.
    classes: BTreeMap<String, Option<usize>>,
    /// The files with the smallest size that they had, and with their hashes if these are always the same.
    files: BTreeMap<String, FileState>,
    /// The files that any baseline deletes or empties.
    lost_files: BTreeSet<String>,
}

impl ExpectedState {
    pub(super) fn new(state: &State) -> Self {
        let results = state.files.iter().filter(|(path, _)| !is_log(path));
        Self {
            objects: tally(state.objects.iter().cloned()),
            classes: classes(state).into_iter().map(|(class, count)| (class, Some(count))).collect(),
            files: results.map(|(path, file)| (path.clone(), *file)).collect(),
            lost_files: state.lost_files.clone(),
        }
    }

    pub(super) fn add(&mut self, state: &State) {
        self.lost_files.extend(state.lost_files.iter().cloned());
        let counts = classes(state);
        for class in counts.keys() {
            self.classes.entry(class.clone()).or_default();
        }
        for (class, count) in &mut self.classes {
            count.take_if(|count| counts.get(class) != Some(count));
        }
        let present = tally(state.objects.iter());
        self.objects.retain(|object, count| {
            present.get(object) == Some(count) && self.classes[&object.class].is_some()
        });
        self.files.retain(|path, file| {
            let Some(other) = state.files.get(path) else { return false };
            let (small, large) = (file.size.min(other.size), file.size.max(other.size));
            // If the size varies much, the file must only have some content.
            let size = if large > small + small / 8 + BLOCK { small.min(1) } else { small };
            *file = FileState { size, hashes: file.hashes.filter(|_| file.hashes == other.hashes) };
            true
        });
    }

    /// Returns the objects that a state has beyond the baseline's, as a phrase such as `a private key "tls" and 2 certificates`.
    pub(crate) fn extra_objects(
        &self,
        state: &State,
        counts: impl Fn(&Object) -> bool,
    ) -> Option<Difference> {
        let state = &State {
            objects: state.objects.iter().filter(|object| counts(object)).cloned().collect(),
            ..State::default()
        };
        let present = tally(state.objects.iter());
        let phrase = |(class, count): (String, usize)| {
            let most = self.classes.get(&class).copied().unwrap_or(Some(0))?;
            let is_new = |(object, count): &(&&Object, &usize)| {
                object.class == class && self.objects.get(object).is_none_or(|usual| usual < count)
            };
            // Among random labels, nobody knows which one is too many.
            let new =
                present.iter().find(is_new).filter(|(object, _)| !self.varies() && !object.label.is_empty());
            match (count.saturating_sub(most), new) {
                (0, _) => None,
                (1, Some((object, _))) => Some(format!("a {class} \"{}\"", object.label)),
                (1, None) => Some(format!("a {class}")),
                (more, _) => Some(crate::report::count(more, &class)),
            }
        };
        let phrases: Vec<String> = classes(state).into_iter().filter_map(phrase).collect();
        (!phrases.is_empty())
            .then(|| Difference::new(phrases.join(" and "), EXTRA_OBJECTS).uncertain_if(self.varies()))
    }

    /// Returns the objects that a state lacks, and its files that are missing, empty or short.
    pub(crate) fn missing(&self, state: &State) -> Vec<Difference> {
        let mut missing = self.missing_objects(state);
        for (path, expected) in &self.files {
            let (text, cause) = match state.files.get(path) {
                None => (format!("it didn't write {path}"), "a file is missing"),
                Some(file) if file.size == 0 && expected.size > 0 => {
                    (format!("{path} is empty"), "a file is short")
                }
                // Signatures and certificates vary by some bytes.
                Some(file) if file.size < expected.size / 2 => (
                    format!("{path} has {} bytes instead of {}", file.size, expected.size),
                    "a file is short",
                ),
                Some(_) => continue,
            };
            missing.push(Difference::new(text, cause).uncertain_if(expected.hashes.is_none()));
        }
        missing
    }

    /// Returns the files and objects that exist before and after a baseline, and that a run has destroyed.
    pub(crate) fn destroyed(&self, state: &State) -> Vec<Difference> {
        let files = state.lost_files.difference(&self.lost_files).filter(|path| !is_log(path)).map(|path| {
            let now = if state.files.contains_key(path) { "empty" } else { "gone" };
            Difference::new(format!("the earlier {path} is {now}"), "a file is destroyed")
        });
        let (present, counts) = (tally(&state.objects), classes(state));
        let earlier = tally(state.earlier_objects.iter().map(|object| &object.class));
        // If the number stays, the replacement exists and only lacks its name.
        let objects = state.earlier_objects.iter().filter(|object| {
            self.objects.contains_key(object)
                && !present.contains_key(object)
                && counts.get(&object.class) < earlier.get(&object.class)
        });
        let gone =
            |object| Difference::new(format!("{} is gone", named_object(object)), "an object is destroyed");
        files.chain(objects.map(gone)).collect()
    }

    /// Returns the files whose content is always the same, but not in this state.
    pub(crate) fn changed_files(&self, state: &State, strictness: Strictness) -> Vec<Difference> {
        let changed = self.files.iter().filter(|(path, expected)| {
            // A longer file may be a log with a line about the error. `missing` has the short ones.
            let sizes = (expected.size / 2).max(1)..=expected.size;
            let Some(file) = state.files.get(*path).filter(|file| sizes.contains(&file.size)) else {
                return false;
            };
            file.hashes.zip(expected.hashes).is_some_and(|(has, usual)| match strictness {
                Strictness::Exact => has.whole != usual.whole,
                Strictness::Tolerant => has.data != usual.data || file.size + BLOCK <= expected.size,
            })
        });
        let differs =
            |path| Difference::new(format!("{path} has other content"), "a file differs").uncertain_if(true);
        changed.map(|(path, _)| differs(path)).collect()
    }

    pub(crate) fn missing_objects(&self, state: &State) -> Vec<Difference> {
        let present = tally(state.objects.iter());
        let named =
            self.objects.iter().filter(|(object, count)| present.get(object).is_none_or(|has| has < *count));
        let named: Vec<_> = named.map(|(object, _)| format!("{} is missing", named_object(object))).collect();
        let counts = classes(state);
        let few = self.classes.iter().filter(|(class, usual)| {
            usual.is_some_and(|usual| counts.get(*class).is_none_or(|count| *count < usual))
        });
        let texts = if named.is_empty() {
            few.map(|(class, _)| format!("a {class} is missing")).collect()
        } else {
            named
        };
        texts
            .into_iter()
            .map(|text| Difference::new(text, "an object is missing").uncertain_if(self.varies()))
            .collect()
    }

    /// Reports whether the baselines leave different objects.
    fn varies(&self) -> bool {
        self.classes.values().copied().sum::<Option<usize>>() != Some(self.objects.values().sum())
    }
}

fn named_object(Object { class, label, .. }: &Object) -> String {
    if label.is_empty() { format!("a {class}") } else { format!("the {class} \"{label}\"") }
}

fn classes(state: &State) -> BTreeMap<String, usize> {
    tally(state.objects.iter().map(|object| object.class.clone()))
}

/// Reports whether a file tells about a run instead of being its result. Such files differ after every error.
fn is_log(path: &str) -> bool {
    path.to_ascii_lowercase()
        .split(['/', '.', '_', '-'])
        .any(|word| ["log", "logs", "pid", "lock", "coverage"].contains(&word))
}
