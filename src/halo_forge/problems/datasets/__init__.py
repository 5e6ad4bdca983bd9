"""Reads the rows of published training sets, such as APPS, TACO and CodeContests.

`shapes` says in which columns a set has each part of a problem, and `unpack` and `pickles` decode their values.
`encodings` reads the tests, `parts` everything else, and `judging` and `tolerance` decide how answers are compared.
`convert` puts it all together. Nothing here runs code from a data set.
"""
