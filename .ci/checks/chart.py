"""Compares the values of the Helm chart with a baseline: `chart.py BASELINE CHART`.

A file of values that was valid must stay valid, and the values that it omits must keep their defaults.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import baseline
import yaml

# The keywords of a schema that refuse nothing.
ANNOTATIONS = {"$schema", "$comment", "title", "description", "default", "examples", "deprecated"}


def schema_facts(path: str, schema: dict[str, Any]) -> Iterator[str]:
    """The values at and below this path, and their restrictions."""
    yield path
    for keyword, rule in schema.items():
        if keyword == "properties":
            for name, inner in rule.items():
                yield from schema_facts(f"{path}.{name}", inner)
        elif keyword == "items":
            yield from schema_facts(f"{path}[]", rule)
        elif keyword not in ANNOTATIONS:
            yield f"{path}{baseline.REQUIRES}{keyword} {json.dumps(rule, sort_keys=True)}"
    # Without `items`, any element is valid.
    if schema.get("type") == "array":
        yield f"{path}[]"


def defaults(path: str, value: object) -> Iterator[str]:
    """The defaults at and below this path. Helm merges maps, but replaces a list as a whole."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from defaults(f"{path}.{name}", inner)
    else:
        yield f"{path} = {json.dumps(value, sort_keys=True)}"


def facts(chart: Path) -> Iterator[str]:
    """The facts about the chart in this folder."""
    yield from schema_facts("values", json.loads((chart / "values.schema.json").read_text()))
    yield from defaults("values", yaml.safe_load((chart / "values.yaml").read_text()))


def is_relaxed(fact: str, before: set[str]) -> bool:
    """Whether a fact is a restriction that accepts everything that an earlier one has accepted."""
    path, _, restriction = fact.partition(baseline.REQUIRES)
    keyword, _, rule = restriction.partition(" ")
    start = f"{path}{baseline.REQUIRES}{keyword} "
    earlier = next((line.removeprefix(start) for line in before if line.startswith(start)), None)
    if earlier is None:
        return False
    old, new = (value if isinstance(value, list) else [value] for value in map(json.loads, (earlier, rule)))
    match keyword:
        case "enum" | "type":
            return all(choice in new for choice in old)
        case "required":
            return all(name in old for name in new)
        case "minimum" | "minLength" | "minItems":
            return new <= old
        case "maximum" | "maxLength" | "maxItems":
            return old <= new
    return False


def breaks(before: set[str], now: set[str]) -> list[str]:
    """Removed values, changed defaults, and stricter rules for earlier values."""
    return baseline.removed_or_required(before, {fact for fact in now if not is_relaxed(fact, before)})


if __name__ == "__main__":
    sys.exit(baseline.main(lambda inputs: set(facts(*inputs)), breaks))
