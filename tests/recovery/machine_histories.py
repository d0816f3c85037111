"""Random histories of several machines, in which etcd is restored from snapshots.

Every acknowledged change is served by all machines, or its loss is reported, and all machines agree on slots.
`SEED` chooses one history. `BUMP=1` restores with `--bump-revision`, which needs etcd 3.4.27 or 3.5.10.
"""

import copy
import os
import random
from dataclasses import dataclass, field

import tomllib
from etcd_server import EtcdCase
from installation import PIN, advised, main, wait_until

ROUNDS = 2
MAX_MACHINES = 3
BUMP = ["--bump-revision=1000000000", "--mark-compacted"] if os.environ.get("BUMP") == "1" else []
# The names aren't in alphabetical order, which a machine could guess.
NAMES = ("staging", "billing", "archive")
AS_USER = {"STRONGROOM_PIN": PIN, "STRONGROOM_ROLE": "crypto-user"}


@dataclass
class Cluster:
    serial: str
    labels: set = field(default_factory=set)


class History:
    """Machines on one etcd, and a model of the clusters that etcd must have."""

    def __init__(self, case, seed):
        self.case, self.random, self.seed = case, random.Random(seed), seed
        self.steps, self.count, self.running, self.stopped = [], 0, [], []
        # Whether etcd has lost changes that nobody has accepted yet, so that any command may be refused.
        self.is_rolled_back = False
        # The clusters that got a slot while etcd didn't know the slots of lost clusters.
        self.placed_blindly = set()
        # The keys and clusters of commands that failed. A daemon can stop between a commit and its reply.
        self.unclear = set()

        first = self.new_home()
        first.run(f"up --store etcd://{case.etcd} --nodes 1 --crypto-user {PIN}")
        self.running.append(first)
        self.clusters = {"default": Cluster(served(first)["default"]["serial"])}
        self.take(self.join)

    def context(self):
        return f"SEED={self.seed}: {', '.join(self.steps)}"

    def take(self, step):
        self.steps.append(step.__name__)
        step()

    def take_some(self, least, most, steps):
        for step in self.random.choices(steps, k=self.random.randint(least, most)):
            self.take(step)

    def play_round(self):
        changes = [self.create_key] * 4 + [self.delete_key, self.create_cluster, self.delete_cluster]
        machines = [self.join, self.replace_disk, self.stop, self.start]
        self.take_some(2, 4, [self.create_cluster, *changes[3:], *machines])
        self.check_all_agree()

        self.take_some(0, 2, [self.stop])
        self.case.save_snapshot()
        saved = copy.deepcopy(self.clusters)
        absent = list(self.stopped)
        self.steps.append("save")
        self.take_some(0, 3, [*changes, self.join, self.replace_disk])
        self.take(self.create_key)

        for home in [home for home in self.running if self.random.random() < 0.75]:
            self.stop(home)
        self.case.restore_snapshot(*BUMP)
        lost, self.clusters, self.is_rolled_back = self.clusters, copy.deepcopy(saved), True
        self.steps.append("restore")

        # A machine that was down knows of no loss, and its new changes reuse the revisions of the lost ones.
        for home in absent:
            self.start(home)
        self.take_some(3, 14, [*changes, *[self.create_key] * 5])
        self.check_loss_is_reported(saved, lost)
        self.accept(saved, lost)
        self.check_all_agree()

    def new_home(self):
        self.count += 1
        return self.case.home(f"m{self.count}")

    def change(self, line, home=None):
        """Runs a command on a running machine, and returns whether it was acknowledged."""
        if not self.running:
            return False
        succeeded, data = (home or self.random.choice(self.running)).attempt(line, **AS_USER)
        assert succeeded or self.is_rolled_back, f"{self.context()}: {line}: {data}"
        return succeeded

    def create_key(self):
        self.count += 1
        name, label = self.random.choice(sorted(self.clusters)), f"key{self.count}"
        if self.change(f"key generate-symmetric aes --key-length-bytes 32 --label {label} --cluster {name}"):
            self.clusters[name].labels.add(label)
        else:
            self.unclear.add(label)

    def delete_key(self):
        keys = sorted((name, label) for name, cluster in self.clusters.items() for label in cluster.labels)
        for name, label in self.random.sample(keys, min(1, len(keys))):
            if self.change(f"key delete --filter attr.label={label} --cluster {name}"):
                self.clusters[name].labels.remove(label)
            else:
                self.unclear.add(label)

    def create_cluster(self):
        name = self.random.choice(NAMES)
        # A machine that has noticed the loss doesn't know which clusters etcd has.
        homes = [home for home in self.running if not self.is_rolled_back or not is_reported(home)]
        if name in self.clusters or not homes:
            return

        home = self.random.choice(homes)
        if self.change(f"up --cluster {name} --nodes 1 --crypto-user {PIN}", home):
            self.clusters[name] = Cluster(served(home)[name]["serial"])
            if self.is_rolled_back:
                self.placed_blindly.add(name)
            self.place_nodes()
        else:
            self.unclear.add(name)

    def delete_cluster(self):
        name = self.random.choice(NAMES)
        if name not in self.clusters:
            return
        if self.change(f"cluster delete --cluster {name} --yes"):
            del self.clusters[name]
            self.place_nodes()
        else:
            self.unclear.add(name)

    def join(self):
        if len(self.running + self.stopped) < MAX_MACHINES:
            home = self.new_home()
            home.run(f"join {self.random.choice(self.running).run('invite')['invitation']}")
            self.running.append(home)

    def replace_disk(self):
        if len(self.running) < 2:
            return
        home = self.running.pop(self.random.randrange(len(self.running)))
        clusters = served(home)
        home.lose()

        for name, cluster in clusters.items():
            for node in own_nodes(cluster):
                self.change(f"node remove {node} --cluster {name}")
        self.join()

    def stop(self, home=None):
        if home or len(self.running) > 1:
            home = home or self.random.choice(self.running)
            home.down()
            self.running.remove(home)
            self.stopped.append(home)

    def start(self, home=None):
        """Starts a machine, and returns the message if it's refused."""
        if not self.stopped:
            return ""
        home = home or self.random.choice(self.stopped)
        succeeded, data = home.attempt("up")
        if not succeeded and not home.run("status")["running"]:
            assert self.is_rolled_back, f"{self.context()}: {data}"
            return data

        self.stopped.remove(home)
        self.running.append(home)
        self.place_nodes([home])
        return ""

    def place_nodes(self, homes=None):
        """Waits until machines know the model's clusters, and gives each machine a node of each."""
        expected = {name: cluster.serial for name, cluster in self.clusters.items()}
        for home in homes or self.running:

            def is_ready(home=home):
                found = {name: cluster["serial"] for name, cluster in served(home).items()}
                return found == expected or (self.is_rolled_back and home.troubles())

            wait_until(is_ready, lambda home=home: f"{self.context()}: {home.troubles()}")
            for name, cluster in served(home).items():
                if not own_nodes(cluster):
                    self.change(f"node add --cluster {name}", home)

    def check_loss_is_reported(self, saved, lost):
        refusals = [self.start(home) for home in list(self.stopped)]
        for refusal in filter(None, refusals):
            self.case.assertIn("strongroom store accept", refusal, self.context())
        if not any(refusals):
            wait_until(lambda: any(map(is_reported, self.running)), lambda: f"{self.context()}: no report")

        for name, cluster in saved.items():
            is_same = name in lost and name in self.clusters and lost[name].serial == self.clusters[name].serial
            if not is_same or lost[name].labels == cluster.labels:
                continue
            for home in self.running:

                def has_stopped(home=home, name=name):
                    return is_reported(home) and not home.attempt(f"key list --cluster {name}", **AS_USER)[0]

                wait_until(has_stopped, lambda name=name: f"{self.context()}: a machine still serves {name}")

    def accept(self, saved, lost):
        """Follows the guide, and gives up the clusters that etcd lacks. Each of them must be reported first."""
        for home in list(self.running):
            self.stop(home)
        for home in self.stopped:
            home.run("store accept")
        for home in self.stopped:
            home.run("up")
        self.running, self.stopped, self.is_rolled_back = self.stopped, [], False

        reported = {cluster["name"] for home in self.running for cluster in home.run("status")["unserved"]}
        serials = {cluster.serial for cluster in saved.values()}
        missing = {name for name, cluster in lost.items() if cluster.serial not in serials}
        self.case.assertLessEqual(missing, reported, self.context())

        for home in self.running:
            for cluster in home.run("status")["unserved"]:
                # Another machine may just have given the cluster up for all.
                home.attempt(advised(cluster["problem"])[-1].replace("cluster delete", "cluster delete --yes"))
        self.resolve_unclear(self.running[0])

    def resolve_unclear(self, home):
        """Takes the outcome of failed commands from one machine. The others must agree with it."""
        found = served(home)
        for name in self.unclear & set(NAMES):
            if name in found:
                self.clusters.setdefault(name, Cluster(found[name]["serial"]))
            else:
                self.clusters.pop(name, None)
            self.placed_blindly.add(name)

        self.place_nodes()
        for name, cluster in self.clusters.items():
            cluster.labels = (cluster.labels - self.unclear) | (home.labels(name) & self.unclear)
        self.unclear = set()

    def check_all_agree(self):
        for home in list(self.stopped):
            self.start(home)
        self.place_nodes()

        for home in self.running:
            home.run("up")
            wait_until(lambda home=home: not home.run("status")["unserved"], home.troubles)
            found = {name: home.labels(name) for name in self.clusters}
            expected = {name: cluster.labels for name, cluster in self.clusters.items()}
            self.case.assertEqual(found, expected, self.context())

        for name in self.clusters:
            slots = {slot_of(home, name) for home in self.running}
            is_excused = self.placed_blindly and any(f"{name} has slot" in home.troubles() for home in self.running)
            self.case.assertTrue(len(slots) == 1 or is_excused, f"{self.context()}: {name} has the slots {slots}")


def served(home):
    return {cluster["name"]: cluster for cluster in home.run("status")["clusters"]}


def own_nodes(cluster):
    return [node["node"] for node in cluster["nodes"] if not node.get("machine")]


def is_reported(home):
    return "restored from a" in home.troubles()


def slot_of(home, name):
    tables = tomllib.loads((home.path / "client.toml").read_text())["cluster"]
    return [table["name"] for table in tables].index(name)


class MachineHistories(EtcdCase):
    def play(self, seed):
        history = History(self, int(os.environ.get("SEED", seed)))
        for _ in range(ROUNDS):
            history.play_round()

    def test_first_history_loses_nothing_silently(self):
        self.play(0)

    def test_second_history_loses_nothing_silently(self):
        self.play(1)


if __name__ == "__main__":
    main()
