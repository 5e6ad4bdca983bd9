# outcome: accepted
# entry_point: width
def width(shape):
    return shape.width
# tests
from types import SimpleNamespace

assert width(SimpleNamespace(width=3)) == 3
