//! Reads the stack files that a run's processes have saved, and resolves native addresses to source
//! locations. `crates/stacks` writes the files, and describes their format.

mod symbols;

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_explore::{Crash, Frame, Recording, Stack};
use strongroom_stacks::{BREAKPOINT_PREFIX, CRASH_PREFIX, FAILED_PREFIX, VARIABLE};

use self::symbols::Binary;
use crate::error::RunnerError;
use crate::job::Job;
use crate::workspace::{WORK_DIRECTORY, tree};
use crate::{Context, file_error, supervisor};

/// The subdirectory of a job's directory that receives the stack files.
const STACKS_DIRECTORY: &str = "stacks";
/// The maximum size of a stack file, in bytes. Larger files are ignored.
const MAX_FILE_SIZE: u64 = 256 << 10;
/// The mode of the directory for stack files: all users can create files, but only the owner can list them.
const STACKS_DIRECTORY_MODE: u32 = 0o1733;

/// Maps the path of a binary and an address in it to the resolved frames. Most runs find all of their
/// addresses here, and don't have to open any binary.
pub(crate) type SymbolCache = Mutex<HashMap<(String, u64), Vec<Frame>>>;

/// Parses the stack files of one run. A binary is opened when it's first needed, and then stays open.
struct StackParser<'a> {
    context: &'a Context,
    job: &'a Job,
    binaries: HashMap<PathBuf, Binary>,
}

/// Empties the job's directory for stacks, and returns the environment variables that make programs write to
/// it.
pub(crate) fn prepare(context: &Context, job: &Job) -> Result<Vec<(OsString, OsString)>, RunnerError> {
    // A debugger needs the directory even with `--no-stacks`, because the breakpoint is a file in it.
    if context.options.no_stacks && context.options.debugger.is_none() {
        return Ok(Vec::new());
    }

    // The directory is writable by all, because a server that root starts may run its workers as another
    // user. This is safe because other users can't enter the job's directory unless it belongs to root.
    let directory = job.directory.join(STACKS_DIRECTORY);
    tree::recreate_directory(&directory)
        .and_then(|()| fs::set_permissions(&directory, Permissions::from_mode(STACKS_DIRECTORY_MODE)))
        .map_err(file_error("made", &directory))?;

    Ok(vec![(VARIABLE.into(), directory.into())])
}

/// Makes the run's processes trap into their debugger when the fault on this line of the plan fires.
pub(crate) fn set_breakpoint(job: &Job, fault_line: usize) -> Result<(), RunnerError> {
    let path = job.directory.join(STACKS_DIRECTORY).join(format!("{BREAKPOINT_PREFIX}{fault_line}"));
    fs::write(&path, "").map_err(file_error("written", &path))
}

/// Attaches the saved stacks to the calls of a recording, and records which processes exited with an error.
/// Returns the run's crashes, in the order of their file names.
pub(crate) fn read(context: &Context, job: &Job, recording: &mut Recording) -> Vec<Crash> {
    let directory = job.directory.join(STACKS_DIRECTORY);
    let files = tree::list(&directory, |_, file| file.kind == tree::Kind::File && file.size <= MAX_FILE_SIZE);

    let mut parser = StackParser { context, job, binaries: HashMap::new() };
    let mut stacks = HashMap::new();
    let mut crashes = Vec::new();
    for name in files.keys() {
        let bytes = fs::read(directory.join(name)).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let name = name.to_string_lossy().into_owned();

        if let Some(process) = name.strip_prefix(FAILED_PREFIX) {
            recording.failed_processes.extend(process.parse::<u64>());
        } else if name.starts_with(CRASH_PREFIX)
            && let Some(crash) = parser.parse_crash(&text)
        {
            crashes.push(crash);
        } else {
            stacks.insert(name, Arc::new(parser.parse_stack(text.lines())));
        }
    }

    recording.attach_stacks(|name| stacks.get(name).cloned());
    crashes
}

impl StackParser<'_> {
    /// Parses a crash file. Returns `None` if its first line isn't the number of a signal.
    fn parse_crash(&mut self, text: &str) -> Option<Crash> {
        let mut lines = text.lines();
        let signal = lines.next()?.parse().ok()?;

        // The first frame is skipped, because it's only the address to which the signal handler would return.
        let (python, native): (Vec<_>, Vec<_>) = lines.skip(1).partition(|line| line.starts_with("python"));
        Some(Crash { signal, python_stack: self.parse_stack(python), stack: self.parse_stack(native) })
    }

    fn parse_stack<'l>(&mut self, lines: impl IntoIterator<Item = &'l str>) -> Stack {
        Stack(lines.into_iter().filter_map(|line| self.parse_line(line)).flatten().collect())
    }

    /// Parses one line of a stack file. A native address yields several frames if functions were inlined
    /// there.
    fn parse_line(&mut self, line: &str) -> Option<Vec<Frame>> {
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["native", address, path] => Some(self.resolve(path, u64::from_str_radix(address, 16).ok()?)),
            ["python" | "java", line, function, file] => {
                let line = line.parse().ok().filter(|line| *line > 0);
                Some(vec![Frame {
                    function: Some(function.to_owned()),
                    file: self.relative_path(file),
                    line,
                }])
            }
            _ => None,
        }
    }

    /// Returns the frames for an address in a binary, from the cache if possible.
    fn resolve(&mut self, binary_path: &str, address: u64) -> Vec<Frame> {
        let mut cache = self.context.symbols.lock();
        let frames = cache.entry((self.relative_path(binary_path), address)).or_insert_with(|| {
            let path = self.job.working_directory(self.context).join(binary_path);
            let binary = self.binaries.entry(path).or_insert_with_key(|path| Binary::open(path));

            let frames = binary.frames(address).into_iter();
            frames.map(|frame| Frame { file: self.relative_path(&frame.file), ..frame }).collect()
        });
        frames.clone()
    }

    /// Makes a path relative to the working directory, so that it's the same in all jobs.
    fn relative_path(&self, path: &str) -> String {
        let path = Path::new(strip_job_directory(path).unwrap_or(path));
        let path = path.strip_prefix(&self.context.options.directory).unwrap_or(path);
        path.strip_prefix(".").unwrap_or(path).to_string_lossy().into_owned()
    }
}

/// Removes a job's directory from the start of a path, together with the subdirectory for the working
/// directory. The path can belong to any job, because `--setup` may have compiled the program in another one.
fn strip_job_directory(path: &str) -> Option<&str> {
    let (_, after_prefix) = path.split_once(supervisor::DIRECTORY_PREFIX)?;
    let (_, in_job) = after_prefix.split_once('/')?;

    match in_job.split_once('/') {
        Some((WORK_DIRECTORY, in_workdir)) => Some(in_workdir),
        _ => Some(in_job),
    }
}
