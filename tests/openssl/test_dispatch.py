"""The provider's entry points have the numbers and signatures of OpenSSL's header."""

import re
import unittest
from pathlib import Path

from cluster import V3_5, main

TABLE = Path(__file__).resolve().parents[2] / "crates/openssl/src/provider/dispatch.rs"
SCALARS = {"c_int": "int", "usize": "size_t", "()": "void"}


def c_kind(declaration):
    """Returns `pointer`, or the name of a scalar type."""
    return "pointer" if "*" in declaration or "[" in declaration else declaration.split()[0]


class Dispatch(unittest.TestCase):
    def test_entry_points_match_core_dispatch_h(self):
        header = (V3_5.prefix / "include/openssl/core_dispatch.h").read_text()
        numbers = dict(re.findall(r"#\s*define OSSL_FUNC_(\w+)\s+(\d+)", header))
        declared = re.findall(r"OSSL_CORE_MAKE_FUNC\(([^,]+),\s*(\w+),\s*\(([^()]*)\)\)", header)
        signatures = {name: [*map(c_kind, [*arguments.split(","), result])] for result, name, arguments in declared}

        table = TABLE.read_text()
        entry_points = re.findall(r"fn (\w+) = (\d+)\((.*?)\) -> (.+?), else", table, re.DOTALL)
        self.assertEqual(len(entry_points), table.count("\n    fn "))
        self.assertTrue(entry_points)
        for name, number, arguments, result in entry_points:
            with self.subTest(name):
                types = [argument.partition(":")[2].strip() for argument in arguments.split(",")]
                self.assertEqual(number, numbers[name.upper()])
                self.assertEqual([SCALARS.get(one, "pointer") for one in [*types, result]], signatures[name])


if __name__ == "__main__":
    main()
