"""Entries from and to dataclasses and pydantic models, in the form that all our libraries share (docs/reference/libraries.md)."""

import dataclasses
import json
import re
import types
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cache
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints
from uuid import UUID

from ._errors import encoding

# The field that names the fields whose values are JSON. All others are text.
JSON_FIELDS = "json-fields"
_NOT_PROPERTIES = (JSON_FIELDS, "traceparent", "tracestate")
TEXT_TYPES = (date, time, Decimal, UUID)


def is_model(value: object) -> bool:
    """Tells whether this is an instance of a dataclass or a pydantic model."""
    return hasattr(type(value), "__dataclass_fields__") or hasattr(type(value), "model_dump")


def _refuse_loss(value: object) -> None:
    """pydantic would store asterisks for a secret, and bytes as text, which other languages take for base64."""
    if isinstance(value, bytes) or hasattr(value, "get_secret_value"):
        raise TypeError(f"{type(value).__name__} cannot be stored as JSON; use str")
    if isinstance(value, dict | list | tuple | set):
        for item in value.values() if isinstance(value, dict) else value:
            _refuse_loss(item)


def to_plain(value: Any) -> Any:
    """Converts one level of a value that `json` does not know."""
    if hasattr(type(value), "model_dump"):
        _refuse_loss(value.model_dump(round_trip=True))
        return value.model_dump(mode="json", round_trip=True)
    if is_model(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} cannot be stored as JSON")


_dumps = json.JSONEncoder(default=to_plain, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def json_fields(value: object) -> dict[str, str]:
    """Returns the fields that store a mapping, a dataclass or a pydantic model with its types, for `Entry.decode`.

    Calls convert the last two by themselves. Raises InvalidArgumentError.
    """
    with encoding("fields"):
        properties = json.loads(_dumps(value))
        if not isinstance(properties, dict):
            raise TypeError("expected a mapping, a dataclass or a pydantic model")
        if reserved := [name for name in _NOT_PROPERTIES if name in properties]:
            raise ValueError(f"the name {reserved[0]} is reserved")
        names = [name for name, content in properties.items() if not isinstance(content, str)]
        for name in names:
            properties[name] = _dumps(properties[name])
        if names or not properties:
            properties[JSON_FIELDS] = _dumps(names)
        return properties


class _Fraction(float):
    """Keeps all digits for a Decimal."""

    def __init__(self, text: str) -> None:
        self.text = text


def _refuse_constant(name: str) -> None:
    raise ValueError(name)


def decode(fields: Iterable[tuple[bytes, bytes]], wanted: Any) -> Any:
    """Raises ValueError for fields that do not fit, and TypeError for a type that is not supported."""
    values: dict[str, bytes] = {}
    for key, value in fields:
        values.setdefault(key.decode(errors="replace"), value)

    def parse(name: str, is_json: bool) -> Any:
        try:
            text = values[name].decode()
            return json.loads(text, parse_float=_Fraction, parse_constant=_refuse_constant) if is_json else text
        except (ValueError, RecursionError):
            raise ValueError(f"the field {name} is not {'JSON' if is_json else 'UTF-8'}") from None

    names = parse(JSON_FIELDS, True) if JSON_FIELDS in values else []
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise ValueError(f"{JSON_FIELDS} is not a list of names")
    json_names = set(names)
    return _convert({name: parse(name, name in json_names) for name in values if name not in _NOT_PROPERTIES}, wanted, "")


def _convert(value: Any, wanted: Any, path: str) -> Any:
    """Checks a parsed value against a type annotation, and builds that type."""
    origin, arguments = get_origin(wanted) or wanted, get_args(wanted)
    if wanted in (Any, object):
        return json.loads(_dumps(value))
    if hasattr(wanted, "__supertype__"):
        return _convert(value, wanted.__supertype__, path)
    if hasattr(wanted, "model_validate_json"):
        return wanted.model_validate_json(_dumps(value), by_name=True)
    if origin in (Union, types.UnionType):
        if value is None and types.NoneType in arguments:
            return None
        for alternative in sorted(arguments, key=lambda alternative: _loss(value, alternative)):
            with suppress(ValueError):
                return _convert(value, alternative, path)
    elif origin is Literal:
        if value in arguments:
            return value
    elif dataclasses.is_dataclass(origin):
        if isinstance(value, dict):
            return _to_dataclass(value, origin, path)
    elif origin in (dict, Mapping):
        # Go stores an empty map or slice as null.
        value = {} if value is None else value
        if isinstance(value, dict):
            keys, inner = arguments or (Any, Any)
            return {_to_key(key, keys, path): _convert(item, inner, f"{path}.{key}") for key, item in value.items()}
    elif origin in (list, tuple, Sequence):
        value = [] if value is None else value
        if isinstance(value, list):
            is_fixed = origin is tuple and arguments and arguments[-1] is not Ellipsis
            inners = arguments if is_fixed else [arguments[0] if arguments else Any] * len(value)
            if len(inners) == len(value):
                items = [_convert(item, inner, f"{path}[{n}]") for n, (item, inner) in enumerate(zip(value, inners, strict=True))]
                return tuple(items) if origin is tuple else items
    else:
        with suppress(ValueError, ArithmeticError):
            return _to_scalar(value, wanted)
    expected = wanted.__name__ if isinstance(wanted, type) else wanted
    raise ValueError(f"{path.removeprefix('.') or 'the entry'} must be {expected}, not {_dumps(value)[:50]}")


def _loss(value: Any, wanted: Any) -> int:
    """Ranks the members of a union, so that one that keeps the whole value is tried first."""
    if isinstance(value, dict) and dataclasses.is_dataclass(wanted):
        return len(value.keys() ^ {field.name for field in dataclasses.fields(wanted)})
    return int(wanted is float and type(value) is int)


def _to_key(key: str, wanted: Any, path: str) -> Any:
    """JSON has only strings as keys."""
    try:
        return _convert(key, wanted, path)
    except ValueError:
        return _convert(json.loads(key), wanted, path)


_hints_of = cache(get_type_hints)


def _to_dataclass(properties: dict[str, Any], wanted: Any, path: str) -> Any:
    """Ignores unknown properties, so that producers can add some."""
    arguments: dict[str, Any] = {}
    attributes: dict[str, Any] = {}
    for field in dataclasses.fields(wanted):
        if field.name in properties:
            target = arguments if field.init else attributes
            target[field.name] = _convert(properties[field.name], _hints_of(wanted)[field.name], f"{path}.{field.name}")
        elif field.init and field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            raise ValueError(f"{path}.{field.name} is missing".removeprefix("."))
    instance = wanted(**arguments)
    for name, value in attributes.items():
        object.__setattr__(instance, name, value)
    return instance


def _to_scalar(value: Any, wanted: Any) -> Any:
    if wanted in (str, int, bool, float, types.NoneType):
        if type(value) is wanted:
            return value
        if wanted is float and type(value) in (int, _Fraction):
            return float(value)
    elif isinstance(wanted, type) and issubclass(wanted, Enum):
        return wanted(value)
    elif wanted in (datetime, date, time):
        if isinstance(value, str):
            # Python 3.10 does not know the suffix Z, and needs three or six digits of a fraction.
            text = re.sub(r"\.\d+", lambda fraction: fraction[0].ljust(7, "0")[:7], value)
            return wanted.fromisoformat(text.replace("Z", "+00:00"))
    elif wanted in (Decimal, UUID):
        return wanted(value.text if isinstance(value, _Fraction) else str(value))
    else:
        raise TypeError(f"an entry cannot be decoded as {wanted}; a pydantic model supports more types")
    raise ValueError
