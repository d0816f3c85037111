//! Reads the stacks that a run's processes have saved. `crates/stacks` describes the files.

mod symbols;

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_explore::{Crash, Frame, Recording, Stack};
use strongroom_stacks::{BREAKPOINT_PREFIX, CRASH_PREFIX, FAILED_PREFIX, VARIABLE};

use self::symbols::Binary;
use crate::error::RunnerError;
use crate::job::Job;
use crate::workspace::tree;
use crate::{Context, file_failure};

const FOLDER: &str = "stacks";
/// The longest file that is read, in bytes.
const MAX_FILE: u64 = 256 << 10;

/// The frames for each binary and address so far. Most runs need no others, and open no binary.
pub(crate) type SymbolCache = Mutex<HashMap<(String, u64), Vec<Frame>>>;

struct Reader<'a> {
    context: &'a Context,
    job: &'a Job,
    binaries: HashMap<PathBuf, Binary>,
}

/// Empties the job's folder for stacks, and returns the variables that make programs use it.
pub(crate) fn prepare(context: &Context, job: &Job) -> Result<Vec<(OsString, OsString)>, RunnerError> {
    if context.options.no_stacks && context.options.debugger.is_none() {
        return Ok(Vec::new());
    }
    let folder = job.folder.join(FOLDER);
    let create = || -> io::Result<()> {
        tree::remove(&folder).and_then(|()| fs::create_dir(&folder))?;
        // The workers of a server may run as another user. Only root's folder lets them through.
        fs::set_permissions(&folder, Permissions::from_mode(0o1733))
    };
    create().map_err(file_failure("made", &folder))?;
    Ok(vec![(VARIABLE.into(), folder.into())])
}

/// Makes the run's processes stop their debugger at the fault in this line of the plan.
pub(crate) fn set_breakpoint(job: &Job, line: usize) -> Result<(), RunnerError> {
    let path = job.folder.join(FOLDER).join(format!("{BREAKPOINT_PREFIX}{line}"));
    fs::write(&path, "").map_err(file_failure("written", &path))
}

/// Gives the calls of a run their stacks, and returns its crashes in the order of their process IDs.
pub(crate) fn read(context: &Context, job: &Job, recording: &mut Recording) -> Vec<Crash> {
    let mut reader = Reader { context, job, binaries: HashMap::new() };
    let mut stacks = HashMap::new();
    let mut crashes = Vec::new();
    let folder = job.folder.join(FOLDER);
    for name in tree::list(&folder, |_, file| file.kind == tree::Kind::File && file.size <= MAX_FILE).keys() {
        let bytes = fs::read(folder.join(name)).unwrap_or_default();
        let name = name.to_string_lossy().into_owned();
        if let Some(process) = name.strip_prefix(FAILED_PREFIX) {
            recording.failed_processes.extend(process.parse::<u64>());
            continue;
        }
        let text = String::from_utf8_lossy(&bytes);
        let signal =
            text.lines().next().filter(|_| name.starts_with(CRASH_PREFIX)).and_then(|line| line.parse().ok());
        // The frame after the signal's number is the one to which the handler would return.
        let lines = text.lines().skip(if signal.is_some() { 2 } else { 0 });
        let (script, native): (Vec<_>, Vec<_>) =
            lines.partition(|line| signal.is_some() && line.starts_with("python"));
        let [script, stack] = [script, native]
            .map(|lines| Stack(lines.iter().filter_map(|line| reader.frames(line)).flatten().collect()));
        match signal {
            Some(signal) => crashes.push(Crash { signal, stack, script }),
            None => _ = stacks.insert(name, Arc::new(stack)),
        }
    }
    recording.attach_stacks(|name| stacks.get(name).cloned());
    crashes
}

impl Reader<'_> {
    fn frames(&mut self, line: &str) -> Option<Vec<Frame>> {
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["native", address, path] => {
                Some(self.native_frames(path, u64::from_str_radix(address, 16).ok()?))
            }
            ["python" | "java", line, function, file] => {
                let line = line.parse().ok().filter(|line| *line > 0);
                Some(vec![Frame { function: Some(function.to_owned()), file: self.shortened(file), line }])
            }
            _ => None,
        }
    }

    fn native_frames(&mut self, path: &str, address: u64) -> Vec<Frame> {
        let mut cache = self.context.symbols.lock();
        let frames = cache.entry((self.shortened(path), address)).or_insert_with(|| {
            let path = self.job.directory(self.context).join(path);
            let frames =
                self.binaries.entry(path).or_insert_with_key(|path| Binary::open(path)).frames(address);
            frames.into_iter().map(|frame| Frame { file: self.shortened(&frame.file), ..frame }).collect()
        });
        frames.clone()
    }

    /// Makes a path relative to the working directory, so that it's the same in all jobs.
    fn shortened(&self, path: &str) -> String {
        // `--setup` may have compiled the program in the folder of another job.
        let in_job = path.split_once(crate::supervisor::PREFIX).and_then(|(_, rest)| rest.split_once('/'));
        let path = Path::new(in_job.map_or(path, |(_, rest)| rest.strip_prefix("work/").unwrap_or(rest)));
        let path = path.strip_prefix(&self.context.options.directory).unwrap_or(path);
        path.strip_prefix(".").unwrap_or(path).to_string_lossy().into_owned()
    }
}
