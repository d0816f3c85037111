"""Tries the whole catalogue on the programs with planted mistakes, under load, and prints figures.

    STRONGROOM_BIN_DIR=target/release target/python/bin/python3 tests/explore/full.py [PROGRAM...]

Start it on an idle machine, because it measures time. Names of programs, such as `api_token`, shorten it.
"""

import contextlib
import multiprocessing
import os
import re
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

from planted import PLANTED
from sandbox import Sandbox
from test_corrected import expect_a_note_on_varying_calls
from test_interruptions import expect_kills_to_leave_nothing
from twelve import BY_NAME, build, expect_no_finding, replay

CORES = len(os.sched_getaffinity(0))
# For the first finding with a symptom, and for each further place that has it.
REPLAYS, FURTHER_REPLAYS = 20, 2
KILLS = 30
MAX_OVERHEAD = 0.3


def overhead(box):
    """Returns what a run costs beyond its command. This includes its share of the set-up and of second runs."""
    began = time.monotonic()
    report = box.explore("--jobs", "1", "--failures", "error", "--thorough", *BY_NAME["invoices"].arguments("correct"))
    seconds = (time.monotonic() - began - sum(run["seconds"] for run in report["runs"])) / len(report["runs"])
    assert seconds <= MAX_OVERHEAD, f"a run costs {seconds:.2f} s more than its command"
    return f"{seconds:.2f} s for each of {len(report['runs'])} runs"


def within_a_minute(box, program):
    """Explores as a user does who knows nothing of the mistake."""
    began = time.monotonic()
    program.expect_mistake(box.explore("--budget", "1m", *program.arguments("mistaken"), code=(0, 2)), all_calls=True)
    seconds = time.monotonic() - began
    assert seconds < 61, f"the budget of a minute became {seconds:.0f} s"
    return f"{seconds:.0f} s"


def catalogue(box, program, variant, jobs):
    """Returns the number of runs, the findings, and the number of replays."""
    # Dozens of runs hang, and `within_a_minute` has tried the default limit.
    limit = ["--timeout", "6s"] if (program.result, variant) == ("hang", "mistaken") else []
    options = ["--quick", "--jobs", str(jobs), "--budget", "30m", *limit]
    report = box.explore(*options, *program.arguments(variant), code=(0, 2), limit=1900)
    assert report["complete"], report["counts"]
    if variant == "correct":
        expect_no_finding(report)
    else:
        program.expect_mistake(report, all_calls=True)
    replays = Counter()
    for finding in report["findings"] if jobs > 1 else []:
        symptom = finding["result"], re.sub(r"\d+", "", finding["reason"])
        times = FURTHER_REPLAYS if replays[symptom] else REPLAYS
        replay(box, finding, times)
        replays[symptom] += times
    found = sorted((finding["result"], finding["id"]) for finding in report["findings"])
    return report["counts"]["runs"], found, replays.total()


def planted(box, program):
    """Tries all failures on a corrected program of planted.py, and the fitting one on its mistake."""
    corrected = box.explore("--quick", "--budget", "30m", *program.arguments("correct"), limit=1900)
    expect_no_finding(corrected)
    plan = ["--quick", "--calls", program.function, "--failures", program.failure]
    program.expect_mistake(box.explore(*plan, *program.arguments("mistaken"), code=2))
    return f"{program.result}; corrected, no finding in {corrected['counts']['runs']} runs"


def varying(box):
    return f"a note and no finding in {expect_a_note_on_varying_calls(box)['counts']['runs']} runs"


def kills(box):
    expect_kills_to_leave_nothing(box, [0.002 * number**2 for number in range(KILLS)])
    return f"nothing left after {KILLS + 4} kills"


def attempt(test, *arguments):
    """Returns the result of a test, or None after it has printed the failure."""
    try:
        with Sandbox() as box:
            return test(box, *arguments)
    except (AssertionError, subprocess.TimeoutExpired) as error:
        print(f"FAILED: {test.__name__} {[getattr(one, 'name', one) for one in arguments]}: {error}", flush=True)
        return None


def side_by_side(count, tasks):
    """Runs tests in processes of their own, so that each sees only its own descendants."""
    began = time.monotonic()
    with ProcessPoolExecutor(count, multiprocessing.get_context("fork")) as pool:
        futures = {task: pool.submit(attempt, *task) for task in tasks}
    print(f"{len(tasks)} tests took {time.monotonic() - began:.0f} s", flush=True)
    return {task: future.result() for task, future in futures.items()}


@contextlib.contextmanager
def busy_cores():
    """Uses whatever time the explorations leave. Those beside each other are the load that slows them down."""
    # A loop ends with this process, even if that is killed.
    loop = ["nice", "-n", "10", "sh", "-c", "while kill -0 $PPID; do :; done"]
    loops = [subprocess.Popen(loop) for _ in range(CORES)]
    try:
        yield
    finally:
        for process in loops:
            process.kill()
            process.wait()


def print_table(programs, done):
    """Returns whether 1 and 8 jobs had the same findings."""
    row = "{:15} {:9} {:>9} {:>14} {:>9} {:>8} {:>11} {:>15}".format
    print(row("program", "mistake", "time", "runs, mistaken", "findings", "replays", "1 = 8 jobs", "runs, corrected"))
    all_same = True
    for program in programs:
        one, eight, *corrected = (
            done[catalogue, program, variant, jobs] for variant in ("mistaken", "correct") for jobs in (1, 8)
        )
        if not (one and eight and all(corrected) and done[within_a_minute, program]):
            print(f"{program.name:15} FAILED")
            continue
        found, same = len(eight[1]), "yes" if one[1] == eight[1] else f"NO: {one[1]}, {eight[1]}"
        all_same &= same == "yes"
        runs = [f"{first[0]} + {second[0]}" for first, second in ((one, eight), corrected)]
        seconds = done[within_a_minute, program]
        print(row(program.name, program.result, seconds, runs[0], found, eight[2], same, runs[1]))
    return all_same


def main():
    # The programs that wait longest begin first.
    chosen = {program.name: program for program in PLANTED} | BY_NAME
    chosen = [chosen[name] for name in sys.argv[1:] or chosen]
    programs, more = [one for one in chosen if one not in PLANTED], [one for one in chosen if one in PLANTED]
    programs.sort(key=lambda program: (program.result != "hang", program.source.endswith(".c")))
    for source in [*(program.source for program in chosen), "invoices.c", "api_token.c", "varying.c"]:
        build(source)

    done = side_by_side(1, [(overhead,)])
    done |= side_by_side(3, [(within_a_minute, program) for program in programs])
    both = [(catalogue, program, variant) for program in programs for variant in ("mistaken", "correct")]
    with busy_cores():
        done |= side_by_side(4 * CORES, [(*task, 1) for task in both] + [(varying,), (kills,)])
        done |= side_by_side(CORES + 1, [(*task, 8) for task in both] + [(planted, one) for one in more])

    all_same = print_table(programs, done)
    for program in more:
        print(f"{program.name}: {done[planted, program] or 'FAILED'}")
    for test in (overhead, varying, kills):
        print(f"{test.__name__}: {done[test,] or 'FAILED'}")
    sys.exit(0 if all_same and all(done.values()) else 1)


if __name__ == "__main__":
    main()
