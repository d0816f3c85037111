//! A run on the user's terminal, in a debugger or a shell. It has no time limit, and isn't judged.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{env, thread};

use strongroom_explore::{Load, Plan, Recording};
use strongroom_model::AwsService;
use strongroom_os::terminal::quoted_path;

use super::requests::{DURING_OUTAGE, together};
use super::{Run, Trial};
use crate::debugger::{Debugger, GDB_SCRIPT, simple_command};
use crate::job::Job;
use crate::supervisor::{Orphans, Request, ServerState};
use crate::workspace::template::Template;
use crate::{Context, RunnerError, file_failure, stacks};

/// How often the debugger and the present request are looked at.
const TICK: Duration = Duration::from_millis(50);
/// The shortest time between two requests to a server.
const REQUEST_INTERVAL: Duration = Duration::from_millis(500);

/// Opens a plan in a debugger. Fails if its fault hasn't fired when that ends.
pub(crate) fn debug(context: &Context, debugger: &Debugger, plan: &Plan) -> Result<(), RunnerError> {
    let program = debugger.program();
    find(None, &context.options.directory, &program).map_err(|missing| {
        RunnerError::refused(format!("{missing}: install it, or name another with --under"))
    })?;
    // It's dropped last, since the supervisor must clean up first.
    let _orphans = Orphans::adopt();
    let mut job = Job::start(context, 0)?;
    let template = Template::create(context, &mut job)?;
    context.progress.end(job.number);
    let words = context.words_for(plan.test.as_deref());
    let trial = Trial { plan: Some(plan), ..Trial::new(&words, Duration::ZERO) };
    let mut run = Run::prepare(context, &template, &mut job, trial)?;
    let mut child = run.start_debugger(debugger, plan)?;
    if run.attend(&mut child, plan)? || Recording::parse(&run.calls()?).is_hit_by(plan, run.fault_line) {
        return Ok(());
    }
    Err(RunnerError::refused(format!(
        "the fault \"{}\" didn't fire before {} ended, so the finding wasn't tried",
        plan.name,
        program.display()
    )))
}

impl Run<'_> {
    fn start_debugger(&self, debugger: &Debugger, plan: &Plan) -> Result<Child, RunnerError> {
        let context = self.context;
        let directory = self.job.directory(context);
        let path = self.job.environment.get("PATH");
        find(path, directory, &self.trial.words[0]).map_err(|missing| {
            RunnerError::refused(format!("{missing}: build it, or give another command after --"))
        })?;
        let command = self.trial.words.iter().map(quoted_path).collect::<Vec<_>>().join(" ");
        let line = context.options.server.as_ref().unwrap_or(&command);
        let program = simple_command(line).and_then(|line| line.split_whitespace().next());
        let is_binary = program.is_some_and(|name| find(path, directory, name.as_ref()).is_ok_and(is_elf));
        let script = self.job.folder.join("follow.gdb");
        fs::write(&script, GDB_SCRIPT).map_err(file_failure("written", &script))?;

        let stop = if plan.is_load() {
            "no call fails, so set a breakpoint yourself"
        } else if AwsService::of(&plan.function).is_some() {
            "it fires once; set a breakpoint yourself, since no library of Strongroom sees an AWS call"
        } else {
            stacks::set_breakpoint(self.job, self.fault_line)?;
            "it fires once, and a native debugger stops there with SIGTRAP"
        };
        let caller = plan.caller.as_ref().map(|frame| format!(", in {frame}")).unwrap_or_default();
        context.progress.say("fault", &format!("{}{caller}; {stop}", plan.name));
        context
            .progress
            .say(if matches!(debugger, Debugger::Shell(_)) { "now run" } else { "running" }, line);
        if context.options.server.is_some() {
            context.progress.say("requests", &format!("{command} repeats in the background"));
        }
        if !context.options.in_place {
            context.progress.say("note", "This is a copy of the working directory. Changes to it are lost.");
        }
        context.is_debugging.store(true, Ordering::Relaxed);
        let words = debugger.words(line, is_binary, &script);
        self.recorded(&words, Duration::ZERO)
            .command(&words)
            .spawn()
            .map_err(file_failure("run", words[0].as_ref()))
    }

    /// Waits for the debugger's end, and meanwhile sends a server its requests. Returns whether the daemon
    /// has seen the fault fire.
    fn attend(&mut self, debugger: &mut Child, plan: &Plan) -> Result<bool, RunnerError> {
        let words = self.trial.words;
        let request =
            if plan.failure.spec().load() == Some(Load::Parallel) { together(words) } else { words.to_vec() };
        let mut sent = Instant::now();
        let mut since_fault = 0;
        while matches!(debugger.try_wait(), Ok(None)) {
            self.context.stop.check()?;
            thread::sleep(TICK);
            if self.context.options.server.is_none() {
                continue;
            }
            // A request can wait at a breakpoint for hours, so it runs in the background, as servers do.
            let state: Option<ServerState> = self.job.ask(&Request::CheckServer)?;
            if matches!(state, Some(ServerState::Running)) || sent.elapsed() < REQUEST_INTERVAL {
                continue;
            }
            since_fault += usize::from(since_fault > 0 || self.has_happened()?);
            if since_fault == DURING_OUTAGE + 1 && plan.failure.spec().outlasts_waiting() && !plan.is_load() {
                self.end_fault()?;
            }
            self.job.ask::<()>(&Request::StartInBackground(self.recorded(&request, Duration::ZERO)))?;
            sent = Instant::now();
        }
        Ok(plan.is_load() || since_fault > 0 || self.has_happened()?)
    }
}

/// Finds a program as a shell in this directory would, or says that it's missing. `path` replaces
/// this process's `PATH`.
fn find(path: Option<&OsString>, directory: &Path, name: &OsStr) -> Result<PathBuf, String> {
    let has_path = name.as_encoded_bytes().contains(&b'/');
    let path = path.cloned().or_else(|| env::var_os("PATH")).unwrap_or_else(|| "/usr/bin:/bin".into());
    let folders = env::split_paths(if has_path { ".".as_ref() } else { &*path });
    let found = folders.map(|folder| directory.join(folder).join(name)).find(|path| path.is_file());
    found.ok_or_else(|| format!("there is no program {}", quoted_path(name)))
}

fn is_elf(path: PathBuf) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"\x7fELF"
}
