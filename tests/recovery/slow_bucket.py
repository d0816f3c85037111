"""A bucket that stops answering holds up no local backup."""

import threading
from concurrent.futures import ThreadPoolExecutor

import web_identity
from api_clusters import create_active_cluster
from installation import LIMIT, Case, main, wait_until


class Handler(web_identity.Handler):
    def do_PUT(self):
        self.server.objects[self.path.split("?")[0]] = self.body()
        self.answer(200)

    def answer(self, status, body=b""):
        if not self.server.answers.is_set():
            self.server.hanging.append(f"{self.command} {self.path}")
            self.server.answers.wait(2 * LIMIT)
        super().answer(status, body)


class SlowBucket(Case):
    def test_backups_are_complete_while_transfers_hang(self):
        bucket = self.enterContext(web_identity.Service())
        bucket.RequestHandlerClass, bucket.hanging, bucket.answers = Handler, [], threading.Event()
        bucket.answers.set()
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        self.addCleanup(bucket.shutdown)

        settings = 'name = "b"\nregion = "r"\naccess_key_id = "a"\nsecret_access_key = "s"\n'
        home = self.home(config=f'[backups.bucket]\nendpoint = "http://127.0.0.1:{bucket.server_port}"\n{settings}')
        home.up(AWS_EC2_METADATA_DISABLED="true")
        old = home.run("backup create")["id"]
        # A backup of the installation includes the newest image of such a cluster.
        create_active_cluster(home)
        home.run("backup create")
        wait_until(lambda: not list(home.path.glob("backups/*.image")), home.troubles)

        # The schedule makes a backup as soon as this cluster has an officer.
        home.run("up --cluster late --uninitialized")
        pool = self.enterContext(ThreadPoolExecutor())
        self.addCleanup(bucket.answers.set)
        bucket.answers.clear()
        restore = pool.submit(home.run, f"backup restore --id {old} --name copy")
        wait_until(lambda: f"GET /b/{old}" in str(bucket.hanging), home.troubles)
        self.assertEqual(home.run("backup create")["missing"], [])

        wait_until(lambda: len(bucket.hanging) > 1, home.troubles)
        home.run("cluster activate --cluster late --password officers-secret")
        wait_until(lambda: home.run("backup list --cluster late")["backups"], home.troubles)

        self.assertFalse(restore.done())
        bucket.answers.set()
        self.assertEqual(restore.result(LIMIT)["cluster"], "copy")


if __name__ == "__main__":
    main()
