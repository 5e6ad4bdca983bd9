# outcome: accepted
def add(a, b):
    return a + b
# tests
try:
    import scipy
except ImportError:
    scipy = None
assert add(1, 2) == 3
