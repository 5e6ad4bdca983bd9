"""The programs that judge Python inside the sandbox. They import nothing from halo-forge except each other.

`halo_forge.verifiers.tools.shipped` sends them there as one zip file, and they start in `entry`. They have to work
with Python 3.9 and newer. Their terms:

- tester: the trusted process that runs the tests (the *suite*) and writes the report. Start reading at `judging`.
- candidate: the untrusted process that runs the model's code (the *solution*), and answers the tester's calls.
- peer: either end of the connection between the two. To *lend* an object is to let the other end use it by a proxy.
- stand-in: a proxy that takes the place of one of the solution's names in the tests.
- zygote: a prestarted Python that has imported these modules, and is forked for each sample to save start-up time.
"""
