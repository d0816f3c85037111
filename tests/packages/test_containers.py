"""The files of docs/guides/containers.md pass their linters, and give an application a token."""

import json
import shlex
import shutil
import ssl
import subprocess
import sys
import time

import yaml
from sandbox import (
    ACTIONLINT,
    COMPOSE,
    KUBERNETES,
    LIMIT,
    SIGN,
    STARTED,
    SYSTEM_PATH,
    Container,
    Guide,
    kill_container,
    main,
    package,
    pages,
    run,
    save_script,
    unpack,
)

IMAGE = "registry.example.com/strongroom:VERSION"


class Containers(Guide):
    page = "docs/guides/containers.md"

    def test_compose_application_signs(self):
        config = json.loads(self.lint(COMPOSE, self.block("healthcheck:"), "ulimits:", "limits:"))
        service, app = config["services"]["hsm"], config["services"]["app"]
        hsm = self.image(service["image"])
        # Docker fills a new volume with the image's files.
        [volume] = service["volumes"]
        run(["cp", "--archive", f"{hsm.root}{volume['target']}", self.folder / volume["source"]])
        application = self.application(hsm, app["environment"])
        for container, mounts in [(hsm, service["volumes"]), (application, app["volumes"])]:
            container.mounts = [(self.folder / m["source"], m["target"], m.get("read_only", False)) for m in mounts]
        self.assertEqual(app["depends_on"]["hsm"]["condition"], "service_healthy")
        self.start(hsm, service["command"], service["healthcheck"]["test"][1:])
        self.assertIn("Verified OK", run(application.command(["/run-tests"])))

    def test_image_has_the_keys_of_a_mounted_seed(self):
        hsm = self.image(IMAGE)
        hsm.mounts = [(self.folder / "seed", "/seed", True)]
        (self.folder / "seed").mkdir()
        (self.folder / "seed/data.hex").write_text("07" * 16)
        entry = '{ label = "from-the-seed", type = "aes:16", file = "data.hex" }'
        (self.folder / "seed/hsm.toml").write_text(f"[[token]]\nkeys = [{entry}]\n")

        arguments = ["up", "--foreground", "--seed", "/seed/hsm.toml"]
        daemon = self.start(hsm, arguments, ["strongroom", "cluster", "hsm-info"])
        self.assertIn("from-the-seed", run(hsm.beside(daemon, ["strongroom", "key", "list"])))

    def test_compose_application_finds_its_kms_key(self):
        seed, compose = (block for language, block in pages.blocks("docs/guides/kms.md") if language == "yaml")
        services = json.loads(self.lint(COMPOSE, compose, "healthcheck:", "health:"))["services"]
        service, environment = services["kms"], services["app"]["environment"]
        kms = self.image(service["image"])
        kms.environment |= service["environment"]
        kms.mounts = [(m["source"], m["target"], m["read_only"]) for m in service["volumes"]]
        (self.folder / "init").mkdir()
        (self.folder / "init/seed.yaml").write_text(seed)
        daemon = self.start(kms, service["command"], service["healthcheck"]["test"][1:])

        # The application is in the container's network namespace, which has no DNS.
        environment["AWS_ENDPOINT_URL"] = environment["AWS_ENDPOINT_URL"].replace("kms", "127.0.0.1")
        program = 'import boto3; print(boto3.client("kms").encrypt(KeyId="alias/orders", Plaintext=b"x"))'
        line = ["nsenter", f"--net=/proc/{daemon.pid}/ns/net", sys.executable, "-c", program]
        said = run(line, environment=environment | {"AWS_EC2_METADATA_DISABLED": "true"})
        self.assertIn("arn:aws:kms:eu-west-2:111122223333:key/00000000-0000-4000-8000-000000000001", said)

    def test_pod_application_signs(self):
        manifest = self.block("kind: Pod")
        self.lint(KUBERNETES, manifest, "startupProbe:", "startProbe:")
        pod = yaml.safe_load(manifest)["spec"]
        [sidecar], [app], [volume] = pod["initContainers"], pod["containers"], pod["volumes"]
        self.assertEqual((sidecar["restartPolicy"], volume["emptyDir"]), ("Always", {}))
        run(["mkdir", "--mode=777", self.folder / volume["name"]])
        hsm = self.image(sidecar["image"])
        application = self.application(hsm, {})
        for container, spec in [(hsm, sidecar), (application, app)]:
            container.environment |= {variable["name"]: variable["value"] for variable in spec["env"]}
            mounts = spec["volumeMounts"]
            container.mounts = [(self.folder / m["name"], m["mountPath"], m.get("readOnly", False)) for m in mounts]
        self.start(hsm, sidecar["args"], sidecar["startupProbe"]["exec"]["command"])
        self.assertIn("Verified OK", run(application.command(["/run-tests"])))

    def test_stateful_set_restarts_with_the_kubelets_modes(self):
        manifest = self.block("kind: StatefulSet")
        self.lint(KUBERNETES, manifest, "fsGroup:", "fileGroup:")
        pod = yaml.safe_load(manifest)["spec"]["template"]["spec"]
        [spec], [volume] = pod["containers"], pod["volumes"]
        hsm = self.image(spec["image"])
        hsm.environment |= {variable["name"]: variable["value"] for variable in spec["env"]}
        hsm.mounts = [(self.folder / m["name"], m["mountPath"], m.get("readOnly", False)) for m in spec["volumeMounts"]]
        data, secret = self.folder / "data", self.folder / "secret"
        (data / "lost+found").mkdir(parents=True)
        run([hsm.root / "usr/bin/strongroom", "root-keys", "generate", "--to", secret])
        credentials = '[[aws.credentials]]\naccess_key = "AKIAEXAMPLE"\nsecret_key = "very-secret"\n'
        (secret / "config.toml").write_text(self.block("[network]") + credentials)

        def mount(mode=volume["secret"]["defaultMode"]):
            run(["chgrp", "-R", str(pod["securityContext"]["fsGroup"]), data, secret])
            run(["chmod", "-R", "g+rw", data])
            run(["find", data, secret, "-type", "d", "-exec", "chmod", "g+rxs", "{}", "+"])
            run(["chmod", f"{mode:o}", *secret.iterdir()])

        def refusal(*arguments):
            return run(hsm.command(["strongroom", *arguments]), ok=False)

        def serve(command):
            daemon = self.start(hsm, spec["args"], self.config["Healthcheck"]["Test"][1:])
            run(hsm.beside(daemon, command))
            # The end of the container can kill this command.
            subprocess.run(hsm.beside(daemon, ["strongroom", "down"]), capture_output=True, timeout=LIMIT, check=False)
            daemon.wait(LIMIT)

        mount(0o644)
        self.assertIn("defaultMode: 0440", refusal(*spec["args"]))
        self.assertIn("--home /data/strongroom", refusal("serve", "--home", "/data"))
        mount()
        serve(["strongroom", "up", "--listen"])
        mount()
        probe = spec["readinessProbe"]["exec"]["command"]
        serve(probe)

        # A group with another member is accepted only in a pod.
        mount()
        (hsm.root / "etc/group").write_text("strongroom:x:1000:bob\n")
        self.assertIn("its mode is 440", refusal(*spec["args"]))
        self.assertIn("its mode is 2771", refusal("serve"))
        hsm.environment["KUBERNETES_SERVICE_HOST"] = "127.0.0.1"
        serve(probe)

    def test_image_trusts_amazons_cas(self):
        trusted = ssl.create_default_context(cafile=self.image(IMAGE).root / "etc/ssl/certs/ca-certificates.crt")
        self.assertIn("Amazon Root CA 1", str(trusted.get_ca_certs()))

    def test_job_signs_with_a_service_container(self):
        workflow = self.block("runs-on:")
        self.lint(ACTIONLINT, workflow, "ports:", "publish:")
        job = yaml.safe_load(workflow)["jobs"]["test"]
        service, step = job["services"]["hsm"], job["steps"][-1]
        hsm = self.image(service["image"])
        # The job shares the container's network here, so the ports must keep their numbers.
        ports = [port.removesuffix("/tcp") for port in self.config["ExposedPorts"]]
        self.assertEqual(service["ports"], [f"{port}:{port}" for port in ports])
        daemon = self.start(hsm, self.config["Cmd"], self.config["Healthcheck"]["Test"][1:], own_network=False)
        self.assertEqual(step["env"], {"HSM": "${{ job.services.hsm.id }}"})
        docker = f"""docker() {{
            case "$1 $2" in
            "exec id") shift 2; {shlex.join(hsm.beside(daemon, []))} "$@" ;;
            "cp id:"*) cp "{hsm.root}${{2#id:}}" "$3" ;;
            *) return 1 ;;
            esac
        }}"""
        save_script(self.folder / "run-tests", SIGN)
        environment = {"HSM": "id", "HOME": str(self.folder), "TMPDIR": str(self.folder)}
        said = run(["bash", "-ec", f"cd\n{docker}\n{step['run']}"], environment=environment)
        self.assertIn("Verified OK", said)

    def image(self, name):
        """Returns a container of the image, and notes its configuration."""
        self.assertEqual(name, IMAGE)
        archive, root = self.folder / "archive", self.folder / "image"
        unpack(package("*-image.tar"), archive)
        manifest = json.loads((archive / "manifest.json").read_text())[0]
        for layer in manifest["Layers"]:
            unpack(archive / layer, root)
        self.config = json.loads((archive / manifest["Config"]).read_text())["config"]
        return Container(root, self.config["User"], dict(variable.split("=", 1) for variable in self.config["Env"]))

    def application(self, hsm, environment):
        """Returns a container with what the page's Dockerfile copies. Its user is neither root nor the daemon's."""
        root = self.debian()
        *instruction, source, destination = self.block("COPY").split()
        self.assertEqual(instruction, ["COPY", f"--from={IMAGE}"])
        shutil.copy(f"{hsm.root}{source}", f"{root}{destination}")
        save_script(root / "run-tests", SIGN)
        return Container(root, "4321:4321", {"PATH": SYSTEM_PATH, **environment})

    def start(self, hsm, arguments, probe, own_network=True):
        """Starts the image, and returns its process as soon as the probe succeeds."""
        log = self.folder / "log"
        command = hsm.command([*self.config["Entrypoint"], *arguments], own_network=own_network)
        with log.open("w") as output:
            daemon = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.addCleanup(kill_container, daemon)
        deadline = time.monotonic() + LIMIT
        check = hsm.beside(daemon, probe)
        while (
            STARTED not in log.read_text()
            or subprocess.run(check, capture_output=True, timeout=LIMIT, check=False).returncode
        ):
            self.assertTrue(daemon.poll() is None and time.monotonic() < deadline, f"{probe} fails:\n{log.read_text()}")
            time.sleep(0.02)
        return daemon


if __name__ == "__main__":
    main()
