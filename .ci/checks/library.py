"""Compares the public API of a crate with a baseline: `library.py BASELINE CRATE.json [DEPENDENCY.json...]`.

The files are the JSON output of rustdoc; the dependencies are the crates whose items are exported again. Unlike
cargo-semver-checks, this compares the types of parameters and fields, and follows exports into other crates.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import baseline
from signatures import Json, bounds, generics, path, signature, type_of, variant

# The module with the generated protobuf messages. They get new fields by design, and buf compares the existing ones.
GENERATED = "proto::"
# Users cannot name these traits.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


class Crate:
    """The documented items of one crate."""

    def __init__(self, file: Path, crates: dict[str, "Crate"]) -> None:
        """Reads the file, and adds this crate to `crates`."""
        document = json.loads(file.read_text())
        self.index: dict[str, Json] = document["index"]
        self.root: Json = self.index[str(document["root"])]
        self.paths: dict[str, Json] = document["paths"]
        self.crates = crates
        crates[self.root["name"]] = self

    def items(self, ids: list[int | None]) -> list[Json]:
        """The items with these ids, without the private ones."""
        return [self.index[str(one)] for one in ids if str(one) in self.index]

    def exports(self, module: Json) -> Iterator[tuple[str, "Crate", Json]]:
        """The name, crate and description of each public item of a module."""
        for item in self.items(module["inner"]["module"]["items"]):
            kind, use = variant(item["inner"])
            if kind != "use":
                yield item["name"], self, item
                continue
            crate, target = self.resolve(str(use["id"]))
            yield from crate.exports(target) if use["is_glob"] else [(use["name"], crate, target)]

    def resolve(self, target: str) -> tuple["Crate", Json]:
        """The item with this id, which may belong to another crate."""
        if target in self.index:
            return self, self.index[target]
        first, *names = self.paths[target]["path"]
        if first not in self.crates:
            raise ValueError(f"the API exports an item of {first}: add that crate to .ci/compatibility")
        crate = self.crates[first]
        known = next(one for one, of in crate.paths.items() if of["path"] == [first, *names] and one in crate.index)
        return crate, crate.index[known]

    def describe(self, name: str, item: Json) -> Iterator[str]:
        """The facts about an item and its members."""
        kind, of = variant(item["inner"])
        if kind == "module":
            for child, crate, member in self.exports(item):
                yield from crate.describe(f"{name}::{child}".removeprefix("::"), member)
        elif name.startswith(GENERATED):
            yield f"{name}: {kind}"
        elif kind == "function":
            words = "".join(f"{word} " for word in ("async", "unsafe") if of["header"][f"is_{word}"])
            yield f"{name}: {words}fn{generics(of['generics'])}{signature(of['sig'])}"
            if of["header"]["is_const"]:
                yield f"{name}: const"
        elif kind in ("struct", "enum", "variant"):
            yield from self.data_type(name, item)
        elif kind == "trait":
            members = self.items(of["items"])
            needed = sorted(member["name"] for member in members if not is_provided(member))
            yield f"{name}: trait{generics(of['generics'])}: {bounds(of['bounds'])} that requires {', '.join(needed)}"
            yield from self.members(name, members)
            yield from self.implementations(name, of["implementations"], of_trait=True)
        elif kind == "struct_field":
            yield f"{name}: {type_of(of)}"
        else:
            yield f"{name}: {kind}" + (f" {type_of(of['type'])}" if isinstance(of, dict) and of.get("type") else "")

    def members(self, name: str, members: list[Json]) -> Iterator[str]:
        """The facts about fields, variants or methods."""
        for member in members:
            yield from self.describe(f"{name}::{member['name']}", member)

    def data_type(self, name: str, item: Json) -> Iterator[str]:
        """The facts about a struct, an enum or a variant."""
        kind, of = variant(item["inner"])
        if kind == "enum":
            ids, is_hidden = of["variants"], of["has_stripped_variants"]
        else:
            shape, content = variant(of["kind"])
            ids = content["fields"] if isinstance(content, dict) else content or []
            is_hidden = content["has_stripped_fields"] if isinstance(content, dict) else None in ids
        members = self.items(ids)
        yield f"{name}: {kind}{generics(of['generics']) if 'generics' in of else ''}"
        # Users may match or construct it with all members, so a further one is incompatible, too.
        if not is_hidden and "non_exhaustive" not in item["attrs"]:
            names = ", ".join(sorted(member["name"] for member in members))
            yield f"{name}: exhaustive {kind if kind == 'enum' else shape} {{{names}}}"
        yield from self.members(name, members)
        yield from self.implementations(name, of.get("impls", []), of_trait=False)

    def implementations(self, name: str, ids: list[int | None], of_trait: bool) -> Iterator[str]:
        """The facts about the methods and traits of a type, or about the types that implement a trait."""
        for item in self.items(ids):
            of = item["inner"]["impl"]
            if of["trait"] is None:
                yield from self.members(name, self.items(of["items"]))
            elif not (of["blanket_impl"] or of["is_negative"] or path(of["trait"]) in UNSTABLE_TRAITS):
                head = f"{name}: impl{generics(of['generics'])} {path(of['trait'])}"
                if of_trait or type_of(of["for"]) != name:
                    head += f" for {type_of(of['for'])}"
                types = [member for member in self.items(of["items"]) if "assoc_type" in member["inner"]]
                yield head + "".join(f", {one['name']} = {type_of(one['inner']['assoc_type']['type'])}" for one in types)


def is_provided(member: Json) -> bool:
    """Whether a member of a trait has a default."""
    kind, of = variant(member["inner"])
    return bool(of[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]])


def describe(files: list[Path]) -> set[str]:
    """The facts about the crate of the first file."""
    crates: dict[str, Crate] = {}
    first, *_ = [Crate(file, crates) for file in files]
    return set(first.describe("", first.root))


if __name__ == "__main__":
    sys.exit(baseline.main(describe))
