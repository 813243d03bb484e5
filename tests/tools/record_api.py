#!/usr/bin/env python3
"""Prints a Rust program that uses each public item of this checkout, with its exact types.

At a release, the output becomes tests/fixtures/releases/VERSION/api.rs, which tests/api.rs compiles.
"""

import json
import os
import subprocess
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# rustdoc names the private module that defines an item. Items that are not here are at the root of their crate.
PUBLIC_PATHS = {
    "futures_core::stream::BoxStream": "futures::stream::BoxStream",
    "jiff::civil::date::Date": "jiff::civil::Date",
    "kube_client::config::KubeconfigError": "kube::config::KubeconfigError",
    "serde_core::de::DeserializeOwned": "serde::de::DeserializeOwned",
    "tokio::sync::watch::Receiver": "tokio::sync::watch::Receiver",
    "tracing_subscriber::filter::directive::ParseError": "tracing_subscriber::filter::ParseError",
    "tracing_subscriber::util::TryInitError": "tracing_subscriber::util::TryInitError",
}
CRATES = {"clap_builder": "clap", "kube_client": "kube", "serde_core": "serde"}
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


def describe():
    with tempfile.TemporaryDirectory() as scratch:
        # JSON output is unstable. If cargo had RUSTC_BOOTSTRAP too, it would compile the dependencies again.
        rustdoc = Path(scratch, "rustdoc")
        rustdoc.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n')
        rustdoc.chmod(0o755)
        command = ["cargo", "rustdoc", "--quiet", "--lib", "--", "-Zunstable-options", "--output-format=json"]
        subprocess.run(command, cwd=ROOT, env={**os.environ, "RUSTDOC": str(rustdoc)}, check=True)
    return json.loads((ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "doc/serin.json").read_text())


def tagged(value):
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts):
    return f"<{', '.join(parts)}>" if parts else ""


class Syntax:
    """Writes the types of rustdoc as Rust."""

    def __init__(self, names, self_type=None):
        self.names, self.self_type = names, self_type
        self.elided = "'_"

    def lifetime(self, name):
        return self.elided if name in (None, "'_") else name

    def type(self, value):
        kind, it = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(it)
            case "generic" | "primitive":
                return {"Self": self.self_type, "never": "!"}.get(it, it)
            case "tuple":
                return f"({', '.join(map(self.type, it))}{',' * (len(it) == 1)})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                lifetime = f"{self.lifetime(it['lifetime'])} ".removeprefix("'_ ")
                return f"&{lifetime}{'mut ' * it['is_mutable']}{self.type(it['type'])}"
            case "impl_trait":
                return f"(impl {self.bounds(it)})"
            case "dyn_trait":
                lifetime = [self.lifetime(it["lifetime"])] if it["lifetime"] else []
                return f"(dyn {' + '.join([*map(self.trait, it['traits']), *lifetime])})"
            case "function_pointer":
                return "fn" + self.call([input for _, input in it["sig"]["inputs"]], it["sig"]["output"])
            case "qualified_path":
                return f"<{self.type(it['self_type'])} as {self.path(it['trait'])}>::{it['name']}"
        raise ValueError(f"unsupported type: {value}")

    def call(self, inputs, output):
        inner = Syntax(self.names, self.self_type)
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.type(output)}" if output else "")

    def path(self, path, more=()):
        kind, it = tagged(path["args"] or {"angle_bracketed": {"args": [], "constraints": []}})
        if kind == "parenthesized":
            return self.names[path["id"]] + self.call(it["inputs"], it["output"])
        write = {"type": self.type, "lifetime": self.lifetime, "const": lambda constant: constant["expr"]}
        arguments = [write[kind](value) for kind, value in map(tagged, it["args"])]
        for constraint in it["constraints"]:
            kind, value = tagged(constraint["binding"])
            binding = f" = {self.type(value['type'])}" if kind == "equality" else f": {self.bounds(value)}"
            arguments.append(constraint["name"] + binding)
        return self.names[path["id"]] + angled([*arguments, *more])

    def trait(self, bound):
        lifetimes = angled([parameter["name"] for parameter in bound["generic_params"]])
        return (lifetimes and f"for{lifetimes} ") + "?" * (bound.get("modifier") == "maybe") + self.path(bound["trait"])

    def bounds(self, bounds):
        def captures(names):
            return f"use<{', '.join(self.lifetime(tagged(name)[1]) for name in names)}>"

        write = {"trait_bound": self.trait, "outlives": self.lifetime, "use": captures}
        return " + ".join(write[kind](value) for kind, value in map(tagged, bounds))

    def generics(self, *scopes, lifetimes=()):
        """Returns the declaration of the parameters, and the where clause."""
        declared, clauses = list(lifetimes), []
        for scope in scopes:
            for parameter in named_parameters(scope):
                name, (kind, it) = parameter["name"], tagged(parameter["kind"])
                bounds = " + ".join(it.get("outlives", [])) or self.bounds(it.get("bounds", []))
                is_const = kind == "const"
                declared.append(
                    f"const {name}: {self.type(it['type'])}" if is_const else name + (bounds and f": {bounds}")
                )
            for kind, it in map(tagged, scope["where_predicates"]):
                if kind == "lifetime_predicate":
                    clauses.append(f"{it['lifetime']}: {' + '.join(it['outlives'])}")
                else:
                    clauses.append(f"{self.type(it['type'])}: {self.bounds(it['bounds'])}")
        declared.sort(key=lambda parameter: not parameter.startswith("'"))
        return angled(declared), f" where {', '.join(clauses)}" if clauses else ""


def named_parameters(generics):
    return [it for it in generics["params"] if not tagged(it["kind"])[1].get("is_synthetic")]


def external_name(path):
    if name := PUBLIC_PATHS.get("::".join(path)):
        return name
    if path[0] in ("core", "alloc", "std"):
        return f"std::{path[1]}::{path[-1]}" if len(path) > 1 else "std"
    return f"{CRATES.get(path[0], path[0])}::{path[-1]}"


class Program:
    """Each method yields the Rust items that use one kind of public item."""

    def __init__(self, crate):
        self.index = {int(id): item for id, item in crate["index"].items()}
        self.exports = sorted(self.walk(crate["root"], "serin"))
        self.names = {int(id): external_name(it["path"]) for id, it in crate["paths"].items() if it["crate_id"]}
        self.names |= {id: path for path, id in reversed(self.exports)}

    def inner(self, id):
        return tagged(self.index[id]["inner"])

    def walk(self, module, parent):
        for id in self.inner(module)[1]["items"]:
            kind, it = self.inner(id)
            name, target = (it["name"], it["id"]) if kind == "use" else (self.index[id]["name"], id)
            if kind == "use" and it["is_glob"]:
                yield from self.walk(target, parent)
                continue
            yield f"{parent}::{name}", target
            if target in self.index and self.inner(target)[0] == "module":
                yield from self.walk(target, f"{parent}::{name}")

    def lines(self):
        yield "// Written by tests/tools/record_api.py at a release. Do not edit."
        for path, id in self.exports:
            yield f"use {path} as _;"
            if self.names[id] == path and id in self.index:
                yield from (f"const _: () = {{ {use} }};" for use in self.item(id, path, Syntax(self.names)))

    def item(self, id, path, syntax, *scopes):
        kind, it = self.inner(id)
        match kind:
            case "function":
                yield self.function(it, path, syntax, *scopes)
            case "constant" | "static" | "assoc_const":
                yield f"fn f() {{ let _: *const {syntax.type(it['type'])} = &{path}; }}"
            case "type_alias" | "struct" | "enum":
                syntax = Syntax(self.names, path + angled([it["name"] for it in it["generics"]["params"]]))
                declared, where = syntax.generics(it["generics"])
                yield f"fn f{declared}(x: &{syntax.self_type}){where} {{ {self.shape(id, path, syntax)} }}"
                yield from self.implementations(it.get("impls", []))
            case "trait":
                yield from self.trait(it, path)
            case _ if kind != "module":
                raise ValueError(f"unsupported item: {kind} {path}")

    def shape(self, id, path, syntax):
        """An exhaustive match. Raw pointers rule out deref coercion, as from `String` to `str`."""
        kind, it = self.inner(id)
        if kind == "type_alias":
            return f"let _: *const {syntax.type(it['type'])} = x;"
        if kind == "struct":
            return f"match x {{ {self.arm(id, path, syntax)} }}"
        arms = [self.arm(variant, f"{path}::{self.index[variant]['name']}", syntax) for variant in it["variants"]]
        return f"match x {{ {' '.join(arms)}{' _ => {}' * self.is_open(id)} }}"

    def is_open(self, id):
        return "non_exhaustive" in self.index[id]["attrs"]

    def arm(self, id, path, syntax):
        kind, it = tagged(self.inner(id)[1]["kind"])
        if it is None and not self.is_open(id):
            return f"{path} => {{}}"
        ids = it if kind == "tuple" else it["fields"] if it else []
        fields = {self.index[field]["name"]: self.inner(field)[1] for field in ids if field is not None}
        has_more = self.is_open(id) or (None in ids if kind == "tuple" else it["has_stripped_fields"])
        pattern = [f"{name}: f{number}" for number, name in enumerate(fields)] + [".."] * has_more
        checks = [f"let _: *const {syntax.type(type)} = f{number};" for number, type in enumerate(fields.values())]
        return f"{path} {{ {', '.join(pattern)} }} => {{ {' '.join(checks)} }}"

    def signature(self, it, name, syntax, *scopes, receiver="this"):
        inputs, output = it["sig"]["inputs"], it["sig"]["output"]
        names = [receiver if name == "self" else f"a{number}" for number, (name, _) in enumerate(inputs)]
        types, returned, lifetimes = [syntax.type(type) for _, type in inputs], Syntax(self.names, syntax.self_type), []
        # A free function must name the lifetime that a method takes from `&self`.
        if names[:1] == ["this"] and types[0].startswith("&") and not types[0].startswith("&'"):
            types[0], returned.elided, lifetimes = f"&'this {types[0][1:]}", "'this", ["'this"]
        declared, where = syntax.generics(*scopes, it["generics"], lifetimes=lifetimes)
        header = "const " * it["header"]["is_const"] + "async " * it["header"]["is_async"]
        parameters = ", ".join(f"{name}: {type}" for name, type in zip(names, types, strict=True))
        result = f" -> {returned.type(output)}" if output else ""
        return f"{header}fn {name}{declared}({parameters}){result}{where}", names

    def function(self, it, path, syntax, *scopes):
        signature, names = self.signature(it, "f", syntax, *scopes)
        types = angled([it["name"] for it in named_parameters(it["generics"]) if "lifetime" not in it["kind"]])
        call = f"{path}{types and '::' + types}({', '.join(names)}){'.await' * it['header']['is_async']}"
        return f"{signature} {{ {call} }}"

    def implementations(self, ids):
        traits = {}
        for it in (self.inner(id)[1] for id in ids):
            if it["blanket_impl"] or it["is_negative"]:
                continue
            syntax = Syntax(self.names, Syntax(self.names).type(it["for"]))
            members = [(id, self.index[id]["name"], *self.inner(id)) for id in it["items"]]
            if it["trait"] is None:
                for id, name, _, _ in members:
                    yield from self.item(id, f"<{syntax.self_type}>::{name}", syntax, it["generics"])
            elif it["trait"]["path"] not in UNSTABLE_TRAITS:
                # A return type cannot elide the lifetime in `From<&T>`.
                syntax.elided = "'static"
                types = [f"{name} = {syntax.type(of['type'])}" for _, name, kind, of in members if kind == "assoc_type"]
                key = (syntax.self_type, *syntax.generics(it["generics"]))
                traits.setdefault(key, []).append(syntax.path(it["trait"], types))
        for (type, declared, where), bounds in traits.items():
            yield f"fn f{declared}(x: {type}) -> impl {' + '.join(bounds)}{where} {{ x }}"

    def trait(self, it, path):
        """Calls each method, and implements the trait with only its required methods."""
        methods = [(self.index[id]["name"], self.index[id]["inner"]["function"]) for id in it["items"]]
        syntax = Syntax(self.names, "Self")
        required = [self.signature(of, name, syntax, receiver="self")[0] for name, of in methods if not of["has_body"]]
        body = " ".join(f"{signature} {{ loop {{}} }}" for signature in required)
        yield f"struct Own<T>(T); impl<T> {path} for Own<T> where Self: {syntax.bounds(it['bounds'])} {{ {body} }}"
        yield f"fn f(x: impl {path}) -> impl Sized + {syntax.bounds(it['bounds'])} {{ x }}"
        scope = {"params": [{"name": f"Any: {path}", "kind": {"type": {}}}], "where_predicates": []}
        for name, method in methods:
            yield self.function(method, f"<Any as {path}>::{name}", Syntax(self.names, "Any"), scope)
        if it["is_dyn_compatible"]:
            yield f"fn f(_: &dyn {path}) {{}}"


if __name__ == "__main__":
    print(*Program(describe()).lines(), sep="\n")
