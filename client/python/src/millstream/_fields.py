"""Checks the fields of a new entry, and converts them to bytes."""

import math
from collections.abc import Mapping
from typing import Any

from ._errors import encoding, invalid
from ._json import TEXT_TYPES, is_model, json_fields, to_plain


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


def named_bytes(field: str, value: str | bytes) -> bytes:
    """Converts an argument, and names it in the error."""
    try:
        return to_bytes(value)
    except (TypeError, ValueError) as error:
        raise invalid(field, str(error)) from error


def named_value(field: str, value: object) -> bytes:
    with encoding(field):
        return to_value(value)


def to_pairs(fields: Any) -> list[tuple[bytes, bytes]]:
    pairs = []
    with encoding("fields"):
        # The test for an abstract class is slow.
        if isinstance(fields, (dict, Mapping)):
            fields = fields.items()
        elif is_model(fields):
            fields = json_fields(fields).items()
        for pair in fields:
            # A string of two characters would unpack like a pair.
            if not isinstance(pair, (tuple, list)):
                raise TypeError("expected a mapping, or pairs of name and value")
            name, value = pair
            pairs.append((to_bytes(name), value if type(value) is bytes else to_value(value)))
    if not pairs:
        raise invalid("fields", "at least one is needed")
    return pairs
