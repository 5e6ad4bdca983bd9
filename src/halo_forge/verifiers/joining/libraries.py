"""Replacements for libraries that tests import and that no toolchain includes: javatuples, CompareNETObjects, testify.

They are written from scratch, so that nothing has to be downloaded, and cover only what published problems use. They
compare by value and have the same names as the libraries. testify's ``require`` has the same assertions as ``assert``,
but a failure ends the test.
"""

from __future__ import annotations

from collections.abc import Mapping

_TUPLE_NAMES = ("Unit", "Pair", "Triplet", "Quartet", "Quintet")
_JAVATUPLES_PACKAGE = "org.javatuples"
_TUPLE_CLASS_TEMPLATE = """\
package org.javatuples;
public final class {name}<{types}> {{
    private final Object[] values;
    public {name}({parameters}) {{ values = new Object[] {{{arguments}}}; }}
    public static <{types}> {name}<{types}> with({parameters}) {{ return new {name}<>({arguments}); }}
{members}
    public int getSize() {{ return values.length; }}
    public Object getValue(int at) {{ return values[at]; }}
    public java.util.List<Object> toList() {{ return java.util.Arrays.asList(values.clone()); }}
    @Override public boolean equals(Object other) {{
        return other instanceof {name} && java.util.Arrays.equals(values, (({name}<{wild}>) other).values);
    }}
    @Override public int hashCode() {{ return toList().hashCode(); }}
    @Override public String toString() {{ return toList().toString(); }}
}}
"""
_TUPLE_MEMBERS_TEMPLATE = """\
    @SuppressWarnings("unchecked") public {type} getValue{at}() {{ return ({type}) values[{at}]; }}
    public <X> {name}<{types}> setAt{at}(X value{at}) {{ return new {name}<>({arguments}); }}
"""


def javatuples(source: str) -> dict[str, str]:
    """The source files of our javatuples replacement, by path; empty if `source` does not use that package."""
    if _JAVATUPLES_PACKAGE not in source:
        return {}
    return {f"org/javatuples/{name}.java": _tuple_source(name, size) for size, name in enumerate(_TUPLE_NAMES, 1)}


def _tuple_source(name: str, size: int) -> str:
    types = "ABCDE"[:size]  # the type parameters, as in Pair<A, B>
    members = ""
    for at, kind in enumerate(types):  # getValue0 and setAt0, then getValue1 and setAt1, …
        result_types = ", ".join("X" if number == at else other for number, other in enumerate(types))
        values = ", ".join(f"value{at}" if number == at else f"getValue{number}()" for number in range(size))
        members += _TUPLE_MEMBERS_TEMPLATE.format(name=name, type=kind, at=at, types=result_types, arguments=values)
    return _TUPLE_CLASS_TEMPLATE.format(
        name=name,
        types=", ".join(types),
        wild=", ".join("?" * size),
        parameters=", ".join(f"{kind} value{at}" for at, kind in enumerate(types)),
        arguments=", ".join(f"value{at}" for at in range(size)),
        members=members,
    )


_COMPARE_NET_NAMESPACE = "KellermanSoftware.CompareNetObjects"
_COMPARE_NET_OBJECTS = """
namespace KellermanSoftware.CompareNetObjects {
    using System.Collections;
    using System.Linq;
    public class ComparisonResult { public bool AreEqual { get; set; } }
    public class CompareLogic {
        public ComparisonResult Compare(object a, object b) { return new ComparisonResult { AreEqual = Same(a, b) }; }
        static bool Same(object a, object b) {
            if (a == null || b == null) return a == b;
            var type = a.GetType();
            if (type != b.GetType()) return false;
            if (a is string || a is decimal || type.IsPrimitive || type.IsEnum) return a.Equals(b);
            if (a is IDictionary) {
                IDictionary x = (IDictionary)a, y = (IDictionary)b;
                return x.Count == y.Count && x.Keys.Cast<object>().All(key => y.Contains(key) && Same(x[key], y[key]));
            }
            if (a is IEnumerable) {
                var x = ((IEnumerable)a).Cast<object>().ToList();
                var y = ((IEnumerable)b).Cast<object>().ToList();
                if (x.Count != y.Count) return false;
                var isSet = type.GetInterfaces().Any(one => one.Name == "ISet`1");
                if (isSet) return x.All(one => y.Any(two => Same(one, two)));
                return x.Zip(y, Same).All(same => same);
            }
            var properties = type.GetProperties().Where(one => one.GetIndexParameters().Length == 0).ToList();
            var fields = type.GetFields().Where(one => !one.IsStatic).ToList();
            if (properties.Count + fields.Count == 0) return a.Equals(b);
            return properties.All(one => Same(one.GetValue(a, null), one.GetValue(b, null)))
                && fields.All(one => Same(one.GetValue(a), one.GetValue(b)));
        }
    }
}
"""


def compare_net_objects(source: str) -> str:
    """The C# source of our CompareNETObjects replacement; empty if `source` does not use that library."""
    return _COMPARE_NET_OBJECTS if _COMPARE_NET_NAMESPACE in source else ""


_TESTIFY_PATH = "github.com/stretchr/testify"
_GOPATH = "go/src"  # below HOME, where the go command looks for packages without modules
# Each assertion's name, its parameters, and the condition that it checks.
_ASSERTIONS = (
    ("Equal", "expected, actual any", "equal(expected, actual)"),
    ("NotEqual", "expected, actual any", "!equal(expected, actual)"),
    ("EqualValues", "expected, actual any", "equalValues(expected, actual)"),
    ("True", "value bool", "value"),
    ("False", "value bool", "!value"),
    ("Nil", "value any", "isNil(value)"),
    ("NotNil", "value any", "!isNil(value)"),
    ("NoError", "err error", "err == nil"),
    ("Error", "err error", "err != nil"),
    ("Len", "object any, length int", "reflect.ValueOf(object).Len() == length"),
    ("Empty", "object any", "isEmpty(object)"),
    ("NotEmpty", "object any", "!isEmpty(object)"),
    ("InDelta", "expected, actual any, delta float64", "math.Abs(number(expected)-number(actual)) <= delta"),
    ("ElementsMatch", "listA, listB any", "sameElements(listA, listB)"),
)
_TESTIFY = """\
package {package}

import ("bytes"; "fmt"; "math"; "reflect")

type TestingT interface {{ Errorf(format string, args ...any) }}
type Assertions struct {{ t TestingT }}

func New(t TestingT) *Assertions {{ return &Assertions{{t}} }}

func check(t TestingT, holds bool, name string, args ...any) bool {{
	if !holds {{
		t.Errorf("%s: %s", name, fmt.Sprintf("%#v", args))
		{failed}
	}}
	return holds
}}

func equal(a, b any) bool {{
	x, isBytes := a.([]byte)
	y, areBytes := b.([]byte)
	if isBytes && areBytes && x != nil && y != nil {{
		return bytes.Equal(x, y)
	}}
	return reflect.DeepEqual(a, b)
}}

func equalValues(a, b any) bool {{
	if equal(a, b) {{
		return true
	}}
	from, to := reflect.ValueOf(a), reflect.TypeOf(b)
	return a != nil && b != nil && from.Type().ConvertibleTo(to) && equal(from.Convert(to).Interface(), b)
}}

func isNil(value any) bool {{
	if value == nil {{
		return true
	}}
	switch found := reflect.ValueOf(value); found.Kind() {{
	case reflect.Chan, reflect.Func, reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice:
		return found.IsNil()
	}}
	return false
}}

func isEmpty(value any) bool {{
	if isNil(value) {{
		return true
	}}
	switch found := reflect.ValueOf(value); found.Kind() {{
	case reflect.Chan, reflect.Map, reflect.Slice:
		return found.Len() == 0
	default:
		return found.IsZero()
	}}
}}

func number(value any) float64 {{
	return reflect.ValueOf(value).Convert(reflect.TypeOf(0.0)).Float()
}}

func sameElements(a, b any) bool {{
	x, y := reflect.ValueOf(a), reflect.ValueOf(b)
	if isEmpty(a) && isEmpty(b) {{
		return true
	}}
	if x.Len() != y.Len() {{
		return false
	}}
	taken := make([]bool, y.Len())
next:
	for i := 0; i < x.Len(); i++ {{
		for j := range taken {{
			if !taken[j] && equal(x.Index(i).Interface(), y.Index(j).Interface()) {{
				taken[j] = true
				continue next
			}}
		}}
		return false
	}}
	return true
}}
"""
_ASSERTION_TEMPLATE = """
func {name}(t TestingT, {parameters}, words ...any) bool {{ return check(t, {holds}, "{name}", {names}) }}
func (a *Assertions) {name}({parameters}, words ...any) bool {{ return check(a.t, {holds}, "{name}", {names}) }}
"""


def testify(files: Mapping[str, str]) -> dict[str, str]:
    """The source files, by path, of the packages of testify that one of `files` imports."""
    assertions = ""
    for name, parameters, holds in _ASSERTIONS:
        names = ", ".join(part.split()[0] for part in parameters.split(","))
        assertions += _ASSERTION_TEMPLATE.format(name=name, parameters=parameters, holds=holds, names=names)
    sources = {}
    for package, on_failure in (("assert", ""), ("require", "t.(interface{ FailNow() }).FailNow()")):
        if any(f'"{_TESTIFY_PATH}/{package}"' in source for source in files.values()):
            path = f"{_GOPATH}/{_TESTIFY_PATH}/{package}/{package}.go"
            sources[path] = _TESTIFY.format(package=package, failed=on_failure) + assertions
    return sources
