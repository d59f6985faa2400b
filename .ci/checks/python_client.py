"""Compares the public items of the Python client with a baseline: `python_client.py BASELINE SOURCES`.

It imports the package, because decorators write many of its methods. The check `proto` covers the content of generated modules.
"""

import enum
import importlib
import inspect
import pkgutil
import re
import sys
import types
import typing
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import baseline

# The methods with underscores that programs call through syntax.
SPECIAL = re.compile(r"__(init|a?enter|a?exit|a?iter|a?next|await|call|len|getitem|contains|str|hash|eq|lt|le|gt|ge)__")


def alternatives(annotation: Any) -> list[str]:
    """The members of a union, or the one type."""
    if typing.get_origin(annotation) in (types.UnionType, typing.Union):
        return sorted(type_name(member) for member in typing.get_args(annotation))
    if isinstance(annotation, list):
        return [f"[{', '.join(map(type_name, annotation))}]"]
    if arguments := typing.get_args(annotation):
        return [type_name(typing.get_origin(annotation)) + type_name(list(arguments))]
    return ["None" if annotation is types.NoneType else getattr(annotation, "__name__", str(annotation))]


def type_name(annotation: Any) -> str:
    """Unlike `repr`, this depends neither on the version of Python nor on the private module that defines a class."""
    return " | ".join(alternatives(annotation))


def function_facts(name: str, function: Callable[..., Any]) -> Iterator[str]:
    """One fact for each way to call it, so that a further optional parameter or accepted type is an addition."""
    hints = typing.get_type_hints(function)
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    yield f"{name}: {'async ' if is_async else ''}def -> {type_name(hints.get('return', Any))}"
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        stars = {"VAR_POSITIONAL": "*", "VAR_KEYWORD": "**"}.get(parameter.kind.name)
        called = stars or parameter.name
        if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD):
            yield f"{name}: {called} at position {position}"
        if called == "self":
            continue
        if parameter.kind in (parameter.KEYWORD_ONLY, parameter.POSITIONAL_OR_KEYWORD):
            yield f"{name}: {called} by name"
        yield from (f"{name}: {called} accepts {kind}" for kind in alternatives(hints.get(parameter.name, Any)))
        if parameter.default is not parameter.empty:
            yield f"{name}: {called} = {parameter.default!r}"
        elif not stars:
            yield f"{name}{baseline.REQUIRES}{called}"


def class_facts(name: str, cls: type) -> Iterator[str]:
    """Its bases, and its own and inherited members."""
    yield from (f"{name}: is a {base.__name__}" for base in cls.__mro__[1:-1] if not base.__name__.startswith("_"))
    if issubclass(cls, enum.Enum):
        yield from (f"{name}.{key} = {member.value!r}" for key, member in cls.__members__.items())
        return
    fields = {key: hint for key, hint in typing.get_type_hints(cls).items() if not key.startswith("_")}
    yield from (f"{name}.{key}: {type_name(hint)}" for key, hint in fields.items())
    for base in cls.__mro__:
        if base.__module__.startswith("millstream"):
            # Attributes without a declaration exist only in instances.
            assigned = re.findall(r"\bself\.([a-z]\w*)(?:: [^=\n]+)? = ", inspect.getsource(base))
            yield from (f"{name}.{key}" for key in assigned)
            for key in vars(base):
                member = getattr(cls, key, None)
                if not key.startswith("_") or (SPECIAL.fullmatch(key) and member is not None):
                    yield f"{name}.{key}"
                    if inspect.isfunction(member) or inspect.ismethod(member):
                        yield from function_facts(f"{name}.{key}", member)


def facts(sources: Path) -> Iterator[str]:
    """The facts about the package in this folder."""
    sys.path.insert(0, str(sources))
    package = importlib.import_module("millstream")
    modules = pkgutil.walk_packages(package.__path__, "millstream.")
    yield from (f"module {module.name}" for module in modules if "._" not in module.name)
    for name in package.__all__:
        item = getattr(package, name)
        yield name
        if inspect.isclass(item):
            yield from class_facts(name, item)
        elif inspect.isfunction(item):
            yield from function_facts(name, item)
        else:
            yield from (f"{name}: includes {kind}" for kind in alternatives(item))


if __name__ == "__main__":
    sys.exit(baseline.main(lambda inputs: set(facts(*inputs)), baseline.removed_or_required))
