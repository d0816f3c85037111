"""The README's first test. `test_explore.py` checks its finding."""

from reader import Reader, main


class Readme(Reader):
    page = "README.md"

    def follow(self):
        self.check_out()
        (test,) = self.blocks("python")
        self.save("test_failover.py", test)
        self.through("pytest -q")
        marker = '@pytest.mark.strongroom(profile="cloudhsm", nodes=3)'
        self.save("test_cloudhsm.py", test.replace("def test_", f"import pytest\n{marker}\ndef test_"))
        self.type("pytest -q test_cloudhsm.py", "1 passed")
        # Otherwise the test could pass without a failover.
        stop = "strongroom.stop_node(0)"
        self.save("test_outage.py", test.replace(stop, f"{stop}; strongroom.stop_node(1)"))
        self.type("pytest -q test_outage.py", r"pkcs11\.exceptions\.", "1 failed", ok=False)


if __name__ == "__main__":
    main()
