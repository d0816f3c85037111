"""Finds the commands in the README and in `docs/`."""

import re
import subprocess
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Blocks of any other language, or without one, have commands.
NOT_TYPED = {"c", "go", "groovy", "java", "js", "python", "rust"}
NOT_TYPED |= {"hcl", "ini", "json", "nginx", "text", "toml", "xml", "yaml"}
# In a block that begins with a prompt, the lines without one are output.
PROMPT = re.compile(r"^(\$|strongroom>) ")
# The site shows this much of a code block without scrolling, in a window of 1,400 pixels.
MAX_CODE_COLUMNS = 100


@dataclass
class Command:
    """A command with all its lines, and the output that the page shows below it."""

    text: str
    shown: list[str] = field(default_factory=list)


def names() -> list[str]:
    """Returns the paths of all pages, from the root."""
    return ["README.md", *sorted(str(path.relative_to(ROOT)) for path in (ROOT / "docs").rglob("*.md"))]


def blocks(page: str, heading: str = "") -> list[tuple[str, str]]:
    """Returns the language and the content of each code block, also of those in lists.

    With a heading, it returns only those before the next heading of any level.
    """
    text = (ROOT / page).read_text()
    if heading:
        text = text.split(f"# {heading}\n")[1].split("\n##")[0]

    found = re.findall(r"(?ms)^ *```([^\n]*)\n(.*?)^ *```", text)
    return [(language, textwrap.dedent(content)) for language, content in found]


def commands(page: str, heading: str = "") -> list[Command]:
    """Returns the commands of those blocks, in their order."""
    typed = [block for language, block in blocks(page, heading) if language not in NOT_TYPED]
    return [command for block in typed for command in split(block)]


def split(block: str) -> list[Command]:
    """Returns the commands of a block."""
    found: list[Command] = []
    lines = iter(block.splitlines())
    for line in lines:
        if PROMPT.match(block) and not PROMPT.match(line):
            found[-1].shown.append(line)
        elif line.strip() and not line.startswith("#"):
            text = PROMPT.sub("", line)
            while not is_complete(text):
                more = next(lines, None)
                assert more is not None, f"the shell finds no end of this command: {text}"
                text += f"\n{more}"
            found.append(Command(text))
    return found


def is_complete(text: str) -> bool:
    """Asks the shell's parser, which runs nothing."""
    parsed = subprocess.run(["bash", "-n"], input=text.encode(), capture_output=True, timeout=60, check=False)
    return not parsed.stderr and not text.endswith("\\")


def pattern(shown: str) -> str:
    """Returns the pattern for a line of output in a page. Numbers and the widths of columns can differ."""
    number = r"\b(?:0x[0-9a-f]+|\d+\.\d+s|\d+)\b"
    return r"\s+".join(number.join(map(re.escape, re.split(number, word))) for word in shown.split())
