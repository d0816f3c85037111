"""curl, Node.js and Python's `ssl` with reference PEMs. Most of them get the library by openssl.cnf."""

import keys
import peer
from cluster import PROVIDERS, main
from load import PAGE, Load
from servers import Case, Server, program, reserve_port
from ways import MESSAGE, verify

SETUPS = ["engine", *PROVIDERS]


class PythonServer(Server):
    def __init__(self, cluster, setup, key):
        super().__init__(cluster, [key], cluster.environment(setup))
        self.line = [program("python3"), peer.__file__, "serve", str(self.ports[key])]
        self.line += [key.certificate, key.path, self.pid_file]

    def is_ready(self):
        return True


class Clients(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.authority, cls.port, key = keys.authority(cls.cluster), reserve_port(), cls.software[1]
        cls.server = cls.enterClassContext(peer.Server(cls.port, key.certificate, key.path, clients=cls.authority))

    def test_curl_shows_a_client_certificate(self):
        ways = [(setup, []) for setup in SETUPS] + [(None, ["--engine", "cloudhsm"])]
        for setup, options in ways:
            for key in self.sites:
                for version in ("1.2", "1.3"):
                    with self.subTest(setup, key=key, tls=version), self.cluster.expect(sign=signatures(key)):
                        ended = self.curl(key, *options, "--tls-max", version, env=self.cluster.environment(setup))
                        self.assertEqual((ended.stdout.decode(), ended.stderr), (PAGE, ""))

    def test_curl_names_the_missing_pin_and_sends_no_wrong_signature(self):
        for setup, options in (("engine", []), ("provider-last", []), (None, ["--engine", "cloudhsm"])):
            with self.subTest(setup):
                ended = self.curl(self.ec, *options, env=self.cluster.environment(setup, CLOUDHSM_PIN=None), ok=False)
                self.assertIn("CLOUDHSM_PIN isn't set", ended.stderr)
                # That is the server's alert for a wrong signature.
                self.assertNotIn("decrypt error", ended.stderr)

    def test_python_shows_a_client_certificate_from_several_threads(self):
        for setup in ("engine", "provider-last"):
            for key in (self.rsa, self.ec):
                with self.subTest(setup, key=key), self.cluster.expect(sign=peer.REQUESTS, login=1):
                    line = [program("python3"), peer.__file__, "get", self.port, key.certificate, key.path]
                    ended = self.cluster.run(*line, self.authority, env=self.cluster.environment(setup))
                    self.assertEqual(ended.stdout.decode().split(), [PAGE] * peer.REQUESTS)

    def test_python_serves_with_a_thread_for_each_request(self):
        for setup in ("engine", "provider-first"):
            for key in (self.rsa, self.ec):
                with self.subTest(setup, key=key), PythonServer(self.cluster, setup, key) as server:
                    server.check_sites()
                    before = self.cluster.count()
                    with Load(self.cluster, [server.ports[key]] * 4) as load:
                        load.go_on()
                    self.assertEqual(self.cluster.count() - before, len(load.answered))

    def test_node_signs_in_each_way_that_loads_the_library(self):
        shared = (self.cluster.root / "provider-last.cnf").read_text()
        self.cluster.file(shared.replace("openssl_conf", "nodejs_conf"), "node.cnf")
        own_form = self.ec.generate_file("provider-reference-pem")
        verify(self.ec, self.node(own_form, "node").stdout)
        verify(self.ec, self.node(self.ec.path, "provider-last", "--openssl-shared-config").stdout)
        verify(self.ec, self.node(self.ec.path, None, first='crypto.setEngine("cloudhsm");').stdout)
        self.assertIn("ERR_OSSL", self.node(own_form, None, ok=False).stderr)

    def node(self, path, setup, *options, first="", ok=True):
        sign = 'process.stdout.write(crypto.sign("sha256", fs.readFileSync(0), fs.readFileSync(process.argv[1])))'
        line = ["node", *options, "--eval", first + sign, path]
        return self.cluster.run(*line, env=self.cluster.environment(setup), stdin=MESSAGE, ok=ok)

    def curl(self, key, *options, **run):
        line = [program("curl"), "--silent", "--show-error", "--cacert", self.authority, *options]
        line += ["--cert", key.certificate, "--key", key.path, f"https://127.0.0.1:{self.port}/"]
        return self.cluster.run(*line, **run)


def signatures(key):
    return int(key.handle is not None)


if __name__ == "__main__":
    main()
