"""Converts Python values to JSON data and back, for the messages between the tests and a solution (see `peer`).

None, booleans, floats, strings, short integers and lists are sent as they are. Everything else is ``{tag: content}``,
such as ``{"tuple": [1, 2]}``. A value is encoded as the nearest built-in or well-known type among its bases, and its
own methods are ignored: an object that overrides ``__eq__`` arrives without the override. An object without such a base
is sent as a numbered reference: ``{"mine": n}`` if the sender holds the object, ``{"yours": n}`` if the receiver does,
``{"copy": …}`` if both do (`copies`). The callback ``refer`` returns an object's reference or raises an exception, and
the callback ``resolve`` returns the object for a reference.

Only `decode` has to handle untrusted data. It creates only values of the types below, and raises some `Exception` on
malformed data.
"""

from __future__ import annotations

import builtins
import collections
import functools
import sys
from collections.abc import Callable, Iterable
from typing import Any

from .tables import build_frame, build_series, frame_parts, series_parts

Refer = Callable[[Any], dict[str, Any]]
Resolve = Callable[[str, Any], Any]

REFERENCES = ("mine", "yours", "copy")
_JSON_TYPES = frozenset({type(None), bool, float, str})
IMMUTABLE = _JSON_TYPES | {int}
_HEX_THRESHOLD = 1 << 2048  # larger integers are sent in hex: decimal is slow, and Python limits its digits
_MAX_ORDERED_SET = 32  # items; finding the layout of a set takes quadratic time
_ARRAY_KINDS = "biufcmMSU"  # the numpy `dtype.kind` codes for numbers, times and text
_FRAME_MODULES, _SERIES_MODULES = ("pandas", "pandas.core.frame"), ("pandas", "pandas.core.series")  # by version
_DICT_VIEWS: tuple[Any, ...] = (type({}.keys()), type({}.values()), type({}.items()))
FROZENDICT: Any = getattr(builtins, "frozendict", None)  # since Python 3.15; it is no subclass of dict


def encode(value: Any, refer: Refer) -> Any:
    """`value` as data that the json module can serialise."""
    kind = type(value)
    if kind in _JSON_TYPES:
        return value
    if kind is list:
        return _encode_all(value, refer)
    for base in kind.__mro__:
        encoder = _ENCODERS.get(base) or _lazy_encoder(base)
        if encoder is not None:
            return encoder(value, refer)
    return refer(value)


def decode(data: Any, resolve: Resolve) -> Any:
    """The value that `data` encodes."""
    if type(data) is list:
        return _decode_all(data, resolve)
    if type(data) is not dict:
        return data
    ((tag, content),) = data.items()
    return resolve(tag, content) if tag in REFERENCES else _DECODERS[tag](content, resolve)


def is_plain(kind: type) -> bool:
    """Whether objects of a class are sent as data."""
    return any(base in _ENCODERS or _lazy_encoder(base) is not None for base in kind.__mro__)


def _encode_all(values: Iterable[Any], refer: Refer) -> list[Any]:
    items = list(values)
    kinds = set(map(type, items))
    if kinds <= _JSON_TYPES:  # this and the next case are fast paths for flat lists, which need no conversion
        return items
    if kinds <= IMMUTABLE:  # there are integers too, which may be too large
        numbers = items if len(kinds) == 1 else [item for item in items if type(item) is int]
        if min(numbers) > -_HEX_THRESHOLD and max(numbers) < _HEX_THRESHOLD:
            return items
    return [encode(item, refer) for item in items]


def _decode_all(items: list[Any], resolve: Resolve) -> list[Any]:
    if {list, dict}.isdisjoint(map(type, items)):
        return list(items)  # a copy, because `Peer` still needs the original data
    return [decode(item, resolve) for item in items]


# Encoders


def _encode_int(value: int, refer: Refer) -> Any:
    number = int.__index__(value)
    return number if -_HEX_THRESHOLD < number < _HEX_THRESHOLD else {"int": hex(number)}


def _encode_tuple(value: tuple[Any, ...], refer: Refer) -> Any:
    items = _encode_all(tuple.__iter__(value), refer)
    fields = getattr(type(value), "_fields", None)
    if type(fields) is tuple and len(fields) == len(items) and set(map(type, fields)) == {str}:
        return {"namedtuple": [type(value).__name__, list(fields), items]}
    return {"tuple": items}


def _encode_pairs(value: dict[Any, Any], refer: Refer, base: Any = dict) -> list[Any]:
    keys, values = list(base.keys(value)), list(base.values(value))  # an OrderedDict keeps an order of its own
    return [_encode_all(keys, refer), _encode_all(values, refer)]


def _encode_view(tag: str, value: Any, refer: Refer) -> Any:
    return {tag: _encode_all(value, refer)}  # the tag is not the value's class, which differs for an OrderedDict


def _encode_class(value: type, refer: Refer) -> Any:
    name = value.__name__
    return {"class": name} if getattr(builtins, name, None) is value else refer(value)


def _encode_time(kind: str, value: Any, refer: Refer) -> Any:
    """ISO 8601 has only a zone's offset. It lacks the key of a ``ZoneInfo``, and ``fold`` for a repeated hour."""
    is_named = isinstance(value.tzinfo, getattr(sys.modules.get("zoneinfo"), "ZoneInfo", ()))
    text = getattr(sys.modules["datetime"], kind).isoformat(value)
    return {kind: [text, value.fold, value.tzinfo.key if is_named else None]}


def _encode_interpolation(value: Any, refer: Refer) -> Any:
    return {"Interpolation": _encode_all((value.value, value.expression, value.conversion, value.format_spec), refer)}


def _encode_path(value: Any, refer: Refer) -> Any:
    return {"path": sys.modules["pathlib"].PurePath.__str__(value)}


def _encode_array(value: Any, refer: Refer) -> Any:
    kind, shape = value.dtype.kind, list(value.shape)
    if kind == "O":  # an array of Python objects
        return {"ndarray": [kind, shape, _encode_all(value.ravel().tolist(), refer)]}
    return {"ndarray": [value.dtype.str, shape, value.tobytes().hex()]} if kind in _ARRAY_KINDS else refer(value)


def _lazy_encoder(base: type) -> Callable[[Any, Refer], Any] | None:
    """The encoder for a class whose module is imported only if a solution or a suite imports it."""
    encoder = _LAZY_ENCODERS.get(f"{base.__module__}.{base.__name__}")
    # Any class can claim that module and name, so check that this is the real one.
    if encoder is None or getattr(sys.modules.get(base.__module__), base.__name__, None) is not base:
        return None
    return encoder


_ENCODERS: dict[type, Callable[[Any, Refer], Any]] = {  # v is the value, and r is `refer`
    bool: lambda v, r: bool(v),
    int: _encode_int,
    float: lambda v, r: float.__float__(v),
    str: lambda v, r: str.__str__(v),
    list: lambda v, r: _encode_all(list.__iter__(v), r),
    tuple: _encode_tuple,
    dict: lambda v, r: {"dict": _encode_pairs(v, r)},
    set: lambda v, r: {"set": _encode_all(set.__iter__(v), r)},
    frozenset: lambda v, r: {"frozenset": _encode_all(frozenset.__iter__(v), r)},
    bytes: lambda v, r: {"bytes": bytes.hex(v)},
    bytearray: lambda v, r: {"bytearray": bytearray.hex(v)},
    complex: lambda v, r: {"complex": [v.real, v.imag]},
    range: lambda v, r: {"range": [encode(part, r) for part in (v.start, v.stop, v.step)]},
    slice: lambda v, r: {"slice": [encode(part, r) for part in (v.start, v.stop, v.step)]},
    type: _encode_class,
    collections.Counter: lambda v, r: {"Counter": _encode_pairs(v, r)},
    collections.OrderedDict: lambda v, r: {"OrderedDict": _encode_pairs(v, r, collections.OrderedDict)},
    collections.defaultdict: lambda v, r: {"defaultdict": [encode(v.default_factory, r), _encode_pairs(v, r)]},
    collections.deque: lambda v, r: {"deque": [_encode_all(collections.deque.__iter__(v), r), v.maxlen]},
    **{view: functools.partial(_encode_view, view.__name__) for view in _DICT_VIEWS},
}

if FROZENDICT is not None:
    _ENCODERS[FROZENDICT] = lambda v, r: {"frozendict": _encode_pairs(v, r, FROZENDICT)}
if sys.version_info >= (3, 14):
    _TEMPLATE = eval('t"{0}"')  # a t-string exists without the module of its class, which is then not imported
    _ENCODERS[type(_TEMPLATE)] = lambda v, r: {"Template": _encode_all(v, r)}
    _ENCODERS[type(_TEMPLATE.interpolations[0])] = _encode_interpolation

_LAZY_ENCODERS: dict[str, Callable[[Any, Refer], Any]] = {
    "decimal.Decimal": lambda v, r: {"decimal": sys.modules["decimal"].Decimal.__str__(v)},
    "fractions.Fraction": lambda v, r: {"fraction": [encode(v.numerator, r), encode(v.denominator, r)]},
    "datetime.datetime": functools.partial(_encode_time, "datetime"),
    "datetime.date": lambda v, r: {"date": sys.modules["datetime"].date.isoformat(v)},
    "datetime.time": functools.partial(_encode_time, "time"),
    "datetime.timedelta": lambda v, r: {"timedelta": [v.days, v.seconds, v.microseconds]},
    "array.array": lambda v, r: {"array": [v.typecode, v.tobytes().hex()]},
    "uuid.UUID": lambda v, r: {"uuid": hex(v.int)},
    "pathlib.PurePath": _encode_path,
    "pathlib._local.PurePath": _encode_path,  # its module in some versions of Python
    "numpy.generic": lambda v, r: encode(v.item(), r),
    "numpy.ndarray": _encode_array,
    **{f"{module}.DataFrame": lambda v, r: {"DataFrame": encode(frame_parts(v), r)} for module in _FRAME_MODULES},
    **{f"{module}.Series": lambda v, r: {"Series": encode(series_parts(v), r)} for module in _SERIES_MODULES},
}


# Decoders


def _decode_pairs(content: Any, resolve: Resolve) -> zip[tuple[Any, Any]]:
    keys, values = content
    return zip(_decode_all(keys, resolve), _decode_all(values, resolve))


def _set_in_order(kind: type, items: list[Any]) -> Any:
    """A set that iterates in the order of `items`, as its original did, if one of the usual layouts does.

    That order depends on the size of the set's table, and on which of two colliding items came first.
    """
    if len(items) <= _MAX_ORDERED_SET:
        for order in (items, items[::-1]):
            for start in range(len(order)):
                rotated = order[start:] + order[:start]
                # From a dict, the table is sized in advance, as it is for a literal or a copy.
                for found in (kind(rotated), kind(dict.fromkeys(rotated))):
                    if list(map(id, found)) == list(map(id, items)):
                        return found
    return kind(items)


def _decode_namedtuple(content: Any, resolve: Resolve) -> Any:
    name, fields, items = content
    return _namedtuple(name, tuple(fields))(*_decode_all(items, resolve))


def _decode_array(content: Any, resolve: Resolve) -> Any:
    kind, shape, data = content
    numpy = __import__("numpy")
    if kind == "O":
        array = numpy.empty(len(data), object)
        for number, item in enumerate(_decode_all(data, resolve)):  # one by one, or numpy would unpack lists
            array[number] = item
    elif numpy.dtype(kind).kind in _ARRAY_KINDS:
        array = numpy.frombuffer(bytearray.fromhex(data), kind)
    else:
        raise TypeError(f"no plain numbers: {kind}")
    return array.reshape(shape)


@functools.cache
def _namedtuple(name: str, fields: tuple[str, ...]) -> Any:
    return collections.namedtuple(name, fields, rename=True)


def _decode_time(kind: str, content: Any, resolve: Resolve) -> Any:
    text, fold, zone = content
    value = getattr(__import__("datetime"), kind).fromisoformat(text)
    return value.replace(fold=fold, tzinfo=value.tzinfo if zone is None else __import__("zoneinfo").ZoneInfo(zone))


def _decode_class(content: Any, resolve: Resolve) -> type:
    found = getattr(builtins, content)
    if not isinstance(found, type):
        raise TypeError(f"{content} is no class")
    return found


def _decode_defaultdict(content: Any, resolve: Resolve) -> collections.defaultdict[Any, Any]:
    factory, pairs = content
    return collections.defaultdict(decode(factory, resolve), _decode_pairs(pairs, resolve))


_DECODERS: dict[str, Callable[[Any, Resolve], Any]] = {  # by tag; c is the content, and r is `resolve`
    "int": lambda c, r: int(c, 16),
    "tuple": lambda c, r: tuple(_decode_all(c, r)),
    "namedtuple": _decode_namedtuple,
    "dict": lambda c, r: dict(_decode_pairs(c, r)),
    "frozendict": lambda c, r: FROZENDICT(_decode_pairs(c, r)),
    "set": lambda c, r: _set_in_order(set, _decode_all(c, r)),
    "frozenset": lambda c, r: _set_in_order(frozenset, _decode_all(c, r)),
    "bytes": lambda c, r: bytes.fromhex(c),
    "bytearray": lambda c, r: bytearray.fromhex(c),
    "complex": lambda c, r: complex(*c),
    "range": lambda c, r: range(*_decode_all(c, r)),
    "slice": lambda c, r: slice(*_decode_all(c, r)),
    "class": _decode_class,
    "Counter": lambda c, r: collections.Counter(dict(_decode_pairs(c, r))),
    "OrderedDict": lambda c, r: collections.OrderedDict(_decode_pairs(c, r)),
    "defaultdict": _decode_defaultdict,
    "deque": lambda c, r: collections.deque(_decode_all(c[0], r), c[1]),
    "dict_keys": lambda c, r: dict.fromkeys(_decode_all(c, r)).keys(),
    "dict_values": lambda c, r: dict(enumerate(_decode_all(c, r))).values(),
    "dict_items": lambda c, r: dict(_decode_all(c, r)).items(),
    # These modules are imported only if they are needed.
    "decimal": lambda c, r: __import__("decimal").Decimal(c),
    "fraction": lambda c, r: __import__("fractions").Fraction(*_decode_all(c, r)),
    "array": lambda c, r: __import__("array").array(c[0], bytes.fromhex(c[1])),
    "uuid": lambda c, r: __import__("uuid").UUID(int=int(c, 16)),
    "path": lambda c, r: __import__("pathlib").Path(c),
    "Template": lambda c, r: __import__("string.templatelib").templatelib.Template(*_decode_all(c, r)),
    "Interpolation": lambda c, r: __import__("string.templatelib").templatelib.Interpolation(*_decode_all(c, r)),
    "ndarray": _decode_array,
    "DataFrame": lambda c, r: build_frame(decode(c, r)),
    "Series": lambda c, r: build_series(decode(c, r)),
    "datetime": functools.partial(_decode_time, "datetime"),
    "date": lambda c, r: __import__("datetime").date.fromisoformat(c),
    "time": functools.partial(_decode_time, "time"),
    "timedelta": lambda c, r: __import__("datetime").timedelta(*c),
}
