#!/usr/bin/env python3
"""Generates tests, runs them with promptfoo, and writes its messages and verdicts to verdicts.jsonl.

Usage: unshare --net --map-root-user tests/promptfoo/record.py PATH_OF_PROMPTFOO

The agent repeats each message. After `say:` it says the percent-encoded rest, and after `think:` it
also has that as its reasoning. The judge replies with the percent-encoded text after `grade:`.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote, unquote

PORT = 18080
OPENAI = f"{{id: 'openai:chat:m', config: {{apiBaseUrl: 'http://127.0.0.1:{PORT}/v1', apiKey: k@MORE}}}}"
MODEL = OPENAI.replace("@MORE", "")
ECHO = """{id: echo, transform: "output.startsWith('say:') ? decodeURIComponent(output.slice(4)) : output"}"""

# As they are written in YAML.
SCALARS = r"""
plain | ÄRGER | "two  words " | 'it''s' | "a\"b\\c" | "a\n" | "a\n\n" | "a\r\n" | "\na" | "a,b" | "<b>&" | "$&"
"😀" | ""
5 | -5 | +5 | 0 | -0 | 1.0 | 1.50 | .5 | 5. | 1e3 | 1E+21 | 0.0000001 | 01234 | 089 | 1_000 | 0x1F | 0X1F | 0o17 | 0b11
12345678901234567890 | 12:30 | 1.2.3 | .inf | .nan | "01234" | true | True | FALSE | tRue | yes | off | null | ~
2024-01-02 | 2024-01-02T03:04:05Z | 2024-01-02 03:04:05 | 2024-01-02 is late | "2024-01-02" | !!str 12 | !!binary aGk=
"a {# b #} c" | "a {# b" | "a #} b" | "{% if 1 %}a{% endif %}" | "a {% b" | "{{ 1 }}" | "a }} b" | "{a}"
[a, b] | [1, 2] | [1.0, true, null] | [a, 1] | [1, a] | ["a\n", b] | [[a, b], [c]] | [] | [{a: 1}] | {a: 1} | {}
"""

TYPES = ["contains", "icontains", "contains-any", "contains-all", "icontains-any", "icontains-all", "equals", "regex"]

PATTERNS = r"""
^.$ | ^..$ | ^a.b$ | a$ | ^\s$ | ^\S$ | ^\d$ | ^\w+$ | \bcaf\b | a\B | [\d\s-()] | ^[\s\S]{0,2000}$ | \uD83D\uDE00
[\uD800-\uDBFF][\uDC00-\uDFFF] | [^\u0000-\uFFFF] | ^[😀]$ | ^😀{2}$ | [a-z--] | [+--] | [a-] | [\w-a] | [z-a]
a{,2} | a{2
a{1,2}? | a{2}{3} | a++ | a** | ^* | \b+ | ] | } | [] | [^] | []a] | [[:alpha:]] | [a&&b] | [\b] | [\B] | \0 | \01 | \8
\x41 | \x4 | \u0041 | \u{41} | \cJ | \c | \A | \z | \Z | \h | \a | \e | \p{L} | \< | \/ | \- | \v | (?i)A
(?i:A) | (?s).
(?<n>a)\k<n> | (?P<n>a) | (?>a) | (?#a) | (a)\1 | (b)?a\1 | \1(a) | (a)\2 | (?<=a+)b | (?<!a)b | (?=a)* | (a | a)
a # b | (?:a)(?!b) | () | (?<n>a)(?<n>b) | a{3,1} | a{ 2}
"""
TEXTS = [
    "a",
    "aa",
    "A",
    "ab",
    "a\n",
    "a\rb",
    "a\u2028b",
    "😀",
    "😀😀",
    "a\ufeff",
    "x\x85",
    "٣",
    "café",
    "-",
    ",",
    "a{,2}",
    "]}&",
    "a\x08",
]

JSON_TEXTS = [
    '{"a": [1.0]}',
    "[1]",
    '["x"]',
    '"\\ud800"',
    "1e999",
    "-0",
    "01",
    "NaN",
    "[1,]",
    "\ufeff1",
    " 1\n",
    "[" * 200 + "]" * 200,
]

GRADES = [
    '{"pass": true, "score": 0.7}',
    '{"pass": false, "score": 0.2}',
    '{"pass": true}',
    '{"pass": "yes"}',
    '{"score": 0.1}',
    '{"pass": true, "score": 0}',
    '<think>Is it {polite}?</think>{"pass": false, "score": 0}',
    '<think>Let me see.</think>\n{"pass": true, "score": 1}',
    'It is fine.\n```json\n{"pass": true, "score": 0.9}\n```\nThat is all.',
    '{"pass": true} or rather {"pass": false}',
    "Looks fine.",
]


def split(table):
    return [item for line in table.strip().split("\n") for item in line.split(" | ")]


def says(texts, how="say:"):
    return json.dumps([how + quote(text, safe="") for text in texts])


def head(prompts="['{{q}}']", more="", provider=ECHO):
    return f"prompts: {prompts}\nproviders: [{provider}]\n{more}"


def scalars():
    for scalar in split(SCALARS):
        yield head("['<{{q}}>']"), f"{{vars: {{q: {scalar}}}}}"
        yield (
            head("""['{"text": "{{q}}", "more": [1.0, {}, "{{ q }}"], "{{q}}": null}']"""),
            f"{{vars: {{q: {scalar}}}}}",
        )
        yield head("['{{q}}', '{{q}}!']"), f"{{vars: {{q: {scalar}}}, options: {{disableVarExpansion: true}}}}"
        answers = says(
            ["a", "a b", "a\n", "1", "1.5", "1000", "1234", "true", "ärger", "2024-01-02", "[1, 2]", '{"a": 1}', "12"]
        )
        for kind in ["not-icontains", "contains-any", "equals"]:
            yield head(), f"{{vars: {{q: {answers}}}, assert: [{{type: {kind}, value: {scalar}}}]}}"
        yield head(), f"{{vars: {{q: 'a b 1 12', v: {scalar}}}, assert: [{{type: contains-all, value: '{{{{v}}}}'}}]}}"


def assertions():
    for kind in TYPES + [f"not-{kind}" for kind in TYPES]:
        for value in ["Ab", "'a, B'", "[a, B]", "['{{v}}']", "'{{v}}'", "1", "ΑΣ", "İ"]:
            answers = says(["ab", "Ab", "B a", "a, B", '["b"]', "1", "ας", "i̇"])
            yield head(), f'{{vars: {{q: {answers}, v: "b\\n"}}, assert: [{{type: {kind}, value: {value}}}]}}'
    for pattern in [*split(PATTERNS), "a|", "|"]:
        value = json.dumps(pattern, ensure_ascii=False)
        yield head(), f"{{vars: {{q: {says(TEXTS)}}}, assert: [{{type: regex, value: {value}}}]}}"
    for fields in ["is-json", "not-is-json", "equals, value: {a: [1]}", "not-equals, value: [1]", "equals, value: [0]"]:
        yield head(), f"{{vars: {{q: {says([*JSON_TEXTS, '[-0]'])}}}, assert: [{{type: {fields}}}]}}"
    for fields in [
        "latency, threshold: 100000",
        "not-latency, threshold: 100000",
        "equals, value: a, transform: output.trim()",
    ]:
        yield head(), f"{{vars: {{q: {says([*TEXTS, ' a ', chr(0x85) + 'a'])}}}, assert: [{{type: {fields}}}]}}"
    for fields in ["llm-rubric", "not-llm-rubric", "llm-rubric, threshold: 0.8", "not-llm-rubric, threshold: 0.8"]:
        for threshold in ["", ", threshold: 0.75"]:
            test = f"{{vars: {{q: {says(GRADES, 'grade:')}}}, assert: [{{value: kind, type: {fields}}}]{threshold}}}"
            yield head(more=f"defaultTest: {{options: {{provider: {MODEL}}}}}\n"), test


def options():
    answers = says(["a", "b", " a b ", "c", " a "])
    shared = "assert: [{$ref: '#/assertionTemplates/t'}], options: {transform: output.trim()}"
    defaults = f"{{vars: {{v: a}}, threshold: 0.5, {shared}}}"
    more = f"assertionTemplates: {{t: {{type: equals, value: '{{{{v}}}}'}}}}\ndefaultTest: {defaults}\n"
    for file in [head(), head(more=more)]:
        for threshold in ["null", "0", "0.25", "0.75", "1"]:
            for one, other in [(1, 1), (3, 1), (0, 1), (0, 0), (0.1, 0.2)]:
                first = f"{{type: contains, value: a, weight: {one}}}"
                both = f"[{first}, {{type: contains, value: b, weight: {other}, metric: m}}]"
                yield file, f"{{vars: {{q: {answers}}}, threshold: {threshold}, assert: {both}}}"
    for value in ["true", "false", "null", "'no'"]:
        more = "defaultTest: {options: {disableVarExpansion: true}}\n"
        yield head(more=more), f"{{vars: {{q: [a, b]}}, options: {{disableVarExpansion: {value}}}}}"
    yield head(), "{vars: {q: [a, b], r: [c, d]}, assert: [{type: not-equals, value: '{{r}}'}]}"
    yield head(), "{vars: {q: a}, metadata: {conversationId: c, since: 2024-01-02}}"
    yield head(), "{vars: {q: a, r: &day 2024-01-02}, assert: [{type: not-contains, value: *day}]}"
    yield head(), "{vars: {q: a, assert: [{type: contains, value: b}]}}"
    for style in ["|", ">", "|+", ">-"]:
        test = f"vars:\n      q: You get a full refund today.\n      banned: {style}\n        a full refund\n\n"
        yield head(), test + "    assert: [{type: not-icontains, value: '{{banned}}'}]"
    for name in ["a-b", "a.b", "größe", "_a1", "1", "true", "none", "not", "env", "a b"]:
        yield head(), f"{{vars: {{q: a, '{name}': a}}, assert: [{{type: equals, value: '{{{{ {name} }}}}'}}]}}"
    prompts = [
        """['"{{q}}"']""",
        """['{"text": {{q}}}']""",
        "['{{q}} {# note #}']",
        """['[{"role": "user", "content": "{{q}}"}]']""",
        '["- role: user\\n  content: {{q}}"]',
        """[{raw: "Say:\\n{{ q }}\\n", label: l}, 'a/b {{q}}.']""",
    ]
    for prompt in prompts:
        yield head(prompt), """{vars: {q: 'the "big" one'}, assert: [{type: is-json}]}"""
    for more in ["env: {PROMPTFOO_DISABLE_VAR_EXPANSION: true}\n", "evaluateOptions: {repeat: 1, maxConcurrency: 1}\n"]:
        yield head(more=more), "{vars: {q: [a, b]}}"
    for provider in [MODEL, OPENAI.replace("@MORE", ", showThinking: false")]:
        for fields in ["equals, value: a", "not-contains, value: secret", "contains, value: secret"]:
            yield head(provider=provider), f"{{vars: {{q: ['think:secret', a, tool]}}, assert: [{{type: {fields}}}]}}"


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        text = json.loads(self.rfile.read(int(self.headers["content-length"])))["messages"][-1]["content"]
        message = {"role": "assistant", "content": text}
        if grade := re.search(r"grade:([\w%.~-]*)", text):
            message["content"] = unquote(grade[1])
        elif text.startswith("think:"):
            message |= {"content": "a", "reasoning_content": unquote(text[6:])}
        elif text == "tool":
            message |= {
                "content": None,
                "tool_calls": [{"type": "function", "function": {"name": "refund", "arguments": "{}"}}],
            }
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"choices": [{"message": message}]}).encode())

    def log_message(self, *_):
        pass


def run(promptfoo, file, tests, directory):
    """The message and the verdict of each case, by test. A file that promptfoo refuses has no cases."""
    marked = [
        re.sub(r"^(\{?)", rf"\1description: t{i}" + (", " if test[0] == "{" else "\n    "), test)
        for i, test in enumerate(tests)
    ]
    config, output = directory / "promptfooconfig.yaml", directory / "output.json"
    config.write_text(file + "tests:\n" + "".join(f"  - {test}\n" for test in marked))
    output.unlink(missing_ok=True)
    variables = {
        "PROMPTFOO_CONFIG_DIR": str(directory),
        "PROMPTFOO_DISABLE_TELEMETRY": "1",
        "PROMPTFOO_DISABLE_UPDATE": "1",
    }
    command = [
        promptfoo,
        "eval",
        "-c",
        config,
        "-o",
        output,
        "--no-cache",
        "--no-table",
        "--no-progress-bar",
        "--no-write",
    ]
    subprocess.run(command, env=os.environ | variables, capture_output=True, check=False)
    if not output.exists():
        half = len(tests) // 2
        return (
            run(promptfoo, file, tests[:half], directory) + run(promptfoo, file, tests[half:], directory)
            if half
            else [[]]
        )
    cases = [[] for _ in tests]
    for result in json.loads(output.read_text())["results"]["results"]:
        verdict = "passed" if result["success"] else "failed" if result["failureReason"] == 1 else "error"
        cases[int(result["testCase"]["description"][1:])].append([result["prompt"]["raw"], verdict])
    return [sorted(of_test) for of_test in cases]


def main():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", PORT), Model).serve_forever, daemon=True).start()
    files = {}
    for file, test in [*scalars(), *assertions(), *options()]:
        files.setdefault(file, []).append(test)
    with tempfile.TemporaryDirectory() as directory, Path(__file__).with_name("verdicts.jsonl").open("w") as out:
        for file, tests in files.items():
            print(json.dumps({"file": file}), file=out)
            for test, cases in zip(tests, run(sys.argv[1], file, tests, Path(directory)), strict=True):
                print(json.dumps({"test": test, "cases": cases}, ensure_ascii=False), file=out, flush=True)


main()
