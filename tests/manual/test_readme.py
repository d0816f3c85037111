"""The README's examples."""

from reader import Reader, main


class Readme(Reader):
    page = "README.md"

    def follow(self):
        self.check_out()
        [seed] = self.blocks("toml")
        self.save("hsm.toml", seed)
        [keys] = self.blocks("python")
        self.save("test_keys.py", keys)
        self.through("pytest -q", "assert 2 == 1", "1 failed", ok=False)
        marker = '@pytest.mark.strongroom(profile="cloudhsm")'
        self.save("test_cloudhsm.py", keys.replace("def test_", f"import pytest\n{marker}\ndef test_"))
        self.type("pytest -q test_cloudhsm.py", "assert 2 == 1", "1 failed", ok=False)
        # The test passes once the application looks for the key instead of retrying.
        self.save("test_corrected.py", keys.replace("continue", 'return session.get_key(label="orders")'))
        self.type("pytest -q test_corrected.py", "1 passed")
        up = self.type("strongroom up", r"module +\S+/target/env/lib/", r"PIN +app:\w+")
        for line in up.split("Try it:")[1].strip().splitlines():
            self.type(line)
        self.type("strongroom down")


if __name__ == "__main__":
    main()
