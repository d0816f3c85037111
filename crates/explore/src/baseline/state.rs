//! Compares the token objects and files after a run with those after the *baselines*, the runs without a
//! fault.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_text::format::pluralize;

use super::{Difference, Strictness};
use crate::collections::tally;
use crate::{FileState, Object, State};

/// The block length of AES. A file that is this many bytes shorter than expected may have lost a whole block.
const CIPHER_BLOCK_LEN: u64 = 16;
/// The [`Difference::rule`] for objects that the baselines don't have.
pub(crate) const EXTRA_OBJECTS: &str = "too many objects";

/// The objects and files that all baselines leave behind. Anything that varies between the baselines isn't
/// compared, because a later run can fall outside the range seen so far.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedState {
    /// The objects that have the same label and count in all baselines.
    objects: BTreeMap<Object, usize>,
    /// The number of objects in each class, or `None` if it varies. These counts also cover objects with
    /// random labels.
    class_counts: BTreeMap<String, Option<usize>>,
    /// Each file's minimum size, and its hashes if they are the same in all baselines.
    files: BTreeMap<String, FileState>,
    /// The files that any baseline deletes or empties.
    lost_files: BTreeSet<String>,
}

impl ExpectedState {
    pub(super) fn new(state: &State) -> Self {
        let class_counts = count_classes(&state.objects);
        let files = state.files.iter().filter(|(path, _)| !is_log(path));

        Self {
            objects: tally(state.objects.iter().cloned()),
            class_counts: class_counts.into_iter().map(|(class, count)| (class, Some(count))).collect(),
            files: files.map(|(path, file)| (path.clone(), *file)).collect(),
            lost_files: state.lost_files.clone(),
        }
    }

    /// Drops the expectations that the state after another baseline contradicts.
    pub(super) fn add(&mut self, state: &State) {
        let class_counts = count_classes(&state.objects);
        // A class that earlier baselines didn't have gets the count `None`, because its count varies.
        for class in class_counts.keys() {
            self.class_counts.entry(class.clone()).or_default();
        }
        for (class, expected) in &mut self.class_counts {
            expected.take_if(|expected| class_counts.get(class) != Some(expected));
        }

        let present = tally(&state.objects);
        self.objects.retain(|object, count| {
            present.get(object) == Some(count) && self.class_counts[&object.class].is_some()
        });

        self.lost_files.extend(state.lost_files.iter().cloned());
        self.files.retain(|path, expected| {
            let Some(file) = state.files.get(path) else { return false };
            *expected = common_file_state(*expected, *file);
            true
        });
    }

    /// Finds the objects that a state has in addition to the expected ones. Only objects that satisfy
    /// `is_relevant` count. The difference's text is a phrase such as
    /// `a private key "tls" and 2 certificates`.
    pub(crate) fn extra_objects(
        &self,
        state: &State,
        is_relevant: impl Fn(&Object) -> bool,
    ) -> Option<Difference> {
        let objects: Vec<_> = state.objects.iter().filter(|object| is_relevant(object)).cloned().collect();

        let mut phrases = Vec::new();
        for (class, present) in count_classes(&objects) {
            let expected = match self.class_counts.get(&class) {
                Some(Some(count)) => *count,
                // The count varies between the baselines, so it can't be compared.
                Some(None) => continue,
                // No baseline has an object of this class.
                None => 0,
            };
            match present.saturating_sub(expected) {
                0 => {}
                1 => phrases.push(self.describe_extra_object(&class, &objects)),
                extra => phrases.push(pluralize(extra, &class)),
            }
        }

        if phrases.is_empty() {
            return None;
        }
        Some(Difference::new(phrases.join(" and "), EXTRA_OBJECTS).uncertain_if(self.objects_vary()))
    }

    /// Names the one object of a class that the baselines don't have.
    fn describe_extra_object(&self, class: &str, objects: &[Object]) -> String {
        let extra = tally(objects).into_iter().find(|(object, count)| {
            object.class == class && self.objects.get(object).is_none_or(|expected| expected < count)
        });

        match extra {
            // Show the label only if labels are stable. With random labels, any object could be the extra
            // one.
            Some((object, _)) if !self.objects_vary() && !object.label.is_empty() => {
                format!("a {class} \"{}\"", object.label)
            }
            _ => format!("a {class}"),
        }
    }

    /// Returns the objects that are missing from a state, and the files that are missing, empty or too short.
    pub(crate) fn missing(&self, state: &State) -> Vec<Difference> {
        let mut missing = self.missing_objects(state);

        for (path, expected) in &self.files {
            let (text, rule) = match state.files.get(path) {
                None => (format!("it didn't write {path}"), "a file is missing"),
                Some(file) if file.size == 0 && expected.size > 0 => {
                    (format!("{path} is empty"), "a file is short")
                }
                // Only half of the size is required, because the lengths of signatures and certificates vary.
                Some(file) if file.size < expected.size / 2 => (
                    format!("{path} has {} bytes instead of {}", file.size, expected.size),
                    "a file is short",
                ),
                Some(_) => continue,
            };
            // If the content isn't known to be the same in all baselines, chance could explain the
            // difference.
            missing.push(Difference::new(text, rule).uncertain_if(expected.hashes.is_none()));
        }
        missing
    }

    /// Returns the objects that are missing from a state: by label if possible, and otherwise by class.
    pub(crate) fn missing_objects(&self, state: &State) -> Vec<Difference> {
        let mut messages = Vec::new();

        let present = tally(&state.objects);
        for (object, expected) in &self.objects {
            if present.get(object).is_none_or(|count| count < expected) {
                messages.push(format!("{} is missing", describe_object(object)));
            }
        }

        if messages.is_empty() {
            let present = count_classes(&state.objects);
            for (class, expected) in &self.class_counts {
                if let Some(expected) = expected
                    && present.get(class).is_none_or(|count| count < expected)
                {
                    messages.push(format!("a {class} is missing"));
                }
            }
        }

        messages
            .into_iter()
            .map(|text| Difference::new(text, "an object is missing").uncertain_if(self.objects_vary()))
            .collect()
    }

    /// Returns the files and objects that existed before a run and that the run destroyed, although the
    /// baselines keep them.
    pub(crate) fn destroyed(&self, state: &State) -> Vec<Difference> {
        let mut destroyed = Vec::new();

        for path in state.lost_files.difference(&self.lost_files).filter(|path| !is_log(path)) {
            let now = if state.files.contains_key(path) { "empty" } else { "gone" };
            destroyed.push(Difference::new(format!("the earlier {path} is {now}"), "a file is destroyed"));
        }

        let present = tally(&state.objects);
        let counts_before = count_classes(&state.earlier_objects);
        let counts_after = count_classes(&state.objects);
        for object in &state.earlier_objects {
            // If the class has as many objects as before, the object was replaced by one with another label,
            // which doesn't count as destroying it.
            let has_fewer = counts_after.get(&object.class) < counts_before.get(&object.class);
            if self.objects.contains_key(object) && !present.contains_key(object) && has_fewer {
                let text = format!("{} is gone", describe_object(object));
                destroyed.push(Difference::new(text, "an object is destroyed"));
            }
        }
        destroyed
    }

    /// Returns the files whose content is the same in all baselines, but different in this state.
    pub(crate) fn changed_files(&self, state: &State, strictness: Strictness) -> Vec<Difference> {
        let mut changed = Vec::new();
        for (path, expected) in &self.files {
            if state.files.get(path).is_some_and(|file| has_other_content(file, expected, strictness)) {
                let text = format!("{path} has different content");
                changed.push(Difference::new(text, "a file differs").uncertain());
            }
        }
        changed
    }

    /// Reports whether the labels or the number of objects differ between the baselines.
    fn objects_vary(&self) -> bool {
        // `self.objects` has only the objects with stable labels. If nothing varies, that is all of them.
        let total: Option<usize> = self.class_counts.values().copied().sum();
        total != Some(self.objects.values().sum())
    }
}

/// Returns what can be expected of a file that two baselines have written.
fn common_file_state(first: FileState, second: FileState) -> FileState {
    let min_size = first.size.min(second.size);
    let max_size = first.size.max(second.size);

    // Sizes may differ by an eighth plus one block. Beyond that, the file is only required to be nonempty.
    let varies_widely = max_size > min_size + min_size / 8 + CIPHER_BLOCK_LEN;
    FileState {
        size: if varies_widely { min_size.min(1) } else { min_size },
        hashes: if first.hashes == second.hashes { first.hashes } else { None },
    }
}

fn has_other_content(file: &FileState, expected: &FileState, strictness: Strictness) -> bool {
    // Files outside this range aren't compared here. A longer file may be a log with an extra line about the
    // error, and `ExpectedState::missing` already reports a much shorter file.
    let compared_sizes = (expected.size / 2).max(1)..=expected.size;
    if !compared_sizes.contains(&file.size) {
        return false;
    }

    let (Some(hashes), Some(expected_hashes)) = (file.hashes, expected.hashes) else { return false };
    match strictness {
        Strictness::Exact => hashes.whole != expected_hashes.whole,
        Strictness::Tolerant => {
            hashes.data != expected_hashes.data || file.size + CIPHER_BLOCK_LEN <= expected.size
        }
    }
}

fn describe_object(Object { class, label, .. }: &Object) -> String {
    if label.is_empty() { format!("a {class}") } else { format!("the {class} \"{label}\"") }
}

fn count_classes(objects: &[Object]) -> BTreeMap<String, usize> {
    tally(objects.iter().map(|object| object.class.clone()))
}

/// Reports whether a path looks like a log or a similar by-product. Such files differ after every error, so
/// they aren't compared.
fn is_log(path: &str) -> bool {
    path.to_ascii_lowercase()
        .split(['/', '.', '_', '-'])
        .any(|word| ["log", "logs", "pid", "lock", "coverage"].contains(&word))
}
