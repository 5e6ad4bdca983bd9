"""Verifiers, which judge a sample and return a verdict: one file for each language, and the code that they share."""

OFFERED = """
    base compiled config feedback flag_files forgery frameworks.messages frameworks.reports inside.names inside.source
    inside.syntax joining joining.includes joining.modules known_passes languages.bash languages.c languages.csharp
    languages.java languages.javascript missing_modules missing_tools names python.harness python.idle_lines
    python.processes python.suites readings references registry safe_errors special_judge special_judge.interaction
    tools.installed tools.interpreter tools.shell tools.shipped verdict
"""
