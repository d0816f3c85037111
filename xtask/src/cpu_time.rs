//! `xtask cpu-time LOG PROGRAM ...`: runs one test for nextest, and logs the CPU time of all its processes.

use std::collections::BTreeMap;

#[cfg(target_os = "linux")]
pub(crate) use linux::run;

/// The name of this task.
pub(crate) const TASK: &str = "cpu-time";

/// Returns the seconds in a log, by nextest's ID of the program and the name of the test.
pub(crate) fn parse(log: &str) -> BTreeMap<(&str, &str), f64> {
    log.lines().filter_map(parse_line).collect()
}

fn parse_line(line: &str) -> Option<((&str, &str), f64)> {
    let (seconds, test) = line.split_once(' ')?;
    Some((test.split_once(' ')?, seconds.parse().ok()?))
}

#[cfg(target_os = "linux")]
mod linux {
    use std::io::{self, Write};
    use std::path::Path;
    use std::process::{Command, ExitCode};
    use std::time::{Duration, Instant};
    use std::{env, fs, thread};

    use rustix::io::{Errno, retry_on_intr};
    use rustix::process::{Pid, WaitOptions, WaitStatus, getpid, set_child_subreaper, wait};

    /// How long daemons may take to exit after their test. The time of one that takes longer isn't counted.
    const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
    const POLL_INTERVAL: Duration = Duration::from_millis(5);

    /// Runs a program, appends its CPU time to a log, and returns its exit code.
    pub(crate) fn run(log: &Path, program: &str, arguments: &[&str]) -> ExitCode {
        match measure(log, Command::new(program).args(arguments)) {
            Ok(status) => {
                if let Some(signal) = status.terminating_signal() {
                    eprintln!("The test was killed by signal {signal}.");
                }
                status
                    .exit_status()
                    .and_then(|code| u8::try_from(code).ok())
                    .map_or(ExitCode::FAILURE, ExitCode::from)
            }
            Err(error) => {
                eprintln!("cannot measure {program}: {error}");
                ExitCode::FAILURE
            }
        }
    }

    fn measure(log: &Path, command: &mut Command) -> io::Result<WaitStatus> {
        // A daemon detaches from the command that starts it. This makes it our child, so that its time
        // counts.
        set_child_subreaper(Some(getpid()))?;
        let test = Pid::from_child(&command.spawn()?);
        // Orphans are reaped at once, because tests wait for processes to disappear.
        let status = loop {
            match retry_on_intr(|| wait(WaitOptions::empty()))? {
                Some((child, status)) if child == test => break status,
                _ => {}
            }
        };
        let ended = Instant::now();
        while ended.elapsed() < EXIT_TIMEOUT {
            match wait(WaitOptions::NOHANG) {
                Err(Errno::CHILD) => break,
                Ok(Some(_)) => {}
                _ => thread::sleep(POLL_INTERVAL),
            }
        }

        // Nextest also starts each program to list its tests.
        let (Ok(binary), Ok(name)) = (env::var("NEXTEST_BINARY_ID"), env::var("NEXTEST_TEST_NAME")) else {
            return Ok(status);
        };
        let line = format!("{} {binary} {name}\n", seconds_of_children()?);
        // One write, because other tests append at the same time.
        fs::OpenOptions::new().append(true).open(log)?.write_all(line.as_bytes())?;
        Ok(status)
    }

    /// Returns the sum of `cutime` and `cstime`, fields 16 and 17 in proc_pid_stat(5).
    fn seconds_of_children() -> io::Result<f64> {
        let stat = fs::read_to_string("/proc/self/stat")?;
        // Field 2 is a name in parentheses, which may have blanks.
        let from_field_3 = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let ticks: Result<f64, _> = from_field_3.skip(13).take(2).map(str::parse::<f64>).sum();
        Ok(ticks.map_err(io::Error::other)? / rustix::param::clock_ticks_per_second() as f64)
    }
}
