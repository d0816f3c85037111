//! Verifies that a node's audit log (its *stream*) hasn't changed since the node wrote it.
//!
//! Each record must have a valid MAC, the next sequence number, and the hash of the previous line. The stream
//! must also reach the record that its [`Head`] identifies, and each record that an [`Anchor`] identifies.

use std::collections::BTreeMap;

use strongroom_model::hex;
use strongroom_node::audit::opcode;

use super::MAX_GROUP;
use super::chain::{ChainKey, Hash, Head, INITIAL_HASH, hash, parse_hash};
use super::files::{HEAD_FILE, Stream};
use super::record::Record;
use super::retention::Expiries;
use super::verify_error::VerifyError;

/// The maximum number of problems that a report lists. Further problems are only counted.
const MAX_PROBLEMS: usize = 1000;
/// The text that findings in an export have instead of a file name.
const EXPORT_FILE: &str = "the export";
/// The line number of a finding that doesn't concern a particular line.
const NO_LINE: usize = 0;
/// The line number of a finding in the head file, which has only one line.
const HEAD_LINE: usize = 1;

/// A problem in a stream, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the file; `head` if the problem concerns the end of the stream.
    pub file: String,
    /// The line number, starting at 1; 0 if the problem isn't in a particular line.
    pub line: usize,
    /// The kind of problem.
    pub what: VerifyError,
}

/// The result of verifying one stream.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The name of the stream.
    pub hsm: String,
    /// The number of authentic records.
    pub records: u64,
    /// The sequence number of the first authentic record.
    pub first: Option<u64>,
    /// The last authentic record. If the user stores this anchor elsewhere, a later verification can detect
    /// that the stream was rolled back.
    pub last: Option<Anchor>,
    /// The problems, in the order in which they were found, up to a limit.
    pub problems: Vec<Finding>,
    /// The number of problems that didn't fit into [`Self::problems`].
    pub more: u64,
    /// True if the stream ends with a partial record, which a killed daemon can leave behind. The node never
    /// responded to that record's request.
    pub unfinished: bool,
}

/// A record that a stream must contain, according to the running daemon or an earlier verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// The record's sequence number.
    pub sequence: u64,
    /// The record's hash, in hexadecimal.
    pub hash: String,
}

/// Verifies a stream. Records before the sequence number `from` may be missing, and so may expired records.
/// The stream must contain all `anchors`. If `hsm` is given, it must be the stream's name.
pub fn verify(key: &ChainKey, stream: &Stream, hsm: Option<&str>, from: u64, anchors: &[Anchor]) -> Report {
    let name = hsm.map(str::to_owned).or_else(|| stream.hsm(key)).unwrap_or_default();
    let expiries = Expiries::collect(key, stream.lines().map(|(.., line)| line));
    let from = expiries.first_required(&name, from);

    let expected_name = hsm.map_or_else(|| stream.name_suffix(), str::to_owned);
    let head = StoredHead::open(key, stream.head.as_deref());
    let later_head = stream.later_head.as_ref().and_then(|line| key.open_head(line));

    let mut checker = Checker::new(key, &expected_name, from, anchors, head, later_head);
    for (index, file) in stream.files.iter().enumerate() {
        let is_last = index + 1 == stream.files.len();
        checker.check_file(&file.name, &file.content, is_last);
    }
    checker.finish()
}

/// Verifies each stream in an export, which is the output of [`Stream::export`] for one or more streams. The
/// checks are those of [`verify()`]. `anchors` is keyed by stream name.
///
/// Returns a report for each stream. If some problems can't be attributed to a stream with records, they
/// follow in a last report without a name.
pub fn verify_export(
    key: &ChainKey,
    content: &[u8],
    from: u64,
    anchors: &BTreeMap<String, Vec<Anchor>>,
) -> Vec<Report> {
    let lines = content.split_inclusive(|byte| *byte == b'\n');
    let heads: BTreeMap<String, Head> =
        lines.clone().filter_map(|line| key.open_head(line)).map(|head| (head.hsm.clone(), head)).collect();
    let expiries = Expiries::collect(key, content.split(|byte| *byte == b'\n'));

    let mut checkers: BTreeMap<String, Checker<'_>> = BTreeMap::new();
    let mut unattributed = Report::default();
    for (line_number, line) in (1..).zip(lines) {
        let Some(line) = line.strip_suffix(b"\n") else {
            unattributed.add_problem(EXPORT_FILE, line_number, VerifyError::NoLineEnd);
            continue;
        };
        if key.open_head(line).is_some() {
            continue;
        }

        // A line with an invalid MAC isn't attributed to a stream, because its stream name can't be trusted.
        // The affected stream's checker still finds a gap in the sequence numbers.
        let Some(Record { hsm, .. }) = key.open(line) else {
            unattributed.add_problem(EXPORT_FILE, line_number, VerifyError::Changed);
            continue;
        };

        let checker = checkers.entry(hsm).or_insert_with_key(|hsm| {
            let anchors = anchors.get(hsm).map(Vec::as_slice).unwrap_or_default();
            let head = heads.get(hsm).cloned();
            let stored_head = head.clone().map_or(StoredHead::Missing, StoredHead::Authentic);
            Checker::new(key, hsm, expiries.first_required(hsm, from), anchors, stored_head, head)
        });
        checker.check_line(EXPORT_FILE, line_number, line);
    }

    // Report each head that names a record although the export has no record of its stream. Only streams
    // with records have a checker, so nothing else would detect that a whole stream was removed.
    for (hsm, head) in &heads {
        if !checkers.contains_key(hsm)
            && let Some(last) = head.sequence
        {
            let error = VerifyError::OnlyHead { hsm: hsm.clone(), first: from, last };
            unattributed.add_problem(EXPORT_FILE, NO_LINE, error);
        }
    }

    let mut reports: Vec<Report> = checkers.into_values().map(Checker::finish).collect();
    if !unattributed.is_clean() {
        reports.push(unattributed);
    }
    reports
}

impl Report {
    /// Returns whether verification found no problems.
    pub fn is_clean(&self) -> bool {
        self.problems.is_empty()
    }

    fn add_problem(&mut self, file: &str, line: usize, error: VerifyError) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(Finding { file: file.to_owned(), line, what: error });
        } else {
            self.more += 1;
        }
    }
}

/// The condition of a stream's head.
#[derive(Clone)]
pub(super) enum StoredHead {
    Missing,
    /// The head can't be parsed, or its MAC is invalid.
    Corrupt,
    Authentic(Head),
}

impl StoredHead {
    /// Authenticates the content of a head file. `line` is `None` if the file doesn't exist.
    pub(super) fn open(key: &ChainKey, line: Option<&[u8]>) -> Self {
        match line {
            Some(line) => key.open_head(line).map_or(Self::Corrupt, Self::Authentic),
            None => Self::Missing,
        }
    }

    pub(super) fn authentic(&self) -> Option<&Head> {
        match self {
            Self::Authentic(head) => Some(head),
            Self::Missing | Self::Corrupt => None,
        }
    }
}

/// Verifies one stream, line by line.
pub(super) struct Checker<'a> {
    key: &'a ChainKey,
    anchors: &'a [Anchor],
    /// The head as it was before the records were read.
    head: StoredHead,
    /// The head as it was after the records were read, if it was authentic.
    later_head: Option<Head>,
    /// The highest sequence number at which the stream may start.
    from: u64,
    /// The sequence number that the next record must have, if it's known.
    expected_sequence: Option<u64>,
    /// The number of lines that were skipped since the last accepted record. Each may have been a record, so
    /// the next sequence number may exceed `expected_sequence` by this count.
    skipped_lines: u64,
    /// The hash of the previous line, if it's known.
    previous_hash: Option<Hash>,
    /// The sequence number and the hash of the last accepted record.
    last_record: Option<(u64, Hash)>,
    /// The reboot counter of the last accepted record.
    reboot_counter: u64,
    /// Whether a record that reports earlier damage counts as a problem.
    reports_earlier_damage: bool,
    report: Report,
}

impl<'a> Checker<'a> {
    /// Creates a checker for the stream named `hsm`. If `hsm` is only a suffix such as `-0`, the first record
    /// with that suffix determines the full name.
    fn new(
        key: &'a ChainKey,
        hsm: &str,
        from: u64,
        anchors: &'a [Anchor],
        head: StoredHead,
        later_head: Option<Head>,
    ) -> Self {
        // If `from` is 0, the stream must start at its very first record, whose sequence number and previous
        // hash are fixed. Otherwise it may start later, so neither is known yet.
        let (expected_sequence, previous_hash) =
            if from == 0 { (Some(0), Some(INITIAL_HASH)) } else { (None, None) };

        Self {
            key,
            anchors,
            head,
            later_head,
            from,
            expected_sequence,
            skipped_lines: 0,
            previous_hash,
            last_record: None,
            reboot_counter: 0,
            reports_earlier_damage: true,
            report: Report { hsm: hsm.to_owned(), ..Report::default() },
        }
    }

    /// Creates a checker for the newest files of a stream, which may start with any record. It ignores
    /// records about earlier damage, so that a node doesn't report the same damage at each start.
    pub(super) fn for_newest_files(key: &'a ChainKey, hsm: &str, head: StoredHead) -> Self {
        let later_head = head.authentic().cloned();
        // `from` is the highest sequence number at which the stream may start, so this accepts any start.
        let from = u64::MAX;
        Self { reports_earlier_damage: false, ..Self::new(key, hsm, from, &[], head, later_head) }
    }

    /// Returns the sequence number and the hash of the last accepted record.
    pub(super) fn last_record(&self) -> Option<(u64, Hash)> {
        self.last_record
    }

    /// Checks the next file of the stream. Only the last file may end with a partial line.
    pub(super) fn check_file(&mut self, name: &str, content: &[u8], is_last: bool) {
        for (line_number, line) in (1..).zip(content.split_inclusive(|byte| *byte == b'\n')) {
            match line.strip_suffix(b"\n") {
                Some(line) => self.check_line(name, line_number, line),
                None if is_last => self.report.unfinished = true,
                None => self.skip_line(name, line_number, VerifyError::NoLineEnd),
            }
        }
    }

    fn check_line(&mut self, file: &str, line_number: usize, line: &[u8]) {
        let Some(record) = self.key.open(line) else {
            return self.skip_line(file, line_number, VerifyError::Changed);
        };

        let sequence = record.sequence;
        if !self.check_or_learn_name(&record.hsm) {
            return self.skip_line(file, line_number, VerifyError::OtherStream { sequence, hsm: record.hsm });
        }
        if self.expected_sequence.is_some_and(|expected| sequence < expected) {
            return self.skip_line(file, line_number, VerifyError::OutOfPlace { sequence });
        }

        if let Err(error) = self.check_continuity(&record) {
            self.report.add_problem(file, line_number, error);
        }

        let hash = hash(line);
        self.check_content(file, line_number, &record, &hash);
        self.accept(&record, hash);
    }

    /// Checks that no records are missing before `record`, and that it contains the previous line's hash.
    fn check_continuity(&self, record: &Record) -> Result<(), VerifyError> {
        let sequence = record.sequence;
        let (first_missing, max_sequence) = match self.expected_sequence {
            Some(expected) => (expected, expected.saturating_add(self.skipped_lines)),
            None => (self.from, self.from),
        };
        if sequence > max_sequence {
            return Err(VerifyError::Missing { first: first_missing, last: sequence - 1 });
        }

        if let Some(previous_hash) = self.previous_hash
            && parse_hash(&record.previous) != Some(previous_hash)
        {
            return Err(VerifyError::BrokenChain { sequence });
        }
        Ok(())
    }

    /// Checks an authentic record's reboot counter and opcode, and compares its hash with the head and the
    /// anchors.
    fn check_content(&mut self, file: &str, line_number: usize, record: &Record, hash: &Hash) {
        let sequence = record.sequence;
        if record.reboot_counter < self.reboot_counter {
            self.report.add_problem(file, line_number, VerifyError::LowerRebootCounter { sequence });
        }

        if self.reports_earlier_damage && record.opcode_name() == opcode::LOG_DAMAGED.name {
            let note = record.note.clone().unwrap_or_default();
            self.report.add_problem(file, line_number, VerifyError::EarlierDamage { sequence, note });
        }

        let contradicts_head =
            self.head.authentic().is_some_and(|head| head.sequence == Some(sequence) && head.hash != *hash);
        let contradicts_anchor =
            self.anchors.iter().any(|anchor| anchor.sequence == sequence && anchor.hash != hex(hash));
        if contradicts_head || contradicts_anchor {
            self.report.add_problem(file, line_number, VerifyError::KnownRecordDiffers { sequence });
        }
    }

    /// Counts `record`, and makes it the predecessor of the next record.
    fn accept(&mut self, record: &Record, hash: Hash) {
        self.report.records += 1;
        self.report.first.get_or_insert(record.sequence);

        self.reboot_counter = record.reboot_counter;
        self.expected_sequence = record.sequence.checked_add(1);
        self.skipped_lines = 0;
        self.previous_hash = Some(hash);
        self.last_record = Some((record.sequence, hash));
    }

    /// Reports a line that isn't accepted as a record. The next record isn't required to chain to that line.
    fn skip_line(&mut self, file: &str, line_number: usize, error: VerifyError) {
        self.report.add_problem(file, line_number, error);
        self.previous_hash = None;
        self.skipped_lines += 1;
    }

    /// Compares the last record with the head and the anchors, and returns the report.
    pub(super) fn finish(mut self) -> Report {
        let last_sequence = self.last_record.map(|(sequence, _)| sequence);
        if let Err(error) = self.check_head(last_sequence) {
            self.report.add_problem(HEAD_FILE, HEAD_LINE, error);
        }

        // The daemon never writes more than `MAX_GROUP` records before it updates the head. A head that lags
        // further behind must be an old copy, so report it.
        if let Some(head) = &self.later_head
            && let Some(last) = last_sequence
        {
            let written = head.sequence.map_or(0, |sequence| sequence + 1);
            if last >= written.saturating_add(MAX_GROUP as u64) {
                self.report.add_problem(
                    HEAD_FILE,
                    HEAD_LINE,
                    VerifyError::OldHead { written, found: last + 1 },
                );
            }
        }

        for &Anchor { sequence, .. } in self.anchors {
            if last_sequence.is_none_or(|last| sequence > last) {
                self.report.add_problem(HEAD_FILE, NO_LINE, VerifyError::KnownRecordMissing { sequence });
            }
        }

        self.report.last = self.last_record.map(|(sequence, hash)| Anchor { sequence, hash: hex(&hash) });
        self.report
    }

    /// Checks that the head is authentic, belongs to this stream, and isn't ahead of the last record.
    fn check_head(&mut self, last_sequence: Option<u64>) -> Result<(), VerifyError> {
        let head = match &self.head {
            StoredHead::Missing => return Err(VerifyError::NoHead),
            StoredHead::Corrupt => return Err(VerifyError::Changed),
            StoredHead::Authentic(head) => head.clone(),
        };
        if !self.check_or_learn_name(&head.hsm) {
            return Err(VerifyError::OtherHead { hsm: head.hsm });
        }

        if let Some(head_sequence) = head.sequence
            && last_sequence.is_none_or(|last| last < head_sequence)
        {
            let first = last_sequence.map_or(self.from.min(head_sequence), |last| last + 1);
            return Err(VerifyError::Missing { first, last: head_sequence });
        }
        Ok(())
    }

    /// Returns whether `hsm` is this stream's name. If only the name's suffix was known so far, a matching
    /// `hsm` becomes the full name.
    fn check_or_learn_name(&mut self, hsm: &str) -> bool {
        if hsm == self.report.hsm {
            return true;
        }

        let matches_suffix = self.report.hsm.starts_with('-') && hsm.ends_with(self.report.hsm.as_str());
        if matches_suffix {
            hsm.clone_into(&mut self.report.hsm);
        }
        matches_suffix
    }
}
