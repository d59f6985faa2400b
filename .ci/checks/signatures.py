"""Converts types and signatures from the JSON of rustdoc to text that resembles Rust.

The text has no names of parameters and no paths of modules, since both can change without an effect on users.
"""

from typing import Any

# A value of rustdoc's JSON.
Json = Any


def variant(value: Json) -> tuple[str, Json]:
    """The name and the content of a value of an enum."""
    if isinstance(value, str):
        return value, None
    [(name, content)] = value.items()
    return name, content


def path(named: Json) -> str:
    """A type or trait with its generic arguments."""
    name: str = named["path"].rpartition("::")[2]
    return name + arguments(named["args"])


def arguments(args: Json) -> str:
    """Generic arguments, with their brackets."""
    if args is None:
        return ""
    kind, content = variant(args)
    if kind == "parenthesized":
        return f"({', '.join(map(type_of, content['inputs']))}){returned(content['output'])}"
    words = [type_of(value) if what == "type" else str(value) for what, value in map(variant, content["args"])]
    for constraint in content["constraints"]:
        how, value = variant(constraint["binding"])
        words.append(constraint["name"] + (f" = {type_of(value['type'])}" if how == "equality" else f": {bounds(value)}"))
    return f"<{', '.join(words)}>" if words else ""


def bounds(all_bounds: list[Json]) -> str:
    """Bounds, joined by plus signs."""
    words = []
    for kind, bound in map(variant, all_bounds):
        if kind == "trait_bound":
            words.append(("?" if bound["modifier"] == "maybe" else "") + path(bound["trait"]))
        elif kind == "outlives":
            words.append(bound)
        else:
            words.append(f"use<{', '.join(variant(captured)[1] for captured in bound)}>")
    return " + ".join(sorted(words))


def type_of(value: Json) -> str:
    """A type. Raises ValueError for a kind of type that this module does not know."""
    kind, of = variant(value)
    match kind:
        case "resolved_path":
            return path(of)
        case "generic" | "primitive":
            return str(of)
        case "tuple":
            return f"({', '.join(map(type_of, of))})"
        case "slice":
            return f"[{type_of(of)}]"
        case "array":
            return f"[{type_of(of['type'])}; {of['len']}]"
        case "borrowed_ref":
            lifetime = f"{of['lifetime']} " if of["lifetime"] else ""
            return f"&{lifetime}{'mut ' if of['is_mutable'] else ''}{type_of(of['type'])}"
        case "impl_trait":
            return f"impl {bounds(of)}"
        case "dyn_trait":
            return "dyn " + " + ".join(filter(None, [*(path(one["trait"]) for one in of["traits"]), of["lifetime"]]))
        case "qualified_path":
            return f"{type_of(of['self_type'])}::{of['name']}"
        case "function_pointer":
            return f"fn{signature(of['sig'])}"
    raise ValueError(f"rustdoc describes a type as {kind}: add it to signatures.py")


def returned(output: Json) -> str:
    """The arrow and the type of a result, if there is one."""
    return f" -> {type_of(output)}" if output else ""


def signature(sig: Json) -> str:
    """The types of the parameters and of the result."""
    inputs = [("self: " if name == "self" else "") + type_of(of) for name, of in sig["inputs"]]
    return f"({', '.join(inputs)}){returned(sig['output'])}"


def generics(declared: Json) -> str:
    """Generic parameters with their bounds, followed by those of the where clause."""
    words = []
    for parameter in declared["params"]:
        kind, of = variant(parameter["kind"])
        # The signature shows an `impl Trait` parameter.
        if kind != "type" or not of["is_synthetic"]:
            words.append(parameter["name"] + (f": {bounds(of['bounds'])}" if of.get("bounds") else ""))
    for kind, of in map(variant, declared["where_predicates"]):
        if kind == "bound_predicate":
            words.append(f"{type_of(of['type'])}: {bounds(of['bounds'])}")
    return f"<{', '.join(words)}>" if words else ""
