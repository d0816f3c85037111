"""Java for Windows, with SunPKCS11 and with the provider's jar."""

from machine import PIN, TESTS, Case, ProviderCase, main, wine

STEPS = ("connect", "generate", "sign")


class SunPkcs11(Case):
    def setUp(self):
        self.cluster = self.new_cluster()

    def configuration(self, attributes=""):
        # Java reads a backslash between quotes as the beginning of an escape.
        module = wine.for_windows(self.machine.module).replace("\\", "/")
        return self.cluster.file(f'name = Strongroom\r\nlibrary = "{module}"\r\nslot = 0\r\n{attributes}\r\n')

    def test_programs_agree_with_the_providers_of_the_jdk(self):
        token = ["-keystore", "NONE", "-storetype", "PKCS11", "-storepass:env", "PIN"]
        token += ["-providerClass", "sun.security.pkcs11.SunPKCS11", "-providerArg", self.configuration()]
        for alias, kind in (("rsa", ["RSA", "-keysize", 2048]), ("ec", ["EC", "-groupname", "secp256r1"])):
            new_pair = ["-genkeypair", "-alias", alias, "-dname", f"CN={alias}", "-keyalg", *kind]
            self.cluster.java_tool("keytool", *token, *new_pair)
        classes = self.cluster.compile(*TESTS.glob("clients/java/*.java"), release=17)
        for program, attributes, last_words in (
            ("Signatures", "", "signatures hold"),
            ("Ciphers", "attributes(import, CKO_SECRET_KEY, *) = { CKA_EXTRACTABLE = true }", "ciphers agree"),
            ("Digests", "", "digests agree"),
            ("Agreement", "attributes = compatibility", "secrets agree"),
            ("Threads", "", "signatures/s"),
            ("Tls", "", "hands shaken"),
            ("Store", "", "the key store holds"),
        ):
            with self.subTest(program):
                ended = self.cluster.java(program, self.configuration(attributes), PIN, path=[classes], limit=180)
                self.assertIn(last_words, ended.stdout.decode())


class Services(ProviderCase):
    folder = "services"
    selection = ("--exclude-tag", "command")

    def test_all_agree_with_the_providers_of_the_jdk(self):
        self.junit()


class Loading(ProviderCase):
    folder = "programs"

    def steps(self, *options, steps=STEPS):
        """Returns the lines that Steps.java prints."""
        return self.java(*options, "Steps", stdin="\n".join(steps).encode()).stdout.decode().splitlines()

    def new_folder(self, name):
        """Returns a new folder, and the option that makes it the temporary one."""
        folder = self.cluster.file(name=name)
        folder.mkdir(parents=True)
        return folder, f"-Djava.io.tmpdir={wine.for_windows(folder)}"

    def test_class_loaders_work_side_by_side_and_can_be_collected(self):
        self.java("Loaders")

    def test_java_of_32_bits_gets_one_sentence(self):
        # conda-forge has no such Java, so the one of 64 bits reports its processor.
        (said,) = self.steps("-Dos.arch=x86", steps=["connect"])
        self.assertRegex(said, "^InternalException: this Java is 32-bit.*a 64-bit Java$")

    def test_copies_of_the_dll_stay_only_while_they_are_loaded(self):
        folder, option = self.new_folder("temporary files of Jürgen")
        line = self.cluster.java_line(option, *self.properties, "Steps", path=self.path)
        with self.cluster.steps(line) as ask:
            self.assertEqual(ask("connect"), ["ok"])
            (running,) = folder.glob("strongroom-jce-*/strongroom_jce.dll")
            for _ in range(2):
                self.assertEqual(self.steps(option), ["ok"] * 3)
                self.assertEqual(len(list(folder.glob("strongroom-jce-*"))), 2)
            self.assertTrue(running.exists())
            self.assertEqual(ask("generate", "sign"), ["ok"] * 2)
        self.steps(option)
        self.assertEqual(len(list(folder.glob("strongroom-jce-*"))), 1)

    def test_provider_loads_if_the_temporary_folder_is_long_or_missing(self):
        _, option = self.new_folder("/".join(["long " * 12 + "name"] * 5))
        self.assertEqual(self.steps(option), ["ok"] * 3)
        self.assertEqual(self.steps(f"{option}\\missing"), ["ok"] * 3)

    def test_provider_loads_if_the_code_page_lacks_letters_of_the_temporary_folder(self):
        # Java's options can't have such letters, so the folder comes from the user's variables.
        folder, _ = self.new_folder("日本語 Ωμέγα")
        machine = self.cluster.machine
        variable = ["HKCU\\Environment", "/v", "TMP", "/f"]
        machine.run("reg", "add", *variable, "/d", folder)
        self.addCleanup(machine.run, "reg", "delete", *variable)
        self.assertIn(folder.name, self.cluster.python("-c", "import os; print(os.environ['TMP'])").stdout)
        self.assertEqual(self.steps(), ["ok"] * 3)


if __name__ == "__main__":
    main()
