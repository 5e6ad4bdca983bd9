"""Runs a problem's ``tests`` with the test framework that they were written for (docs/reference/tests.md).

`cpp`, `java` and `javascript` adapt a language's toolchain to each framework, and `verifiers.compiled` finds the
framework of a problem. `reports` and `messages` read what test runners write, also for projects. No framework is
imitated or downloaded: it has to be installed, like a compiler.
"""
