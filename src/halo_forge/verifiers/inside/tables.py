"""Converts pandas tables to plain data and back, so that `wire` can send them between the tests and a solution.

Limits: `attrs`, unused categories and the order of categories are lost.
"""

from __future__ import annotations

from typing import Any


def frame_parts(frame: Any) -> list[Any]:
    """A `DataFrame` as lists, strings and numpy arrays."""
    columns = [_encode_column(frame.iloc[:, number]) for number in range(frame.shape[1])]
    return [columns, _encode_index(frame.index), _encode_index(frame.columns)]


def series_parts(series: Any) -> list[Any]:
    """A `Series` as lists, strings and numpy arrays."""
    return [_encode_column(series), _encode_index(series.index), series.name]


def build_frame(parts: list[Any]) -> Any:
    """Rebuild a `DataFrame` from the result of `frame_parts`."""
    pandas = __import__("pandas")
    columns, index, names = parts
    rows = _to_index(index)
    frame = pandas.DataFrame({number: _to_series(column, rows) for number, column in enumerate(columns)}, index=rows)
    frame.columns = _to_index(names)
    return frame


def build_series(parts: list[Any]) -> Any:
    """Rebuild a `Series` from the result of `series_parts`."""
    column, index, name = parts
    return _to_series(column, _to_index(index)).rename(name)


def _encode_column(values: Any) -> list[Any]:
    """A column as the name of its dtype and its values. Types that numpy does not have are sent as objects."""
    if hasattr(values.dtype, "str"):  # a numpy dtype, not one of pandas' own
        return [str(values.dtype), values.to_numpy()]
    return [str(values.dtype), [None if is_missing else value for value, is_missing in zip(values, values.isna())]]


def _encode_index(index: Any) -> list[Any]:
    """An index as its name, its frequency and its values. The frequency ``""`` marks a `MultiIndex`."""
    if index.nlevels > 1:
        return [list(index.names), "", list(index)]
    return [index.name, getattr(index, "freqstr", None), _encode_column(index)]


def _to_series(column: list[Any], index: Any) -> Any:
    dtype, values = column
    return __import__("pandas").Series(values, index=index, dtype=dtype)


def _to_index(labels: list[Any]) -> Any:
    pandas = __import__("pandas")
    name, frequency, values = labels
    if frequency == "":  # see `_encode_index`
        return pandas.MultiIndex.from_tuples(values, names=name)
    index = pandas.Index(_to_series(values, None), name=name)
    if frequency is not None:
        index.freq = frequency
    return index
