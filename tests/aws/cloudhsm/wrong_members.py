"""Wrong values for every member of a request, by boto3's model of the API, and calls that boto3 itself would refuse."""

import base64
import json
import os
import re
import urllib.error
import urllib.request

ENDPOINT = os.environ["AWS_ENDPOINT_URL_CLOUDHSM_V2"]
NO_BASE64 = ["*", "AA"]
WRONG = ["", " ", "x", "nonsense", "\u00e9", "0", "a b", "../../etc", "x" * 300, "cluster-", "\0"]


def call(target, operation, request):
    made = urllib.request.Request(
        ENDPOINT,
        json.dumps(request).encode(),
        {"X-Amz-Target": f"{target}.{operation}", "Content-Type": "application/x-amz-json-1.1"},
    )
    try:
        with urllib.request.urlopen(made, timeout=20) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def error_for(shape, value):
    """Returns the exception for a wrong value, and the member with its message."""
    if shape.type_name == "blob" and value in NO_BASE64:
        return "SerializationException", "Message"
    return "ValidationException", "message"


def of_other_types(shape):
    kinds = {"string": "text", "integer": 7, "boolean": True, "list": ["x"], "map": {"x": ["y"]}, "structure": {"x": "y"}}
    same = {"map": ("map", "structure"), "structure": ("map", "structure"), "blob": ("string",),
            "timestamp": ("integer",)}.get(shape.type_name, (shape.type_name,))
    return [value for kind, value in kinds.items() if kind not in same] + ([1.5] if shape.type_name != "timestamp" else [])


def out_of_bounds(shape, good, in_words):
    """Values that the model's constraints of a shape don't allow. `in_words` has those of constraints that are text only."""
    about = shape.metadata
    least, most = about.get("min"), about.get("max")
    if shape.type_name == "string":
        if shape.enum:
            return [value for value in WRONG if value not in shape.enum] + [shape.enum[0].lower()]
        bad = in_words.get(shape.name, [])
        pattern = about.get("pattern")
        if pattern and "\\p" not in pattern:
            bad = bad + [value for value in [*WRONG, f"{good} ", f"{good}\n", f"{good}!"] if not re.fullmatch(pattern, value)]
        if least:
            bad = bad + [""]
        return bad + (["A" * (most + 1)] if most else [])
    if shape.type_name == "integer":
        return [least - 1, -1, most + 1, 2**63, -(2**63), 2**64]
    if shape.type_name == "list":
        return ([[]] if least else []) + ([(good or ["x"])[:1] * (most + 1)] if most else [])
    if shape.type_name == "blob":
        bad = NO_BASE64 + ([""] if least else [])
        return bad + ([base64.b64encode(bytes(most + 1)).decode()] if most else [])
    if shape.type_name == "map":
        return [{"nonsense": ["x"]}] + ([{f"n{number}": ["x"] for number in range(most + 1)}] if most else [])
    return []


def places(shape, value, path=()):
    """Every place in a request, with its shape and what is there."""
    if shape.type_name == "structure":
        for name, member in shape.members.items():
            there = value.get(name)
            yield (*path, name), member, there, name in shape.required_members
            if there is not None:
                yield from places(member, there, (*path, name))
    elif shape.type_name == "list":
        yield (*path, 0), shape.member, value[0], False
        yield from places(shape.member, value[0], (*path, 0))
    elif shape.type_name == "map":
        for name in value:
            yield (*path, name), shape.value, value[name], False


def put(request, path, value, remove=False):
    request = json.loads(json.dumps(request))
    at = request
    for step in path[:-1]:
        at = at[step]
    if remove:
        del at[path[-1]]
    else:
        at[path[-1]] = value
    return request
