"""The programs in docs/guides/pytest.md."""

from __future__ import annotations

from pathlib import Path

import pytest

PAGE = Path(__file__).parents[3] / "docs/guides/pytest.md"


def test_the_programs_on_the_page_work(pytester: pytest.Pytester) -> None:
    programs = [block.split("```")[0] for block in PAGE.read_text().split("```python\n")[1:]]
    assert len(programs) == 9
    pytester.makepyfile(**{f"test_{number}": program for number, program in enumerate(programs)})
    # The exploring test has three runs.
    pytester.runpytest().assert_outcomes(passed=11)
