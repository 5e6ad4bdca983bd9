"""Our plug-ins for pytest, which pyproject.toml loads: the stage of a test, CPU times, and expected skips."""
