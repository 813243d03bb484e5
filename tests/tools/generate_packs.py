"""Prints packs that are made from a JSON Schema, each after the verdict of a validator.

Usage: generate_packs.py SCHEMA COUNT [SEED]

Each pack has the required fields, and the way to one place in the schema. The places take turns.
The value at the place follows the schema, is at one of its limits, or breaks it.
"""

import datetime
import json
import random
import re
import sys

import jsonschema

with open(sys.argv[1], encoding="utf-8") as file:
    ROOT = json.load(file)
RANDOM = random.Random(sys.argv[3] if len(sys.argv) > 3 else "0")

# The schema leaves formats to the validator. That of the runtime checks them.
FORMATS = {
    "date": lambda text: len(text) == 10 and datetime.date.fromisoformat(text),
    "date-time": datetime.datetime.fromisoformat,
    "uri": lambda text: "://" in text,
}
TEXTS = [
    "",
    "a",
    "en",
    "eng",
    "a-b",
    "a_b",
    "_a",
    "a:b c",
    "Ab",
    "a1",
    "1a",
    "-a",
    "ä",
    "1.0.0",
    "v1.2.3-rc.1+b.01",
    "1.0",
    "01.0.0",
    "1.0.0-01",
    "1.0.0-",
    "2026-01-31",
    "2026-01-31T12:00:00Z",
    "https://example.com/a",
]
# No whole number has a decimal point: the schema takes 1.0 as an integer, but the runtime does not.
OTHERS = [None, True, False, -1, 0, 1, 2, 3, 0.5, 1000, "a", "", [], ["a"], [1], {}, {"a": "b"}, {"a": 1}]


def has_format(name, text):
    try:
        return not isinstance(text, str) or bool(FORMATS[name](text))
    except ValueError:
        return False


def forms(schema):
    """The schema without references, once for each of its alternatives."""
    if "$ref" in schema:
        return forms(ROOT["$defs"][schema["$ref"].rsplit("/")[-1]])
    if "oneOf" not in schema:
        return [schema]
    base = {key: value for key, value in schema.items() if key != "oneOf"}
    return [merge(base, form) for one in schema["oneOf"] for form in forms(one)]


def merge(base, form):
    properties = base.get("properties", {}) | form.get("properties", {})
    return base | form | {"properties": properties, "required": base.get("required", []) + form.get("required", [])}


def children(schema):
    """Keys, or 0 for an item, with their schemas."""
    yield from schema.get("properties", {}).items()
    if isinstance(schema.get("additionalProperties"), dict):
        yield "other", schema["additionalProperties"]
    if "items" in schema:
        yield 0, schema["items"]


def places(schema, way=(), seen=()):
    """All ways into the schema, as (key, schema) pairs. A way enters each definition once."""
    yield way
    for key, child in children(schema):
        reference = child.get("$ref")
        for form in forms(child):
            step = (*way, (key, form))
            yield from [step] if reference in seen else places(form, step, (*seen, reference) if reference else seen)


def valid(schema, depth=0):
    """A small value that most likely follows the schema."""
    schema = forms(schema)[0] if depth > 3 else RANDOM.choice(forms(schema))
    kind = schema.get("type")
    if "const" in schema or "enum" in schema:
        return RANDOM.choice(schema.get("enum") or [schema["const"]])
    if kind == "string":
        texts = [text for text in TEXTS if text and re.search(schema.get("pattern", ""), text)]
        return RANDOM.choice([text for text in texts if "format" not in schema or has_format(schema["format"], text)])
    if kind == "array":
        return [valid(schema["items"], depth + 1) for _ in range(schema.get("minItems", 0))]
    if kind == "object" or "required" in schema:
        conditions = [schema.get("then", {}), *schema.get("anyOf", [])[:1]]
        conditions += [part[branch] for part in schema.get("allOf", []) for branch in ("then", "else")]
        keys = [key for part in (schema, *conditions) for key in part.get("required", [])]
        keys += ["other"] * schema.get("minProperties", 0)
        return {key: valid(dict(children(schema))[key], depth + 1) for key in keys}
    return True if kind == "boolean" else schema.get("minimum", 1)


def changed(schema):
    """A value at a limit of the schema, or beyond it."""
    value = valid(schema)
    limits = [schema[key] + step for key in ("minimum", "maximum") if key in schema for step in (-1, -0.5, 0, 0.5, 1)]
    limits += ["a" * (schema["maxLength"] + step) for step in (0, 1) if "maxLength" in schema]
    if isinstance(value, str):
        limits += ["", value + "x", *(schema.get("enum") or RANDOM.sample(TEXTS, 6 if "pattern" in schema else 1))]
        if "format" in schema:
            limits = ["", "yesterday", "2026-01-31", "2026-13-01x", value]
    elif isinstance(value, list):
        limits += [value[1:], [*value, RANDOM.choice(OTHERS)]]
    elif isinstance(value, dict):
        limits += [value | {"unknown": RANDOM.choice(OTHERS)}, value | {"unknown": {}}]
        limits += [{key: kept for key, kept in value.items() if key != removed} for removed in value]
        some = {key: valid(child, 3) for key, child in children(schema) if RANDOM.random() < 0.5}
        limits += [value | some, some]
    return RANDOM.choice(limits if limits and RANDOM.random() < 0.7 else OTHERS)


def build(schema, way):
    if not way:
        return valid(schema) if RANDOM.random() < 0.15 else changed(schema)
    (key, child), value = way[0], valid(schema)
    inner = build(child, way[1:])
    return [inner, *value[1:]] if key == 0 else value | {key: inner}


def main():
    checker = jsonschema.FormatChecker(formats=())
    for name in FORMATS:
        checker.checks(name)(lambda text, name=name: has_format(name, text))
    validator = jsonschema.Draft202012Validator(ROOT, format_checker=checker)
    ways = list(places(ROOT))
    for i in range(int(sys.argv[2])):
        pack = build(ROOT, ways[i % len(ways)])
        print("valid" if validator.is_valid(pack) else "invalid", json.dumps(pack))


main()
