"""Finds the standard headers that C or C++ code needs, and does not include."""

from __future__ import annotations

import re
from collections.abc import Mapping

from halo_forge.answers.declarations import identifiers
from halo_forge.answers.lexer import C_FAMILY

_INCLUDE_LINE = re.compile(r"^[ \t]*#[ \t]*include[ \t]*<([^>\n]+)>", re.M)
C_HEADERS = {  # header -> the common names that it declares, for answers that forget an include
    "ctype.h": "isalnum isalpha isdigit islower ispunct isspace isupper tolower toupper",
    "limits.h": "CHAR_BIT INT_MAX INT_MIN LLONG_MAX LLONG_MIN LONG_MAX LONG_MIN UINT_MAX",
    "math.h": "ceil cos exp fabs floor fmod log log10 log2 pow round sin sqrt trunc",
    "stdio.h": "printf puts snprintf sprintf sscanf",
    "stdlib.h": "abs atoi calloc free labs malloc qsort realloc strtol",
    "string.h": "memcmp memcpy memset strcat strchr strcmp strcpy strdup strlen strncmp strncpy strstr strtok",
}
CPP_HEADERS = C_HEADERS | {
    "algorithm": "all_of any_of binary_search count count_if equal fill find find_if is_sorted lower_bound max"
    " max_element min min_element next_permutation none_of nth_element remove remove_if replace reverse rotate sort"
    " stable_sort transform unique upper_bound",
    "bitset": "bitset",
    "cmath": "abs",
    "deque": "deque",
    "functional": "function greater hash less",
    "iostream": "cerr cin cout endl",
    "limits": "numeric_limits",
    "list": "list",
    "map": "map multimap",
    "numeric": "accumulate gcd inner_product iota lcm partial_sum",
    "queue": "priority_queue queue",
    "regex": "regex regex_match regex_replace regex_search",
    "set": "multiset set",
    "sstream": "istringstream ostringstream stringstream",
    "stack": "stack",
    "string": "getline stod stoi stol stoll string to_string",
    "tuple": "make_tuple tie tuple",
    "unordered_map": "unordered_map",
    "unordered_set": "unordered_set",
    "utility": "make_pair pair swap",
    "vector": "vector",
}


def missing_headers(answer: str, prompt: str, headers: Mapping[str, str]) -> str:
    """``#include`` lines for the `headers` that an answer needs and that neither it nor its prompt includes."""
    included = set(_INCLUDE_LINE.findall(prompt + "\n" + answer))
    if "bits/stdc++.h" in included:
        return ""
    used = identifiers(answer, C_FAMILY)
    return "".join(
        f"#include <{header}>\n"
        for header, names in headers.items()
        if header not in included and not used.isdisjoint(names.split())
    )
