"""An injected error leaves sessions, logins, searches and operations as stopped nodes leave them."""

import subprocess

from sandbox import LIMIT, Case, main
from twelve import EC_KEY, build

STEPS = ["C_FindObjectsFinal", "C_Sign", "C_SignInit", "C_Logout", "C_CloseSession", "C_CloseAllSessions"]


class RealOutage(Case):
    def aftermath(self, fault):
        """Returns the state after each step, with a fault in which $step is its function."""
        script = f"""
            {EC_KEY} >&2
            for step in {" ".join(STEPS)}; do
                echo "fault = [{{ {fault} }}]" > plan.toml
                {build("aftermath.c")[0]} correct $step 'strongroom fault load plan.toml >&2' 'strongroom fault clear >&2'
            done
        """
        line = ["strongroom", "run", "--", "sh", "-ec", script]
        options = {"cwd": self.box.work, "env": self.box.environment, "capture_output": True, "text": True}
        done = subprocess.run(line, **options, timeout=LIMIT, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return dict(zip(STEPS, done.stdout.splitlines(), strict=True))

    def test_error_outage_and_busy_leave_the_same_state(self):
        real = self.aftermath("stop = 'all'")
        self.assertGreaterEqual(len(set(real.values())), 4, real)
        for action in "'CKR_DEVICE_ERROR'", "'CKR_DEVICE_ERROR', onwards = true", "'CKR_FUNCTION_FAILED', burst = 3":
            self.assertEqual(self.aftermath(f"function = '$step', return = {action}"), real, action)


if __name__ == "__main__":
    main()
