"""Removes, empties, garbles and rolls back each file of docs/internals/storage.md, with the daemon stopped and running.

Either nothing is lost, or `status` reports the loss, and its advice repairs it. The table of that page decides which
files there are, and lost_disk.py checks that the table is complete. `ONLY` selects cases by a regular expression.
"""

import json
import os
import random
import re
import shutil
import signal
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tomllib
from clocks import later
from installation import NO_SCHEDULE, PIN, ROOT, Case, Home, advised, files_of, main, section, wait_until

WORKERS = 3
SETTINGS = "secrets.json", "config.toml", "twins/twin/device.toml", "authorities/customerCA.crt"


def listed_names():
    rows = re.findall(r"^\| (`.*?) \|", section("docs/internals/storage.md", "Files"), re.MULTILINE)
    return [name for row in rows for name in re.findall("`(.*?)`", row)]


def example_of(name):
    """Returns a path for a name of the table."""
    name = name.replace("NAME", "default").replace("TIME", "1700000000").replace("*", "x")
    return re.sub(r"\bN\b", "0", name).rstrip("/")


def regular_files(path):
    return [file for file in path.rglob("*") if file.is_file()] if path.is_dir() else [path]


def overwrite(path, content_for):
    """Overwrites a file, or all files of a directory. A file that only exists at times is created."""
    for file in regular_files(path):
        if file.is_socket():
            file.unlink()
        file.parent.mkdir(0o700, exist_ok=True)
        file.touch(0o600)
        file.write_bytes(content_for(file.stat().st_size))


def remove(path, _earlier):
    shutil.rmtree(path) if path.is_dir() else path.unlink()


def empty(path, _earlier):
    overwrite(path, lambda _: b"")


def garble(path, _earlier):
    overwrite(path, lambda size: random.Random(size).randbytes(size or 64))


def roll_back(path, earlier):
    remove(path, earlier)
    shutil.copytree(earlier, path) if earlier.is_dir() else shutil.copy2(earlier, path)


class Installation:
    """A data directory in which all parts have changed since an earlier copy. Its newest backup has everything."""

    def __init__(self, home):
        self.home, folder = home, home.folder
        self.earlier, self.intact = folder / "earlier", folder / "intact"
        self.reports, self.pid = [], None
        home.configure(NO_SCHEDULE)
        home.fill("--officer olga --quorum 2")
        shutil.copy(ROOT / "crates/twin/profiles/standard/1-token.toml", folder / "device.toml")
        home.run(f"up --cluster twin --nodes 1 --profile device.toml --crypto-user {PIN}")
        self.first_backup = home.run("backup create")["id"]
        home.down()
        home.shell("cp -a home earlier")

        home.up()
        home.run(f"up --cluster later --nodes 1 --crypto-user {PIN}")
        home.create_key("late")
        home.run("node add")
        home.create_kms_key()
        home.create_authority()
        home.create_cloudhsm_cluster()
        settings = home.path / "client.toml"
        settings.write_text(settings.read_text().replace('name = "another"', 'name = "another"\nretry = "off"'))
        home.run("root-keys rotate")
        home.up()
        self.expected = self.state()
        home.down()
        home.shell("cp -a home intact")

    def state(self):
        home = self.home
        state = home.describe_all() | {"later": home.keys("later")}
        state["default"] = [key for key in state["default"] if key["attributes"]["label"] != "meanwhile"]
        state["addresses"] = [node["address"] for node in home.run("node list")["nodes"]]
        state["client.toml"] = tomllib.loads((home.path / "client.toml").read_text())
        return state | {name: (home.path / name).read_text() for name in SETTINGS}

    def changes_anything(self, name, harm):
        path, earlier = self.intact / name, self.earlier / name
        if harm is not roll_back:
            return harm is not remove or path.exists() or name.endswith(".sock")
        if path.is_dir():
            return earlier.is_dir() and files_of(path) != files_of(earlier)
        return path.is_file() and earlier.is_file() and path.read_bytes() != earlier.read_bytes()

    def try_case(self, name, harm, is_running):
        home = self.home
        self.reports = []
        self.pid = None
        home.reset_to("intact")
        path = home.path / name
        try:
            if is_running:
                self.pid = home.up()["pid"]
            if harm is not remove or path.exists():
                harm(path, self.earlier / name)

            is_acknowledged = False
            if is_running:
                line = "key generate-symmetric aes --label meanwhile --key-length-bytes 32"
                is_acknowledged = home.attempt(line, STRONGROOM_PIN=PIN, STRONGROOM_ROLE="crypto-user")[0]
                self.follow_advice(name)
            self.restart(name)
            self.follow_advice(name)
            self.check(name, harm, is_acknowledged)
        finally:
            self.stop()

    def check(self, name, harm, is_acknowledged):
        found = self.state()
        lost = {part for part, expected in self.expected.items() if found[part] != expected}
        # docs/reference/problems.md lists these limits.
        if (name, harm) == ("client.toml", roll_back):
            lost.discard(name)
        is_noticed_late = (name, harm) == ("clusters/default", garble) and self.reports
        if is_acknowledged and not is_noticed_late and "meanwhile" not in self.home.labels():
            lost.add("an acknowledged key")
        is_reported = name == "backups" and self.reports
        if not is_reported and not self.home.attempt(f"backup verify --id {self.first_backup}")[0]:
            lost.add("the first backup")
        assert not lost, f"lost {lost} after {self.reports}"

    def stop(self):
        self.home.down()
        # `down` needs the control socket and the lock.
        if self.pid and self.is_alive():
            os.kill(self.pid, signal.SIGTERM)
            wait_until(lambda: not self.is_alive())

    def is_alive(self):
        try:
            return str(self.home.path).encode() in Path(f"/proc/{self.pid}/cmdline").read_bytes()
        except OSError:
            return False

    def restart(self, name):
        """Restarts the daemon. If it refuses to start, it must name the file, which then is moved away or put back."""
        home = self.home
        self.stop()
        succeeded, refusal = home.attempt(f"up --aws {home.address}")
        if not succeeded and not home.run("status")["running"]:
            assert name in refusal, refusal
            self.reports.append(refusal)
            self.repair_by_hand(name)
            succeeded, refusal = home.attempt(f"up --aws {home.address}")
        self.pid = home.run("status").get("pid")
        assert self.pid, refusal

    def repair_by_hand(self, name):
        if name in ("root.key", "maker.key"):
            shutil.copy2(self.intact / name, self.home.path / name)
        else:
            remove(self.home.path / name, None)

    def follow_advice(self, name):
        home = self.home
        for _ in range(8):
            succeeded, status = home.attempt("status")
            causes = home.causes() if succeeded and status["running"] else {}
            if not causes:
                return
            text, cause = next(iter(causes.items()))
            self.reports.append(f"{text}: {cause}")
            self.follow(name, cause)
        raise AssertionError(f"the advice doesn't help: {self.reports}")

    def follow(self, name, cause):
        home = self.home
        if name in ("root.key", "maker.key") and (self.intact / name).read_bytes() != files_of(home.path).get(name):
            assert name in cause, cause
            self.repair_by_hand(name)
            self.restart(name)
            return

        if deletion := re.search(r"delete (/\S+)", cause):
            os.unlink(deletion[1])
            return

        # Commands after "instead" give the part up.
        lines = advised(cause.partition("instead")[0])
        assert lines, cause
        for line in lines:
            ended = home.execute(["sh", "-c", f"strongroom {line}"])
            assert ended.returncode in (0, 3), f"{line}: {ended.stdout} after {self.reports}"
        if "restart the daemon" in cause:
            self.restart(name)


class EveryFile(Case):
    def test_no_loss_of_a_listed_file_is_silent(self):
        cases = [
            (example_of(name), harm, is_running)
            for name in listed_names()
            for harm in (remove, empty, garble, roll_back)
            for is_running in (False, True)
        ]
        self.assertGreater(len(cases), 400)

        with ThreadPoolExecutor(WORKERS) as pool:
            results = pool.map(self.try_cases, [cases[worker::WORKERS] for worker in range(WORKERS)])
            outcomes = {title: outcome for result in results for title, outcome in result.items()}
        failures = {title: outcome for title, outcome in outcomes.items() if outcome not in ("reported", "harmless")}
        print(f"{len(outcomes)} cases, {list(outcomes.values()).count('reported')} reported")
        self.assertTrue(outcomes, "no case was tried")
        self.assertFalse(failures, json.dumps(failures, indent=1, sort_keys=True))

    def try_cases(self, cases):
        home = Home(Path(tempfile.mkdtemp(dir=self.folder)), "home")
        self.addCleanup(home.down)
        installation = Installation(home)
        outcomes = {}
        for name, harm, is_running in cases:
            title = f"{name} {harm.__name__} {'running' if is_running else 'stopped'}"
            if re.search(os.environ.get("ONLY", ""), title) and installation.changes_anything(name, harm):
                try:
                    installation.try_case(name, harm, is_running)
                    outcomes[title] = "reported" if installation.reports else "harmless"
                except Exception as error:  # noqa: BLE001 (the test reports all cases)
                    outcomes[title] = repr(error)
        return outcomes


class SeveralFiles(Case):
    """Losses that need more than one file, or a change of the daemon's state between the loss and its report."""

    def setUp(self):
        super().setUp()
        self.used = home = self.home(config=NO_SCHEDULE)
        home.run(f"up --crypto-user {PIN}")
        home.down()
        home.shell("cp -a home earlier")
        home.run("up")
        home.create_key("late")

    def restart_with(self, script):
        self.used.down()
        self.used.shell(f"cd home && {script}")
        self.used.attempt("up")

    def advice(self, index=0):
        [cause] = self.used.causes().values()
        return advised(cause)[index]

    def test_rollback_with_the_commit_marker_needs_accept(self):
        home = self.used
        self.restart_with("rm -r clusters && cp -a ../earlier/clusters .")
        self.assertFalse(home.serves("default"))
        home.run(self.advice(-1))
        self.restart_with("true")
        self.assertEqual((home.labels(), home.causes()), (set(), {}))

    def test_rollback_with_the_inventory_is_found_by_the_backup(self):
        home = self.used
        home.run("backup create")
        self.restart_with("rm -r clusters && cp -a ../earlier/clusters ../earlier/inventory.json .")
        self.restart_with("true")
        home.run(self.advice())
        self.assertEqual((home.labels(), home.causes()), ({"late"}, {}))

    def test_store_of_a_deleted_namesake_is_not_served(self):
        home = self.used
        home.down()
        home.shell("cp -a home/clusters former")
        home.run("up")
        home.run("cluster delete --cluster default --yes")
        home.run("up")
        self.restart_with("rm -r clusters && mv ../former clusters")
        self.assertIn("a cluster with this name, but not the cluster that", home.refusal("status --check"))

    def test_backup_without_its_entry_is_listed_and_advised(self):
        home = self.used
        home.run("backup create")
        home.create_key("latest")
        newest = home.run("backup create")["id"]
        self.restart_with(f": > backups/{newest}.json && : > clusters/default/db")
        home.run(self.advice())
        self.assertEqual((home.labels(), home.causes()), ({"late", "latest"}, {}))

    def test_last_backup_with_the_saved_passwords_does_not_expire(self):
        home = self.used
        intact = json.loads((home.path / "secrets.json").read_text())["default"]
        good = home.run("backup create")["id"]
        (home.path / "secrets.json").unlink()
        home.run("up --cluster other")
        other = home.run("backup create")
        self.assertEqual(other["missing"], ["secrets.json"])

        home.down()
        home.env |= later(200)
        home.run("up")
        home.run("clock confirm")
        home.run("backup create")
        wait_until(lambda: {one["id"]: one["state"] for one in home.backups()}[other["id"]] != "READY", home.backups)
        line = advised(home.causes()["The saved passwords are incomplete"])[0]
        self.assertEqual(home.run(line)["backup"], good)
        saved = json.loads((home.path / "secrets.json").read_text())
        self.assertEqual((saved["default"], "other" in saved), (intact, True))

    def test_typing_error_is_reported_with_its_line_until_it_is_corrected(self):
        home = self.used
        file = home.path / "config.toml"
        intact = file.read_text()
        home.run("backup create")
        file.write_text(intact + "retention_days 30\n")
        self.assertIn("line 4", home.causes()["The daemon's configuration is damaged"])

        file.write_text("\ufeff" + intact.replace("\n", "\r\n"))
        self.assertEqual(home.causes(), {})

    def test_up_creates_no_cluster_over_an_unfinished_restore(self):
        home = self.used
        (home.path / "restoring.json").write_text('{"id": "backup-a", "parts": [{"Cluster": "other"}]}')
        self.assertIn("backup-a was interrupted", home.refusal("up --cluster other"))
        self.assertFalse((home.path / "clusters/other").exists())

    def test_oversized_inventory_is_rebuilt_in_little_memory(self):
        home = self.used
        for count in 120_000, 2_000_000:
            home.down()
            (home.path / "inventory.json").write_text(
                '{"checksum":"0","inventory":{"a":[' + '{"a":0},' * count + "0]}}"
            )
            status = Path(f"/proc/{home.run('up')['pid']}/status").read_text()
            self.assertLess(int(re.search(r"VmHWM:\s*(\d+)", status)[1]), 100 * 1024)
            self.assertEqual((home.labels(), list(home.causes())), ({"late"}, ["The inventory was missing or damaged"]))


if __name__ == "__main__":
    main()
