"""One module for each language, with its commands, its flags and a small program for the self-test.

`TOOLCHAINS` in each module maps a value of ``--verifier``, such as ``gcc``, to its `CompiledLanguage`. The first one is
the default. `halo_forge.verifiers.registry` collects them.
"""
