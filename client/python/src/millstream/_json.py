"""Entries from and to dataclasses and pydantic models, in the form that all our libraries share (docs/reference/libraries.md)."""

import dataclasses
import json
import math
import re
import types
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cache
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints
from uuid import UUID

from ._errors import encoding

# The field that names the properties that are not strings. Their fields are JSON, and a null has no field.
JSON_FIELDS = "json-fields"
DEAD_LETTER_FIELDS = [f"dead-letter-{name}" for name in ("stream", "id", "group", "consumer", "deliveries", "reason")]
_TICK_FIELDS = ["schedule-name", "schedule-planned", "schedule-missed"]
_NOT_PROPERTIES = {JSON_FIELDS, "traceparent", "tracestate", *DEAD_LETTER_FIELDS, *_TICK_FIELDS}
TEXT_TYPES = (date, time, Decimal, UUID)


def is_model(value: object) -> bool:
    """Tells whether this is an instance of a dataclass or a pydantic model."""
    return hasattr(type(value), "__dataclass_fields__") or hasattr(type(value), "model_dump")


def _leaves(value: object) -> Iterator[object]:
    """Yields the keys and values in nested collections."""
    if isinstance(value, Mapping | list | tuple | Set | deque):
        for item in value.items() if isinstance(value, Mapping) else value:
            yield from _leaves(item)
    else:
        yield value


def _refuse_loss(dump: object) -> None:
    """pydantic would store asterisks for a secret, null for NaN, and bytes as text, which other languages take for base64."""
    for value in _leaves(dump):
        if isinstance(value, bytes | bytearray) or hasattr(value, "get_secret_value"):
            raise TypeError(f"{type(value).__name__} cannot be stored as JSON; use str")
        # Checking its items would use them up.
        if isinstance(value, Iterator):
            raise TypeError("an iterator cannot be stored as JSON; use list")
        if isinstance(value, float) and not math.isfinite(value):
            raise ValueError("a number must be finite")


def to_plain(value: Any) -> Any:
    """Converts one level of a value that `json` does not know."""
    if hasattr(type(value), "model_dump"):
        _refuse_loss(value.model_dump(round_trip=True, by_alias=False))
        return value.model_dump(mode="json", round_trip=True, by_alias=False)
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
        if reserved := [name for name in properties if name in _NOT_PROPERTIES]:
            raise ValueError(f"the name {reserved[0]} is reserved")
        names = [name for name, content in properties.items() if not isinstance(content, str)]
        for name in names:
            # Deadlines, filters and keys would take the text `null` for a value.
            if properties[name] is None:
                del properties[name]
            else:
                properties[name] = _dumps(properties[name])
        if names or not properties:
            properties[JSON_FIELDS] = _dumps(names)
        return properties


class _Fraction(float):
    """Keeps all digits for a Decimal."""

    def __init__(self, text: str) -> None:
        self.text = text


class _Text(str):
    """A field that JSON_FIELDS does not name: a string, or JSON from a Redis client. The wanted type decides."""


def _refuse_constant(name: str) -> None:
    raise ValueError(name)


_loads = json.JSONDecoder(parse_float=_Fraction, parse_constant=_refuse_constant).decode


def _parse(name: str, value: bytes, is_json: bool) -> Any:
    try:
        return _loads(value.decode()) if is_json else value.decode()
    except (ValueError, RecursionError):
        raise ValueError(f"the field {name} is not {'JSON' if is_json else 'UTF-8'}") from None


def _index(fields: Iterable[tuple[bytes, bytes]]) -> tuple[dict[str, bytes], list[str]]:
    """Returns the first value of each name, and the names in JSON_FIELDS."""
    values: dict[str, bytes] = {}
    for key, value in fields:
        values.setdefault(key.decode(errors="replace"), value)
    names = _parse(JSON_FIELDS, values.get(JSON_FIELDS, b"[]"), True)
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise ValueError(f"{JSON_FIELDS} is not a list of names")
    return values, names


def null_names(fields: Iterable[tuple[bytes, bytes]]) -> list[str]:
    """Returns the properties that have no field because they are null."""
    try:
        values, names = _index(fields)
    except ValueError:
        return []
    return [name for name in names if name not in values]


def decode(fields: Iterable[tuple[bytes, bytes]], wanted: Any) -> Any:
    """Raises ValueError for fields that do not fit, and TypeError for a type that is not supported."""
    values, names = _index(fields)
    for name in names:
        values.setdefault(name, b"null")
    json_names = set(names)
    properties = {name: _parse(name, value, name in json_names) for name, value in values.items() if name not in _NOT_PROPERTIES}
    # A member of a union that takes the texts as they are must win over one that reads them as JSON.
    with suppress(ValueError):
        return _convert(properties, wanted, "")
    return _convert({name: value if name in json_names else _Text(value) for name, value in properties.items()}, wanted, "")


def _convert(value: Any, wanted: Any, path: str) -> Any:
    """Checks a parsed value against a type annotation, and builds that type."""
    origin, arguments = get_origin(wanted) or wanted, get_args(wanted)
    if isinstance(value, _Text):
        return _from_text(str(value), wanted, path)
    if wanted in (Any, object):
        return json.loads(_dumps(value))
    if hasattr(wanted, "__supertype__"):
        return _convert(value, wanted.__supertype__, path)
    if hasattr(wanted, "model_validate_json"):
        return _to_model(value, wanted)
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
            return {_from_text(key, keys, path): _convert(item, inner, f"{path}.{key}") for key, item in value.items()}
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


def _as_json(text: str) -> Any:
    """Returns the value that the text spells in JSON, or the text itself. Quotes are part of a string."""
    with suppress(ValueError):
        if not isinstance(value := _loads(text), str):
            return value
    return text


def _from_text(text: str, wanted: Any, path: str) -> Any:
    """Converts a plain field or the key of an object. A type that accepts the text gets it unchanged."""
    try:
        return _convert(text, wanted, path)
    except ValueError:
        return _convert(_as_json(text), wanted, path)


def _to_model(value: Any, wanted: Any) -> Any:
    def validate(value: Any) -> Any:
        # Other programs write aliases, so those are accepted unless they could be mistaken for names.
        return wanted.model_validate_json(_dumps(value), by_name=True, by_alias=not _has_ambiguous_alias(wanted))

    try:
        model = validate(value)
    except ValueError as error:
        if not isinstance(value, dict) or not hasattr(error, "errors"):
            raise
        # An error such as string_too_long shows that the field does take text.
        refused = {name for it in error.errors() if not it["type"].startswith("string_") for name in it["loc"]}
        parsed = {name: _as_json(text) for name, text in value.items() if name in refused and isinstance(text, _Text)}
        if not parsed:
            raise
        value = value | parsed
        model = validate(value)
    # pydantic reads each fraction as a float. Those that have become a Decimal with other digits are passed again, as text.
    if rounded := [it for it in _leaves(value) if isinstance(it, _Fraction) and Decimal(it.text) != Decimal(repr(it))]:
        decimals = {it for it in _leaves(model.model_dump()) if isinstance(it, Decimal)}
        if texts := {it.text for it in rounded if Decimal(repr(it)) in decimals}:
            return validate(_quote(value, texts))
    return model


def _quote(value: Any, fractions: set[str]) -> Any:
    if isinstance(value, dict):
        return {key: _quote(item, fractions) for key, item in value.items()}
    if isinstance(value, list):
        return [_quote(item, fractions) for item in value]
    return value.text if isinstance(value, _Fraction) and value.text in fractions else value


@cache
def _has_ambiguous_alias(model: Any) -> bool:
    """Tells whether a pydantic model, or one in it, has a field whose alias is the name of another field."""

    def search(schema: object) -> bool:
        if not isinstance(schema, Mapping):
            return isinstance(schema, list | tuple) and any(map(search, schema))
        if schema.get("type") in ("model-fields", "typed-dict", "dataclass-args"):
            fields = schema["fields"]
            by_name = fields if isinstance(fields, Mapping) else {field["name"]: field for field in fields}
            for name, field in by_name.items():
                if any(alias != name and alias in by_name for alias in _leaves(field.get("validation_alias"))):
                    return True
        return any(map(search, schema.values()))

    return search(model.__pydantic_core_schema__)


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
