//! Checks whether a stream has changed since its node wrote it.

use std::collections::BTreeMap;

use super::MAX_GROUP;
use super::chain::{ChainKey, Hash, Head, START, hash, hex, unhex};
use super::files::Stream;
use super::record::Record;
use super::retention::{declared, first_required};
use super::verify_error::VerifyError;

/// The greatest number of problems in a report. Further ones are only counted.
const MAX_PROBLEMS: usize = 1000;
/// The opcode of a record that says that the log was damaged.
const DAMAGED: &str = "SR_LOG_DAMAGED";
/// The name, in problems, of the file with the end of a stream.
const HEAD: &str = "head";

/// A problem in a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The file; `head` if the problem concerns the end of the stream.
    pub file: String,
    /// The number of the line, from 1; 0 for none.
    pub line: usize,
    /// What is wrong.
    pub what: VerifyError,
}

/// The result of a check.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The name of the stream.
    pub hsm: String,
    /// The number of intact records.
    pub records: u64,
    /// The sequence number of the first one.
    pub first: Option<u64>,
    /// The sequence number and the hash of the last one. Store them elsewhere, and use them as an [`Anchor`]
    /// later.
    pub last: Option<Anchor>,
    /// The problems.
    pub problems: Vec<Finding>,
    /// The number of further problems.
    pub more: u64,
    /// True if the stream ends with an incomplete record, which a killed daemon leaves. Its request was never
    /// answered.
    pub unfinished: bool,
}

/// A record that is known from elsewhere: from the running daemon, or from an earlier check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// Its sequence number.
    pub sequence: u64,
    /// Its hexadecimal hash.
    pub hash: String,
}

/// Checks a stream from the record `from` on; earlier and expired ones can be missing. The records must have
/// the name `hsm`, if given, and include those in `anchors`.
pub fn verify(key: &ChainKey, stream: &Stream, hsm: Option<&str>, from: u64, anchors: &[Anchor]) -> Report {
    let name = hsm.map(str::to_owned).or_else(|| stream.hsm(key)).unwrap_or_default();
    let from = first_required(&declared(key, stream.lines().map(|(.., line)| line)), &name, from);
    let hsm = hsm.map_or_else(|| stream.end_of_name(), str::to_owned);
    let head = stream.head.as_ref().map(|line| key.open_head(line));
    let later = stream.later_head.as_ref().and_then(|line| key.open_head(line));
    let mut checker = Checker::new(key, &hsm, from, anchors, head, later);
    for (at, file) in stream.files.iter().enumerate() {
        checker.file(&file.name, &file.content, at + 1 == stream.files.len());
    }
    checker.finish()
}

/// Checks an export: each stream in it from the record `from` on, and its head. `anchors` has known records
/// by stream.
pub fn verify_export(
    key: &ChainKey,
    content: &[u8],
    from: u64,
    anchors: &BTreeMap<String, Vec<Anchor>>,
) -> Vec<Report> {
    const FILE: &str = "the export";
    let lines = || content.split_inclusive(|byte| *byte == b'\n').enumerate();
    let heads = lines().filter_map(|(_, line)| key.open_head(line)).map(|head| (head.hsm.clone(), head));
    let heads: BTreeMap<String, Head> = heads.collect();
    let mut checkers: BTreeMap<String, Checker<'_>> = BTreeMap::new();
    let expired = declared(key, content.split(|byte| *byte == b'\n'));
    let mut strays = Report::default();
    for (at, line) in lines() {
        let Some(line) = line.strip_suffix(b"\n") else {
            strays.complain(FILE, at + 1, VerifyError::NoLineEnd);
            continue;
        };
        if key.open_head(line).is_some() {
            continue;
        }
        // Where a line belongs is believed when its MAC is right. That others are gone is found by their
        // numbers.
        let Some(Record { hsm, .. }) = key.open(line) else {
            strays.complain(FILE, at + 1, VerifyError::Changed);
            continue;
        };
        let new = || {
            let of_stream = anchors.get(&hsm).map(Vec::as_slice).unwrap_or_default();
            let head = heads.get(&hsm).cloned();
            Checker::new(
                key,
                &hsm,
                first_required(&expired, &hsm, from),
                of_stream,
                head.clone().map(Some),
                head,
            )
        };
        checkers.entry(hsm.clone()).or_insert_with(new).line(FILE, at + 1, line);
    }
    for (hsm, head) in
        heads.iter().filter(|(hsm, head)| !checkers.contains_key(*hsm) && head.sequence.is_some())
    {
        let what =
            VerifyError::OnlyHead { hsm: hsm.clone(), first: from, last: head.sequence.unwrap_or(from) };
        strays.complain(FILE, 0, what);
    }
    let strays = (!strays.is_clean()).then_some(strays);
    checkers.into_values().map(Checker::finish).chain(strays).collect()
}

impl Report {
    /// Returns whether there are no problems.
    pub fn is_clean(&self) -> bool {
        self.problems.is_empty()
    }

    fn complain(&mut self, file: &str, line: usize, what: VerifyError) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(Finding { file: file.to_owned(), line, what });
        } else {
            self.more += 1;
        }
    }
}

/// Checks a stream line by line.
pub(super) struct Checker<'a> {
    key: &'a ChainKey,
    anchors: &'a [Anchor],
    /// The head before the records were read. The inner value is `None` if it can't be read.
    head: Option<Option<Head>>,
    /// The head afterwards.
    later: Option<Head>,
    /// The highest sequence number that the first record can have.
    from: u64,
    /// The sequence number of the next record, if it's known.
    expected: Option<u64>,
    /// The number of lines before it that couldn't be read. Its sequence number can be higher by as much.
    slack: u64,
    /// The hash of the previous line, if it's known.
    previous: Option<Hash>,
    last: Option<(u64, Hash)>,
    reboot_counter: u64,
    /// True if records about damage are problems.
    recalls_damage: bool,
    pub(super) report: Report,
}

impl<'a> Checker<'a> {
    /// Creates a checker for the stream `hsm`. This can be the end of the name; the first record then has the
    /// rest.
    fn new(
        key: &'a ChainKey,
        hsm: &str,
        from: u64,
        anchors: &'a [Anchor],
        head: Option<Option<Head>>,
        later: Option<Head>,
    ) -> Self {
        Self {
            key,
            anchors,
            head,
            later,
            from,
            expected: (from == 0).then_some(0),
            slack: 0,
            previous: (from == 0).then_some(START),
            last: None,
            reboot_counter: 0,
            recalls_damage: true,
            report: Report { hsm: hsm.to_owned(), ..Report::default() },
        }
    }

    /// Creates a checker for the end of a stream, which can begin with any record.
    pub(super) fn of_end(key: &'a ChainKey, hsm: &str, head: Option<Option<Head>>) -> Self {
        let later = head.clone().flatten();
        Self { recalls_damage: false, ..Self::new(key, hsm, u64::MAX, &[], head, later) }
    }

    /// Returns the sequence number and the hash of the last intact record.
    pub(super) fn last(&self) -> Option<(u64, Hash)> {
        self.last
    }

    /// Checks a file.
    pub(super) fn file(&mut self, name: &str, content: &[u8], is_last: bool) {
        for (at, line) in content.split_inclusive(|byte| *byte == b'\n').enumerate() {
            match line.strip_suffix(b"\n") {
                Some(line) => self.line(name, at + 1, line),
                None if is_last => self.report.unfinished = true,
                None => self.lost_track(name, at + 1, VerifyError::NoLineEnd),
            }
        }
    }

    fn line(&mut self, file: &str, at: usize, line: &[u8]) {
        let Some(record) = self.key.open(line) else {
            return self.lost_track(file, at, VerifyError::Changed);
        };
        let sequence = record.sequence;
        if !self.belongs(&record.hsm) {
            return self.lost_track(file, at, VerifyError::OtherStream { sequence, hsm: record.hsm });
        }
        let complaint = match self.expected {
            Some(expected) if sequence < expected => {
                return self.lost_track(file, at, VerifyError::OutOfPlace { sequence });
            }
            Some(expected) if sequence > expected.saturating_add(self.slack) => {
                Some(VerifyError::Missing { first: expected, last: sequence - 1 })
            }
            None if sequence > self.from => {
                Some(VerifyError::Missing { first: self.from, last: sequence - 1 })
            }
            _ => (self.previous.is_some_and(|previous| unhex(&record.previous) != Some(previous)))
                .then_some(VerifyError::BrokenChain { sequence }),
        };
        if let Some(what) = complaint {
            self.report.complain(file, at, what);
        }
        self.look_at(file, at, &record, &hash(line));
    }

    /// Checks a record with a valid MAC and position.
    fn look_at(&mut self, file: &str, at: usize, record: &Record, hash: &Hash) {
        let sequence = record.sequence;
        if record.reboot_counter < self.reboot_counter {
            self.report.complain(file, at, VerifyError::LowerRebootCounter { sequence });
        }
        if self.recalls_damage && record.opcode_name() == DAMAGED {
            let note = record.note.clone().unwrap_or_default();
            self.report.complain(file, at, VerifyError::EarlierDamage { sequence, note });
        }
        let of_head =
            self.head.iter().flatten().any(|head| head.sequence == Some(sequence) && head.hash != *hash);
        if of_head
            || self.anchors.iter().any(|anchor| anchor.sequence == sequence && anchor.hash != hex(hash))
        {
            self.report.complain(file, at, VerifyError::KnownRecordDiffers { sequence });
        }
        self.report.records += 1;
        self.report.first.get_or_insert(sequence);
        self.reboot_counter = record.reboot_counter;
        self.expected = sequence.checked_add(1);
        self.slack = 0;
        self.previous = Some(*hash);
        self.last = Some((sequence, *hash));
    }

    /// Compares the last record with the head and the known records, and returns the result.
    pub(super) fn finish(mut self) -> Report {
        let last = self.last.map(|(sequence, _)| sequence);
        let complaint = match &self.head {
            None => Some(VerifyError::NoHead),
            Some(None) => Some(VerifyError::Changed),
            Some(Some(head)) => {
                let (hsm, end) = (head.hsm.clone(), head.sequence);
                if !self.belongs(&hsm) {
                    Some(VerifyError::OtherHead { hsm })
                } else {
                    end.filter(|end| last.is_none_or(|last| last < *end)).map(|end| VerifyError::Missing {
                        first: last.map_or(self.from.min(end), |last| last + 1),
                        last: end,
                    })
                }
            }
        };
        if let Some(what) = complaint {
            self.report.complain(HEAD, 1, what);
        }
        // A record is written before the head is, and so are a few more.
        let written = self.later.as_ref().map(|head| head.sequence.map_or(0, |sequence| sequence + 1));
        if let (Some(written), Some(last)) = (written, last)
            && last >= written.saturating_add(MAX_GROUP as u64)
        {
            self.report.complain(HEAD, 1, VerifyError::OldHead { written, found: last + 1 });
        }
        for anchor in self.anchors.iter().filter(|anchor| last.is_none_or(|last| anchor.sequence > last)) {
            self.report.complain(HEAD, 0, VerifyError::KnownRecordMissing { sequence: anchor.sequence });
        }
        self.report.last = self.last.map(|(sequence, hash)| Anchor { sequence, hash: hex(&hash) });
        self.report
    }

    /// Returns whether a record belongs to this stream.
    fn belongs(&mut self, hsm: &str) -> bool {
        if hsm == self.report.hsm {
            return true;
        }
        let is_end = self.report.hsm.starts_with('-') && hsm.ends_with(self.report.hsm.as_str());
        if is_end {
            hsm.clone_into(&mut self.report.hsm);
        }
        is_end
    }

    /// Reports a problem after which the next record needn't follow the previous one.
    fn lost_track(&mut self, file: &str, at: usize, what: VerifyError) {
        self.report.complain(file, at, what);
        self.previous = None;
        self.slack += 1;
    }
}
