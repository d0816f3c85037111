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
        f"**{sum(map(agrees, ALL))} of {len(comparable)} comparable observations agree.** The others are "
        f"[different on purpose](#observed-differences). Another {len(ALL) - len(comparable)} can't be compared."
    )
    rows = []
    for name, area in AREAS.items():
        own = [row for row in ALL if row.area == name]
        counts = [sum(row.kind in kinds for row in own) for kinds in KINDS.values()]
        unknown = " ".join(f"{prose(text)}." for text in area["unknown"])
        rows.append([area_link(area["title"], area), len(own), sum(map(agrees, own)), *counts, unknown])
    yield table(["area", "observations", "agree", *(f"rest on {heading}" for heading in KINDS), "unknown"], rows)


def differences():
    yield "## Observed differences"
    rows = [[link(row), answer(row.answer), answer(row.ours), prose(row.reason)] for row in ALL if row.ours]
    yield table(["observation", "CloudHSM", "Strongroom", "reason"], rows)


def guesses():
    yield "## Guesses"
    yield "Where the sources leave a part open, Strongroom has to choose. Don't let a program depend on that part."
    rows = [[link(row), answer(row.answer), prose(row.guess)] for row in ALL if row.guess]
    yield table(["observation", "known", "guess"], rows)


def conflicts():
    yield "## Conflicting sources"
    yield "A measurement counts more than a user's output, and that more than prose."
    rows = [
        [link(row), f"{answer(row.answer)} ({cite(row.sources)})", f"{prose(other['say'])} ({cite(other['sources'])})"]
        for row in ALL
        if (other := row.conflict)
    ]
    yield table(["observation", "this page follows", "the other side"], rows)


def attribute_cells():
    yield "## Cells of AWS's attribute tables"
    unconfirmed = set(cells.CELLS) - cells.CONFIRMED - cells.OVERRIDDEN
    refusals = [cell for cell in cells.CELLS if cell.letter == "N"]
    overriding = dict.fromkeys(entry["observation"] for entry in cells.EVIDENCE["overridden"])
    sources = dict.fromkeys(entry["source"] for entry in cells.EVIDENCE["confirmed"])
    yield (
        f"**{len(unconfirmed):,} of the {len(cells.CELLS):,} cells have no other evidence than the tables**, including "
        f"{len(unconfirmed.intersection(refusals))} of the {len(refusals)} that call an attribute unsupported. If a "
        "program works on CloudHSM and one of these refuses it, use `--quirk vendor-templates=off`."
    )
    yield (
        f"Each such cell is a `?` below. A letter is confirmed ({cite(sources)}), and a `!` is overridden by "
        f"{', '.join(link(OBSERVATIONS[name]) for name in overriding)}. "
        "[`attribute_tables.txt`](../../tests/cloudhsm/attribute_tables.txt) has the same layout with all letters, "
        "and explains them."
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
        "`works` means that the call succeeds, and `refused` that it fails in a way that the sources don't show. "
        "Messages are compared by their beginning: Strongroom may add a hint. The kind of evidence, the version of "
        "the Client SDK, the HSM type and the mode are those of the first source, as far as it states them."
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
    yield "These people and projects published what their clusters answered. This page takes only facts from them."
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
        return value if value in (WORKS, REFUSED) else f"`{value}`"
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
