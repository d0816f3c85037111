"""The observations are complete and replayed, and the manual shows them."""

import importlib
import os
import unittest

import page
import replay
from evidence import EVIDENCE, HERE, MODES, OBSERVATIONS
from outcome import Refusal, differences, unmet_guesses

BEGIN = "<!-- Generated. CONTRIBUTING.md says how to regenerate this. -->\n\n"
END = "\n<!-- End of the generated part. -->\n"


class Observations(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.replays = {}
        for path in HERE.glob("test_*.py"):
            for case in vars(importlib.import_module(path.stem)).values():
                if isinstance(case, type) and issubclass(case, replay.ReplayCase):
                    for name in case.replayed():
                        cls.replays.setdefault(name, []).append(case)

    def test_each_has_a_replay_or_a_reason_and_each_replay_an_observation(self):
        expected = {name for name, observation in OBSERVATIONS.items() if not observation.not_replayed}
        self.assertEqual(set(self.replays), expected)

    def test_each_is_replayed_in_its_modes_and_on_its_hsm_type(self):
        for name, cases in self.replays.items():
            with self.subTest(name):
                observation = OBSERVATIONS[name]
                if observation.modes:
                    self.assertEqual({case.mode for case in cases}, observation.modes)
                if observation.hsm:
                    self.assertEqual({case.hsm for case in cases}, {observation.hsm})

    def test_fields_sources_and_areas_are_consistent(self):
        self.assertEqual(list(EVIDENCE.mistakes()), [])
        for name, observation in OBSERVATIONS.items():
            self.assertLessEqual(observation.modes, set(MODES), name)

    def test_page_is_current(self):
        self.assert_current(HERE / page.MANUAL, page.render_manual())

    def test_list_of_observations_is_current(self):
        self.assert_current(HERE / page.LIST, page.render_list())

    def assert_current(self, path, generated):
        found = path.read_text()
        before, rest = found.split(BEGIN)
        wanted = before + BEGIN + generated + END + rest.split(END)[1]
        if "STRONGROOM_REGENERATE" in os.environ:
            path.write_text(wanted)
            return
        advice = f"{path.name} is out of date. Run `STRONGROOM_REGENERATE=1 cargo xtask test cloudhsm::evidence`."
        self.assertTrue(found == wanted, advice)

    def test_comparison_accepts_only_what_an_answer_says(self):
        refusal = Refusal("C_SignInit", "CKR_FUNCTION_FAILED")
        for answer in ("refused", "C_SignInit", "CKR_FUNCTION_FAILED", "C_SignInit: CKR_FUNCTION_FAILED"):
            self.assertEqual(differences(answer, {"case": refusal}), [])
            self.assertTrue(differences(answer, {"case": refusal, "other": "works"}))
            self.assertTrue(differences(answer, {}))
        for answer in ("works", "C_Sign", "CKR_FUNCTION", "C_Sign: CKR_FUNCTION_FAILED", {"case": "refused"}):
            self.assertTrue(differences(answer, refusal))
        self.assertEqual(unmet_guesses("The code is CKR_FUNCTION_FAILED", {"case": refusal}), [])
        self.assertTrue(unmet_guesses("The call is C_Sign", refusal))


if __name__ == "__main__":
    unittest.main(verbosity=2)
