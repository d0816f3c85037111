//! Running tests: several processes at once, since most of them wait.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::step::{Failure, announce, output, took};
use crate::target;

/// How many processes run at once. On two cores, four keep both busy.
const AT_ONCE: usize = 4;
/// How long a process may take.
const LIMIT: Duration = Duration::from_secs(600);
/// How often the runner looks for processes that have ended.
const PAUSE: Duration = Duration::from_millis(10);
/// How many of the slowest processes are listed at the end.
const SLOWEST: usize = 15;

/// A process that runs one test or several.
#[derive(Debug)]
pub(crate) struct Job {
    /// The name for people.
    pub(crate) name: String,
    /// The process.
    pub(crate) command: Command,
    /// What may run at the same time.
    pub(crate) kind: Kind,
}

/// How a job shares the machine. Jobs start in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// It has the lowest priority and doesn't count for [`AT_ONCE`], so it uses the time in which the others wait.
    Background,
    /// It's one of [`AT_ONCE`].
    Ordinary,
    /// Nothing else may run meanwhile, because it measures time.
    Alone,
}

/// How many tests passed and failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    passed: usize,
    failed: usize,
}

struct Running {
    name: String,
    child: Child,
    log: PathBuf,
    began: Instant,
    deadline: Instant,
    kind: Kind,
}

struct Ended {
    name: String,
    time: Duration,
    count: Count,
}

/// Runs all jobs, those that need the machine alone at the end, and fails if a test does.
pub(crate) fn run(mut jobs: Vec<Job>) -> Result<(), Failure> {
    announce("tests");
    let began = Instant::now();
    let logs = target().join("test-logs");
    fs::create_dir_all(&logs)
        .map_err(|error| Failure::new(format!("{} can't be made: {error}", logs.display())))?;

    jobs.sort_by_key(|job| job.kind);
    let mut waiting = VecDeque::from(jobs);
    let (mut running, mut ended) = (Vec::<Running>::new(), Vec::new());
    while !(waiting.is_empty() && running.is_empty()) {
        while waiting.front().is_some_and(|next| has_room(running.iter().map(|job| job.kind), next.kind)) {
            running.extend(waiting.pop_front().map(|job| start(job, &logs)).transpose()?);
        }
        // A job in the background may get no time before the ordinary ones have ended.
        if running.iter().any(|job| job.kind == Kind::Ordinary) {
            for job in running.iter_mut().filter(|job| job.kind == Kind::Background) {
                job.deadline = Instant::now() + LIMIT;
            }
        }
        for place in (0..running.len()).rev() {
            if let Some(outcome) = outcome(&mut running[place])? {
                ended.push(running.swap_remove(place).end(&outcome));
            }
        }
        thread::sleep(PAUSE);
    }
    took("tests", began);
    conclude(ended)
}

/// Returns whether a job can start beside those that run, which are of its kind or an earlier one.
fn has_room(mut running: impl Iterator<Item = Kind>, next: Kind) -> bool {
    match next {
        Kind::Background => true,
        Kind::Ordinary => running.filter(|kind| *kind == Kind::Ordinary).count() < AT_ONCE,
        Kind::Alone => running.next().is_none(),
    }
}

fn start(mut job: Job, logs: &Path) -> Result<Running, Failure> {
    let cannot = |error| Failure::new(format!("{} can't be started: {error}", job.name));
    // A file, since a process that outlives its test would keep a pipe open.
    let log = logs.join(job.name.replace([':', ' ', '/'], "-"));
    let file = File::create(&log).map_err(cannot)?;
    job.command.stdin(Stdio::null()).stdout(file.try_clone().map_err(cannot)?).stderr(file);
    let child = job.command.spawn().map_err(cannot)?;
    let began = Instant::now();
    Ok(Running { name: job.name, child, log, began, deadline: began + LIMIT, kind: job.kind })
}

/// How a process ended; `None` while it runs and may.
fn outcome(job: &mut Running) -> Result<Option<Result<ExitStatus, String>>, Failure> {
    let lost = |error| Failure::new(format!("a process is lost: {error}"));
    if let Some(status) = job.child.try_wait().map_err(lost)? {
        return Ok(Some(Ok(status)));
    }
    if Instant::now() < job.deadline {
        return Ok(None);
    }
    kill_with_descendants(job.child.id());
    job.child.wait().map_err(lost)?;
    Ok(Some(Err(format!("not done within {LIMIT:?}, so it was killed"))))
}

impl Running {
    /// Counts its tests, and shows what it wrote if one failed.
    fn end(self, outcome: &Result<ExitStatus, String>) -> Ended {
        let time = self.began.elapsed();
        let written = fs::read(&self.log).unwrap_or_default();
        let written = String::from_utf8_lossy(&written);
        let mut count = count(&written);
        let good = matches!(outcome, Ok(status) if status.success());
        // A process that crashes says nothing of its tests; neither may one that succeeds.
        if count.failed == 0 && (!good || !written.contains("\ntest result: ")) {
            count.failed = 1;
        }
        let seconds = time.as_secs_f64();
        if count.failed == 0 {
            eprintln!("ok {seconds:6.1} s  {} ({})", self.name, count.passed);
        } else {
            let how = match outcome {
                Ok(status) => status.to_string(),
                Err(reason) => reason.clone(),
            };
            eprintln!("FAILED {seconds:.1} s  {}: {how}\n{}\n", self.name, written.trim());
        }
        Ended { name: self.name, time, count }
    }
}

/// Adds up what the test harness says in its last lines: `test result: ok. 5 passed; 0 failed; ...`.
fn count(written: &str) -> Count {
    let number = |line: &str, what: &str| {
        line.split(['.', ';'])
            .find_map(|part| part.trim().strip_suffix(what)?.trim().parse().ok())
            .unwrap_or(0)
    };
    written.lines().filter(|line| line.starts_with("test result: ")).fold(Count::default(), |sum, line| {
        Count { passed: sum.passed + number(line, "passed"), failed: sum.failed + number(line, "failed") }
    })
}

/// Prints which were slow, which failed, and the sum.
fn conclude(mut ended: Vec<Ended>) -> Result<(), Failure> {
    ended.sort_by_key(|job| std::cmp::Reverse(job.time));
    eprintln!("\nThe slowest:");
    for job in ended.iter().take(SLOWEST) {
        eprintln!("{:6.1} s  {}", job.time.as_secs_f64(), job.name);
    }
    let failed: Vec<&str> =
        ended.iter().filter(|job| job.count.failed > 0).map(|job| job.name.as_str()).collect();
    let sum = ended.iter().fold(Count::default(), |sum, job| Count {
        passed: sum.passed + job.count.passed,
        failed: sum.failed + job.count.failed,
    });
    eprintln!("\n{} passed, {} failed", sum.passed, sum.failed);
    if failed.is_empty() && sum.passed > 0 {
        return Ok(());
    }
    let names = if failed.is_empty() { "no test was found".into() } else { failed.join("\n  ") };
    Err(Failure::new(format!("\nFailed: tests\n  {names}")))
}

/// Kills a process and all that it started and that still belongs to it.
fn kill_with_descendants(process: u32) {
    let children = output(Command::new("ps").args(["-o", "pid=", "--ppid", &process.to_string()]));
    if let Some(pid) = Pid::from_raw(process.cast_signed()) {
        let _ = kill_process(pid, Signal::KILL);
    }
    let children = children.unwrap_or_default();
    children.split_whitespace().filter_map(|pid| pid.parse().ok()).for_each(kill_with_descendants);
}

#[cfg(test)]
mod tests {
    use super::{AT_ONCE, Count, Kind, count, has_room};

    #[test]
    fn a_job_in_the_background_takes_no_place_but_delays_those_that_run_alone() {
        let beside = |ordinary| [Kind::Background].into_iter().chain(vec![Kind::Ordinary; ordinary]);
        assert!(has_room(beside(AT_ONCE - 1), Kind::Ordinary));
        assert!(!has_room(beside(AT_ONCE), Kind::Ordinary));
        assert!(!has_room(beside(0), Kind::Alone));
        assert!(!has_room([Kind::Alone].into_iter(), Kind::Alone));
        assert!(has_room([].into_iter(), Kind::Alone));
    }

    #[test]
    fn results_of_several_harnesses_are_added() {
        let written = "\
running 3 tests
test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.01s
test result: FAILED. 4 passed; 2 failed; 1 ignored; 0 measured; 10 filtered out; finished in 1.52s
";
        assert_eq!(count(written), Count { passed: 7, failed: 2 });
        assert_eq!(count("passed: 3 passed;"), Count::default());
    }
}
