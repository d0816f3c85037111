"""Renders the generated parts of docs/reference/fidelity.md, and of observations.md beside this file."""

import re

import cells
from evidence import AREAS, OBSERVATIONS, SOURCES
from observation import KINDS
from outcome import REFUSED, WORKS

ALL = list(OBSERVATIONS.values())
# The paths by which the two pages link to each other.
LIST = "../../tests/cloudhsm/observations.md"
MANUAL = "../../docs/reference/fidelity.md"


def render_manual():
    return join(summary(), differences(), guesses(), conflicts(), attribute_cells(), credits_())


def render_list():
    return join(observations())


def join(*sections):
    return "\n\n".join(block for section in sections for block in section) + "\n"


def summary():
    yield "## Summary"
    comparable = [row for row in ALL if row.ours or not row.not_replayed]
    yield (
        f"**Strongroom agrees with {sum(map(agrees, ALL))} of {len(comparable)} comparable observations.** "
        "In the other cases, it [differs on purpose](#observed-differences). "
        f"Another {len(ALL) - len(comparable)} observations can't be compared."
    )
    rows = []
    for name, area in AREAS.items():
        own = [row for row in ALL if row.area == name]
        counts = [sum(row.kind in kinds for row in own) for kinds in KINDS.values()]
        unknown = " ".join(f"{prose(text)}." for text in area["unknown"])
        rows.append([area_link(area["title"], area), len(own), sum(map(agrees, own)), *counts, unknown])
    yield table(
        ["area", "observations", "in agreement", *(f"based on {kind}" for kind in KINDS), "still unknown"], rows
    )


def differences():
    yield "## Observed differences"
    yield "In these cases, Strongroom deliberately behaves differently. Each link leads to a description of the call."
    rows = [[link(row), answer(row.answer), answer(row.ours), prose(row.reason)] for row in ALL if row.ours]
    yield table(["observation", "CloudHSM", "Strongroom", "reason"], rows)


def guesses():
    yield "## Guesses"
    yield (
        "Where the sources show only part of a behavior, Strongroom has to guess the rest. "
        "Don't write programs that depend on these guesses."
    )
    rows = [[link(row), answer(row.answer), prose(row.guess)] for row in ALL if row.guess]
    yield table(["observation", "what is known", "Strongroom's guess"], rows)


def conflicts():
    yield "## Conflicting sources"
    yield (
        "When sources disagree, this page trusts a measurement over the output that a user has posted, "
        "and a user's output over documentation."
    )
    rows = [
        [link(row), f"{answer(row.answer)} ({cite(row.sources)})", f"{prose(other['say'])} ({cite(other['sources'])})"]
        for row in ALL
        if (other := row.conflict)
    ]
    yield table(["observation", "what this page assumes", "what other sources say"], rows)


def attribute_cells():
    yield "## Cells of AWS's attribute tables"
    unconfirmed = set(cells.CELLS) - cells.CONFIRMED - cells.OVERRIDDEN
    refusals = [cell for cell in cells.CELLS if cell.letter == "N"]
    overriding = dict.fromkeys(entry["observation"] for entry in cells.EVIDENCE["overridden"])
    sources = dict.fromkeys(entry["source"] for entry in cells.EVIDENCE["confirmed"])
    yield (
        "AWS documents in tables which attributes each kind of key supports. "
        f"**For {len(unconfirmed):,} of the {len(cells.CELLS):,} cells, those tables are the only evidence.** That "
        f"includes {len(unconfirmed.intersection(refusals))} of the {len(refusals)} cells that mark an attribute as "
        "unsupported. If a program works on CloudHSM, but Strongroom rejects one of its templates because of such a "
        "cell, use `--quirk vendor-templates=off`."
    )
    yield (
        "In the chart below, each character is one cell. "
        "[`attribute_tables.txt`](../../tests/cloudhsm/attribute_tables.txt) shows all cells in the same layout, "
        "and explains the columns and the letters."
    )
    yield (
        "- `?` is a cell for which AWS's tables are the only evidence.\n"
        f"- A letter or digit is a cell that another source confirms: {cite(sources)}.\n"
        "- `!` is a cell where Strongroom follows an observation instead: "
        f"{', '.join(link(OBSERVATIONS[name]) for name in overriding)}."
    )

    marks = {}
    for cell in cells.CELLS:
        mark = "?" if cell in unconfirmed else "!" if cell in cells.OVERRIDDEN else cell.letter
        marks.setdefault(cell.attribute, dict.fromkeys(cells.KINDS, ""))[cell.column] += mark
    rows = [["attribute", *cells.KINDS], *([name, *row.values()] for name, row in marks.items())]
    lines = [f"{name:23}{''.join(f'{field:8}' for field in fields)}".rstrip() for name, *fields in rows]
    yield "\n".join(["```text", *lines, "```"])


def observations():
    yield (
        'In the tables, "works" means that the call succeeds, and "rejected" means that it fails with an error that '
        "the sources don't show. Only the beginning of a message is compared, because Strongroom may add a hint. The "
        "kind of evidence, the Client SDK version, the HSM type and the mode are those of the first source, as far as "
        "it states them."
    )
    for name, area in AREAS.items():
        yield f"## {area['title']}"
        rows = [
            [f"`{row.id}`", prose(row.call), answer(row.answer), evidence(row), verdict(row)]
            for row in ALL
            if row.area == name
        ]
        yield table(["observation", "call and input", "CloudHSM", "evidence", "Strongroom"], rows)


def credits_():
    yield "## Credits"
    yield "These people and projects published how their clusters responded. This page uses only facts from them."
    by_credit = {}
    for name, source in SOURCES.items():
        by_credit.setdefault(source["credit"], []).append(name)
    yield table(["credit", "sources"], [[credit, cite(names)] for credit, names in by_credit.items()])


def agrees(row):
    """The replays fail unless this holds."""
    return not row.ours and not row.not_replayed


def verdict(row):
    parts = [f"[different]({MANUAL}#observed-differences)"] if row.ours else []
    parts += [f"not replayed. {prose(row.not_replayed)}"] if row.not_replayed else []
    parts = parts or ["agrees"]
    parts += [f"[guess]({MANUAL}#guesses)"] if row.guess else []
    parts += [f"[conflict]({MANUAL}#conflicting-sources)"] if row.conflict else []
    return "; ".join(parts)


def evidence(row):
    mode = "both modes" if row.mode == "both" else row.mode
    facts = [row.kind, row.sdk and f"SDK {row.sdk}", row.hsm.removesuffix(".medium"), mode]
    return f"{', '.join(filter(None, facts))}: {cite(row.sources)}"


def answer(value):
    """Returns an answer. Cases with the same answer share it."""
    if isinstance(value, str):
        return {WORKS: "works", REFUSED: "rejected"}.get(value, f"`{value}`")
    cases = {}
    for case, text in value.items():
        cases.setdefault(text, []).append(f"`{case}`" if case.startswith(("-", "java-")) else prose(case))
    return "; ".join(f"{', '.join(names)}: {answer(text)}" for text, names in cases.items())


def prose(text):
    """Marks the names of PKCS#11 as code."""
    return re.sub(r"`[^`]*`|\b(CK?[A-Z]?_\w+)", lambda found: f"`{found[1]}`" if found[1] else found[0], text)


def link(row):
    return area_link(f"`{row.id}`", AREAS[row.area])


def area_link(text, area):
    return f"[{text}]({LIST}#{anchor(area['title'])})"


def cite(names):
    return ", ".join(f"[{name}]({SOURCES[name]['address']})" for name in names)


def anchor(title):
    return re.sub(r"[^\w -]", "", title).lower().replace(" ", "-")


def table(headings, rows):
    lines = [f"| {' | '.join(map(str, row))} |" for row in [headings, *rows]]
    return "\n".join([lines[0], "|---" * len(headings) + "|", *lines[1:]])
