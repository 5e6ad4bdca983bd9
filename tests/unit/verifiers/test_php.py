"""The calls of PHP's ``assert`` in tests are replaced, and nothing else of that name."""

import pytest

from halo_forge.verifiers.languages.php import _with_own_assert


@pytest.mark.parametrize("head", ["function assert", "function  assert", "function\n    assert", "function &assert"])
def test_a_method_named_assert_stays(head: str) -> None:
    helper = f"class Check {{ {head}($ok) {{}} }}\n(new Check)->assert(true);\n"
    tests = _with_own_assert(f"{helper}assert(f(1));")
    assert tests.startswith(f"{helper}(static function")
