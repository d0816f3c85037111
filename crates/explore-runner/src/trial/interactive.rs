//! Replays a fault plan on the user's terminal, in a debugger or a shell. Such a run has no time limit, and
//! its result isn't evaluated.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{env, thread};

use strongroom_explore::{Load, Plan, Recording};
use strongroom_os::terminal::quoted_path;

use super::requests::{REQUESTS_DURING_OUTAGE, concurrent_argv};
use super::{ActiveTrial, NO_TIME_LIMIT, Trial};
use crate::debugger::{Debugger, GDB_SCRIPT, simple_command};
use crate::job::{Job, quote_argv};
use crate::supervisor::{DescendantGuard, Request, ServerState};
use crate::workspace::template::Template;
use crate::{Context, RunnerError, file_error, stacks};

/// How often to check whether the debugger or the current request has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The minimum time between two requests to a server.
const MIN_REQUEST_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a plan in a debugger. Returns an error if the debugger exits before the fault has fired.
pub(crate) fn debug(context: &Context, debugger: &Debugger, plan: &Plan) -> Result<(), RunnerError> {
    let program = debugger.program();
    if find_program(None, &context.options.directory, &program).is_none() {
        return Err(missing_program(&program, "install it, or choose another debugger with --under"));
    }

    // The guard is declared before the job, so that it's dropped after the supervisor has cleaned up.
    let _descendants = DescendantGuard::new();
    let mut job = Job::start(context, 0)?;
    let template = Template::create(context, &mut job)?;
    context.progress.clear_activity(job.number);

    let argv = context.argv_for(plan.test.as_deref());
    let trial = Trial { plan: Some(plan), ..Trial::new(&argv, NO_TIME_LIMIT) };
    let mut active = ActiveTrial::start(context, &template, &mut job, trial)?;
    let mut child = active.start_debugger(debugger, plan)?;

    let has_fired = active.wait_for_debugger(&mut child, plan)?
        || Recording::parse(&active.read_recording()?).is_hit_by(plan, active.fault_line);
    if !has_fired {
        return Err(RunnerError::rejected(format!(
            "the fault \"{}\" didn't fire before {} exited, so the finding wasn't tried",
            plan.name,
            program.display()
        )));
    }
    Ok(())
}

impl ActiveTrial<'_> {
    /// Starts the debugger with the command, or with the server if there is one.
    fn start_debugger(&self, debugger: &Debugger, plan: &Plan) -> Result<Child, RunnerError> {
        let context = self.context;
        if self.find_program_of_run(&self.trial.argv[0]).is_none() {
            return Err(missing_program(&self.trial.argv[0], "build it, or give another command after --"));
        }

        let command = quote_argv(self.trial.argv);
        let line = context.options.server.as_ref().unwrap_or(&command);
        let program = simple_command(line).and_then(|line| line.split_whitespace().next());
        let is_binary = program
            .and_then(|name| self.find_program_of_run(name.as_ref()))
            .is_some_and(|path| is_elf(&path));

        let script = self.job.directory.join("follow.gdb");
        fs::write(&script, GDB_SCRIPT).map_err(file_error("written", &script))?;
        let breakpoint_advice = self.set_breakpoint(plan)?;

        let caller = plan.caller.as_ref().map(|frame| format!(", in {frame}")).unwrap_or_default();
        context.progress.print("fault", &format!("{}{caller}; {breakpoint_advice}", plan.name));
        context
            .progress
            .print(if matches!(debugger, Debugger::Shell(_)) { "now run" } else { "running" }, line);
        if context.options.server.is_some() {
            context.progress.print("requests", &format!("{command} repeats in the background"));
        }
        if !context.options.in_place {
            context
                .progress
                .print("note", "This is a copy of the working directory. Changes to it are lost.");
        }

        context.is_debugging.store(true, Ordering::Relaxed);
        let argv = debugger.argv(line, is_binary, &script);
        let mut command = self.recorded_program(&argv, NO_TIME_LIMIT).command(&argv);
        command.spawn().map_err(file_error("run", argv[0].as_ref()))
    }

    /// Sets a breakpoint at the plan's fault if that is possible, and returns an explanation for the user.
    fn set_breakpoint(&self, plan: &Plan) -> Result<&'static str, RunnerError> {
        if plan.is_load() {
            return Ok("no call fails, so set a breakpoint yourself");
        }
        if plan.is_aws() {
            return Ok(
                "the fault fires once; set a breakpoint yourself, because AWS calls don't pass through a \
                 Strongroom library",
            );
        }

        stacks::set_breakpoint(self.job, self.fault_line)?;
        Ok("the fault fires once, and a native debugger stops at that call with SIGTRAP")
    }

    /// Waits until the debugger exits, and meanwhile keeps sending requests to a server. Returns whether the
    /// daemon has seen the fault fire.
    fn wait_for_debugger(&mut self, debugger: &mut Child, plan: &Plan) -> Result<bool, RunnerError> {
        let failure = plan.failure.spec();
        let argv = self.trial.argv;
        let request =
            if failure.load() == Some(Load::Parallel) { concurrent_argv(argv) } else { argv.to_vec() };
        // Some faults last until they are unloaded. As in a normal run, that happens after a few requests.
        let must_end_fault = failure.outlasts_waiting() && !plan.is_load();

        let mut last_sent_at = Instant::now();
        let mut requests_since_fault = 0;
        while matches!(debugger.try_wait(), Ok(None)) {
            self.context.cancellation.check()?;
            thread::sleep(POLL_INTERVAL);
            if self.context.options.server.is_none() {
                continue;
            }

            // A request can be blocked by a breakpoint for hours, so the supervisor runs it in the background
            // and tracks it like a server. `CheckServer` therefore reports on the previous request.
            let state: Option<ServerState> = self.job.request(&Request::CheckServer)?;
            if matches!(state, Some(ServerState::Running)) || last_sent_at.elapsed() < MIN_REQUEST_INTERVAL {
                continue;
            }

            if requests_since_fault > 0 || self.has_fault_fired()? {
                requests_since_fault += 1;
            }
            if must_end_fault && requests_since_fault == REQUESTS_DURING_OUTAGE + 1 {
                self.end_fault()?;
            }

            let program = self.recorded_program(&request, NO_TIME_LIMIT);
            self.job.request::<()>(&Request::StartInBackground(program))?;
            last_sent_at = Instant::now();
        }

        Ok(plan.is_load() || requests_since_fault > 0 || self.has_fault_fired()?)
    }

    /// Looks up a program with the working directory and the `PATH` of the run.
    fn find_program_of_run(&self, name: &OsStr) -> Option<PathBuf> {
        find_program(self.job.environment.get("PATH"), self.job.working_directory(self.context), name)
    }
}

/// Looks up a program as a shell in `directory` would. `search_path` overrides the `PATH` of this process.
fn find_program(search_path: Option<&OsString>, directory: &Path, name: &OsStr) -> Option<PathBuf> {
    let search_path = if name.as_encoded_bytes().contains(&b'/') {
        ".".into()
    } else {
        search_path.cloned().or_else(|| env::var_os("PATH")).unwrap_or_else(|| "/usr/bin:/bin".into())
    };

    env::split_paths(&search_path).map(|entry| directory.join(entry).join(name)).find(|path| path.is_file())
}

fn missing_program(name: &OsStr, advice: &str) -> RunnerError {
    RunnerError::rejected(format!("there is no program {}: {advice}", quoted_path(name)))
}

fn is_elf(path: &Path) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"\x7fELF"
}
