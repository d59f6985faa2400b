"""Checks the fields of a new entry, and converts them to bytes."""

import math
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from ._errors import encoding, invalid
from ._json import TEXT_TYPES, is_model, json_fields, to_plain

T = TypeVar("T")


def to_bytes(value: str | bytes) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes):
        return value
    raise TypeError(f"expected str or bytes, not {type(value).__name__}")


def to_value(value: object) -> bytes:
    # A union in `isinstance` would be built again for each value.
    if isinstance(value, (str, bytes)):
        return to_bytes(value)
    # A bool is an int, but readers could expect "1", "true" or "True".
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        if isinstance(value, TEXT_TYPES):
            return to_bytes(to_plain(value))
        raise TypeError(f"expected str, bytes, int or float, not {type(value).__name__}; json_fields() stores other types")
    if isinstance(value, int):
        return b"%d" % value
    if not math.isfinite(value):
        raise ValueError("a number must be finite")
    # A subclass, such as NumPy's float64, has another repr.
    return repr(float(value)).encode()


def to_pairs(fields: Any, make: Callable[..., T]) -> list[T]:
    """Calls `make(name=..., value=...)` for each field."""
    with encoding("fields"):
        if isinstance(fields, Mapping):
            fields = fields.items()
        elif is_model(fields):
            fields = json_fields(fields).items()
        pairs = []
        for pair in fields:
            # A string of two characters would unpack like a pair.
            if not isinstance(pair, (tuple, list)):
                raise TypeError("expected a mapping, or pairs of name and value")
            name, value = pair
            pairs.append(make(name=to_bytes(name), value=to_value(value)))
    if not pairs:
        raise invalid("fields", "at least one is needed")
    return pairs
