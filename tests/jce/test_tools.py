"""keytool, jarsigner, Tomcat and BouncyCastle with the provider, set up as AWS's guide does it.

The provider is the last one in `java.security`, and logs in by the environment. OpenSSL checks the results.
"""

import contextlib
import http.client
import itertools
import re
import socket
import ssl
import subprocess
import zipfile

from jvm import HERE, JDK, JDKS, LIMIT, Case, class_path, debian_jars, end, main, wait_until

STORE_PASSWORD = "of-the-file"
TOMCAT = "annotations-api api catalina coyote jaspic-api jni juli servlet-api util util-scan"
SERVER = """\
<Server port="-1">
  <Service name="Catalina">
    {}
    <Engine name="Catalina" defaultHost="localhost"><Host name="localhost" autoDeploy="false"/></Engine>
  </Service>
</Server>
"""
CONNECTOR = """\
<Connector address="127.0.0.1" port="0" SSLEnabled="true" minSpareThreads="1">
  <SSLHostConfig>
    <Certificate certificateKeystoreType="CLOUDHSM" certificateKeystoreFile="{}" certificateKeystorePassword="{}" {}/>
  </SSLHostConfig>
</Connector>
"""


class Tools(Case):
    """The tests share two keys, because each start of keytool costs a second.

    keytool generates `Rsa` and gets a certificate for it, which `rsa.store` has. It imports `ec` from a PKCS#12 file.
    `both.store` has the two.
    """

    jdk = JDK

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        home = cls.jdk.program().resolve().parent.parent
        [settings] = [*home.glob("conf/security/java.security"), *home.glob("jre/lib/security/java.security")]
        number = len(re.findall(r"^security\.provider\.\d+=", settings.read_text(), re.MULTILINE)) + 1
        line = f"security.provider.{number}=com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider\n"
        cls.registration = f"-Djava.security.properties={cls.cluster.file(line)}"
        # Java 8 has jarsigner's classes in this file.
        cls.path = class_path(*home.glob("lib/tools.jar"))

        new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        # Python's strict verification requires this extension in a CA's certificate.
        usage = "-addext keyUsage=critical,keyCertSign"
        cls.openssl(f"req -x509 {new_key} {usage} -subj /CN=authority -keyout ca.key -out ca.crt")

        cls.keytool("rsa.store", "-genkeypair -alias Rsa -keyalg rsa -keysize 2048 -dname CN=rsa")
        with cls.cluster.expect(sign=1):
            cls.keytool("rsa.store", "-certreq -alias Rsa -file rsa.csr")
        cls.certify("rsa")
        cls.keytool("rsa.store", "-importcert -noprompt -alias Rsa -file rsa.chain")

        cls.openssl(f"req {new_key} -subj /CN=ec -keyout ec.key -out ec.csr")
        cls.certify("ec")
        cls.openssl(f"pkcs12 -export -name ec -inkey ec.key -in ec.chain -passout pass:{STORE_PASSWORD} -out ec.p12")
        cls.copy("rsa.store", "both.store")
        cls.keytool("both.store", f"-importkeystore -srckeystore ec.p12 -srcstorepass {STORE_PASSWORD}")

    def test_keytool_leaves_keys_in_the_cluster_and_certificates_in_the_file(self):
        self.assertEqual([self.classes_of("Rsa"), self.classes_of("ec")], [["private-key"], ["private-key"]])
        listed = self.keytool("both.store", "-list -rfc")
        for alias in "Rsa", "ec":
            entry = rf"Alias name: {alias}\n.*\nEntry type: PrivateKeyEntry\nCertificate chain length: 2\n"
            self.assertRegex(listed, entry)
            self.assertIn(self.read(f"{alias.lower()}.crt"), listed)

    def test_keytool_generates_a_secret_key_and_deletes_only_certificates(self):
        self.keytool("other.store", "-genseckey -alias secret -keyalg aes -keysize 256")
        self.keytool("other.store", "-importcert -noprompt -alias authority -file ca.crt")
        self.assertIn("CN = authority", self.certificates_in("other.store"))
        self.keytool("other.store", "-delete -alias authority")
        self.assertNotIn("CN = authority", self.certificates_in("other.store"))
        self.assertIn("destroy", self.keytool("other.store", "-delete -alias secret", ok=False))
        self.assertEqual(self.classes_of("secret"), ["secret-key"])

    def test_keytool_imports_the_first_certificate_of_a_generated_key(self):
        labels = "--public-label inside-public --private-label inside --private-attributes sign=true"
        self.cluster.strongroom(*f"key generate-asymmetric-pair ec --curve secp256r1 {labels}".split())
        export = "key generate-file --encoding pem --path inside.pub --filter attr.label=inside-public"
        self.cluster.strongroom(*export.split())
        self.openssl("x509 -new -force_pubkey inside.pub -subj /CN=inside -CA ca.crt -CAkey ca.key -out inside.crt")
        self.cluster.file(self.read("inside.crt") + self.read("ca.crt"), "inside.chain")
        command = "-importcert -noprompt -alias"
        self.assertIn("don't match", self.keytool("inside.store", f"{command} inside -file ec.crt", ok=False))
        said = self.keytool("inside.store", f"{command} inside-public -file inside.chain", ok=False)
        self.assertIn("already exists", said)
        self.keytool("inside.store", f"{command} inside -file inside.chain")
        self.assertIn(self.read("inside.crt"), self.certificates_in("inside.store"))

    def test_keytool_and_jarsigner_sign_with_an_ed25519_key(self):
        self.keytool("edwards.store", "-genkeypair -alias edwards -keyalg Ed25519 -dname CN=edwards")
        with self.cluster.expect(sign=1):
            self.keytool("edwards.store", "-certreq -alias edwards -file edwards.csr")
        self.certify("edwards")
        self.assertEqual(self.signers_of_a_jar("edwards.store", "edwards"), [b"edwards"])

    def test_ed25519_keys_have_the_interfaces_of_java_15(self):
        classes = self.cluster.compile(HERE / "tools/Edwards.java", release=15)
        for jdk in (jdk for jdk in JDKS if jdk.version >= 15):
            with self.subTest(java=jdk.version), self.cluster.expect(sign=2):
                self.assertEqual(self.cluster.java("Edwards", path=[classes], jdk=jdk).stdout, b"done\n")

    def test_jarsigner_signs_in_the_cluster_and_verifies_without_the_provider(self):
        self.assertCountEqual(self.signers_of_a_jar("both.store", "Rsa", "ec"), [b"rsa", b"ec"])

    def test_tls_works_and_leaves_no_keys_wherever_the_provider_stands(self):
        suites = [
            "TLS_AES_128_GCM_SHA256",
            "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
            "TLS_RSA_WITH_AES_128_GCM_SHA256",
        ]
        jars = debian_jars("bcprov")
        path = [self.cluster.compile(HERE / "tools/Handshakes.java", path=jars), *jars]
        for jdk, place in itertools.product(JDKS, ["first", "last", "behind-bouncy-castle"]):
            # The provider has this curve, unlike the default X25519.
            arguments = ["-Djdk.tls.namedGroups=secp256r1", "Handshakes", place, STORE_PASSWORD, *suites]
            with self.subTest(java=jdk.version, place=place), self.cluster.expect(sign=3, decrypt=1):
                self.assertEqual(self.cluster.java(*arguments, path=path, jdk=jdk).stdout, b"0 new keys\n")

    def test_tomcat_signs_each_handshake_in_the_cluster(self):
        # Without an alias Tomcat takes the first key, which must be the file's and not any of the cluster's.
        connectors = [("rsa", "rsa.store", None), ("rsa", "both.store", "Rsa"), ("ec", "both.store", "ec")]
        with self.tomcat([(store, alias) for _, store, alias in connectors]) as ports:
            for (name, store, alias), port in zip(connectors, ports, strict=True):
                for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
                    with self.subTest(store=store, alias=alias, version=version), self.cluster.expect(sign=1):
                        # This Tomcat has no application.
                        self.assertEqual(self.get(port, name, version), 404)

    def test_bouncy_castle_builds_certificates_with_keys_in_the_cluster(self):
        algorithms = {
            "SHA512withRSA": "sha512WithRSAEncryption",
            "SHA256withRSAandMGF1": "rsassaPss",
            "SHA256withECDSA": "ecdsa-with-SHA256",
        }
        jars = debian_jars("bcprov", "bcpkix", "bcutil")
        classes = self.cluster.compile(HERE / "tools/Certificates.java", path=jars)
        with self.cluster.expect(sign=len(algorithms)):
            self.cluster.java("Certificates", *algorithms, path=[classes, *jars], jdk=self.jdk)
        for algorithm, name in algorithms.items():
            self.openssl(f"verify -check_ss_sig -CAfile {algorithm}.crt {algorithm}.crt")
            self.assertIn(f"Signature Algorithm: {name}", self.openssl(f"x509 -text -in {algorithm}.crt"))

    @classmethod
    def tool(cls, name, store, arguments, ok=True):
        """Runs keytool or jarsigner with the provider, and returns what it prints."""
        java = [cls.registration, f"-Djava.io.tmpdir={cls.cluster.root}", "-classpath", cls.path]
        line = [*cls.jdk.tool(name), *(f"-J{option}" for option in java)]
        line += ["-storetype", "CLOUDHSM", "-keystore", store, "-storepass", STORE_PASSWORD, *arguments.split()]
        ended = cls.cluster.run(*line, env=cls.cluster.environment(), ok=ok)
        return ended.stdout.decode().replace("\r", "") + ended.stderr

    @classmethod
    def keytool(cls, store, arguments, ok=True):
        # keytool asks for a key's password unless the type of the store is PKCS12.
        return cls.tool("keytool", store, f"{arguments} -keypass {STORE_PASSWORD}", ok)

    @classmethod
    def openssl(cls, arguments):
        return cls.cluster.run("openssl", *arguments.split()).stdout.decode()

    @classmethod
    def certify(cls, name):
        """Checks the signature of NAME.csr, and writes NAME.crt and NAME.chain."""
        extensions = cls.cluster.file(f"subjectAltName = DNS:{name}\n")
        cls.openssl(f"x509 -req -in {name}.csr -CA ca.crt -CAkey ca.key -extfile {extensions} -out {name}.crt")
        cls.cluster.file(cls.read(f"{name}.crt") + cls.read("ca.crt"), f"{name}.chain")

    @classmethod
    def read(cls, name):
        return cls.cluster.file(name=name).read_text()

    @classmethod
    def copy(cls, source, target):
        cls.cluster.file(cls.cluster.file(name=source).read_bytes(), target)

    def signers_of_a_jar(self, store, *aliases):
        """Signs a new jar with each key, and returns the names that jarsigner verifies without the provider."""
        with zipfile.ZipFile(self.cluster.file(name="code.jar"), "w") as archive:
            archive.writestr("content.txt", "content")
        for alias in aliases:
            with self.cluster.expect(sign=1):
                self.tool("jarsigner", store, f"code.jar {alias}")
        ended = self.cluster.run(*self.jdk.tool("jarsigner"), "-verify", "-verbose", "code.jar")
        self.assertIn(b"jar verified.", ended.stdout)
        return re.findall(rb'Signed by "CN=(\w+)"', ended.stdout)

    def certificates_in(self, store):
        # Java 8 encrypts certificates with RC2.
        return self.openssl(f"pkcs12 -legacy -nokeys -in {store} -passin pass:{STORE_PASSWORD}")

    def classes_of(self, label):
        """Returns the classes of the token keys with a label."""
        found = self.cluster.strongroom("key", "list", "--verbose", "--filter", f"attr.label={label}")
        return [key["attributes"]["class"] for key in found["matched_keys"]]

    @contextlib.contextmanager
    def tomcat(self, connectors):
        """Runs Tomcat with a connector for each pair of key store and alias, and yields their ports."""
        base, log = self.cluster.file(), self.cluster.file()
        (base / "conf").mkdir(parents=True)
        elements = [
            CONNECTOR.format(self.cluster.root / store, STORE_PASSWORD, f'certificateKeyAlias="{alias}"' * bool(alias))
            for store, alias in connectors
        ]
        (base / "conf/server.xml").write_text(SERVER.format("".join(elements)))
        jars = debian_jars(*(f"tomcat10-{name}" for name in TOMCAT.split()))
        arguments = [self.registration, f"-Dcatalina.base={base}", "org.apache.catalina.startup.Tomcat"]
        line = self.cluster.java_line(*arguments, "--no-jmx", "--await", path=jars, jdk=self.jdk)
        with log.open("w") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            server = subprocess.Popen(line, cwd=base, env=self.cluster.environment(), **streams)

        def ports():
            said = log.read_text()
            assert server.poll() is None and "SEVERE" not in said, said
            return [int(port) for port in re.findall(r'Starting ProtocolHandler \[".*-(\d+)"\]', said)]

        try:
            wait_until(lambda: len(ports()) == len(connectors), log.read_text)
            yield ports()
        finally:
            end(server)

    def get(self, port, name, version):
        """Returns the status of a request, after a full handshake that checks the certificate for `name`."""
        context = ssl.create_default_context(cafile=self.cluster.root / "ca.crt")
        context.minimum_version = context.maximum_version = version
        with contextlib.closing(http.client.HTTPConnection(name)) as connection:
            plain = socket.create_connection(("127.0.0.1", port), LIMIT)
            connection.sock = context.wrap_socket(plain, server_hostname=name)
            connection.request("GET", "/")
            return connection.getresponse().status


class Manual(Case):
    def test_the_commands_of_the_page_work(self):
        page = (HERE / "../../docs/guides/java-provider.md").read_text()
        [program], commands = (re.findall(rf"(?ms)^```{kind}\n(.*?)^```", page) for kind in ("java", "sh"))
        self.cluster.file(program, "Hello.java")
        path = f"{JDK.program().parent}:{self.cluster.plain['PATH']}"
        env = self.cluster.environment(JAR=class_path(), PATH=path, JAVA_TOOL_OPTIONS=" ".join(JDK.options))
        ended = self.cluster.run("bash", "-ec", "".join(commands), env=env)
        self.assertNotIn("password", ended.stderr, "a command asks a question")
        self.assertRegex(ended.stdout.decode(), r"(?s)^signed with \d+ bytes\n.*jar signed")


if __name__ == "__main__":
    main()
