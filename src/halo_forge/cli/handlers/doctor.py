"""Implements `doctor` and `verifiers list`, which check the tools on this machine."""

from __future__ import annotations

import platform
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from itertools import groupby
from operator import attrgetter

from rich.text import Text

from halo_forge import __version__
from halo_forge.cli.commands.benchmark import FIRST_RUN
from halo_forge.cli.commands.tools import DoctorOptions
from halo_forge.cli.handlers.doctor_engines import DoctorLine, engine_lines
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import Options
from halo_forge.errors import SandboxError, ToolchainError, UserError
from halo_forge.host import container_host, program, with_line_continuations
from halo_forge.judge.client import default_workers
from halo_forge.judge.opening import open_judge
from halo_forge.models.built_in import MODELS, cached
from halo_forge.report.terminal.tables import plain_table
from halo_forge.sandbox.bubblewrap import BUNDLED_PACKAGE
from halo_forge.sandbox.registry import FairSandbox, sandbox_advice
from halo_forge.tasks.dependencies import store
from halo_forge.types.languages import Language
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.known_passes import CACHE_PART
from halo_forge.verifiers.names import verifier_names
from halo_forge.verifiers.registry import AUTO, CUSTOM, DEFAULT_JUDGES, check_verifier, open_program_verifier

_VERSION = re.compile(r"\d+(?:\.\d+)+|\b\d+\b")  # 12.2.0, or 21
_MIN_LABEL_WIDTH = len("engine transformers")
_FIRST_RUN_NEEDS = ("python", "engine llamacpp")
_SLOW_AT_FIRST = (Language.GO, Language.JAVA)  # their first check fills a cache, which can take a minute


@dataclass(frozen=True, slots=True)
class VerifierCheck:
    """The result of trying a verifier on one of its languages."""

    verifier: str
    language: str  # empty if the verifier could not be opened
    tools: tuple[str, ...] = ()  # their version strings; empty if it does not work
    error: str | None = None  # why it does not work
    is_remembered: bool = False  # whether it has passed earlier, and was not tested again


def list_verifiers(_: Options) -> None:
    """Print a line for each verifier and language, as soon as it has been tried."""
    widths = (max(map(len, verifier_names())), max(map(len, Language)), len("works"))
    is_any_remembered = False
    with open_judge(JudgeConfig()) as local_judge:
        _print_row(widths, *(Text(title, "dim") for title in ("verifier", "language", "works", "tools")))
        for check in _check_verifiers(local_judge.context, order=lambda check: check.verifier):
            tools = ", ".join(check.tools) if check.error is None else check.error
            _print_row(widths, check.verifier, check.language, _yes_or_no(check.error is None), tools)
            is_any_remembered |= check.is_remembered
        judges = sorted(DEFAULT_JUDGES.items())
        _print_row(widths, CUSTOM, "any", "", "the problem's own 'command' (see halo-forge manual tests)")
        _print_row(widths, AUTO, "", "", ", ".join(f"{language}: {judge}" for language, judge in judges))
    if is_any_remembered:
        _print_how_to_test_again()


def _print_how_to_test_again() -> None:
    out().print("\nTools that have passed in the last hour, and are unchanged, were not tested again.", style="dim")
    out().print(f"To test them, first run: {program()} cache --clear {CACHE_PART}", style="dim", soft_wrap=True)


def _print_row(widths: Sequence[int], *cells: str | Text) -> None:
    """Print one row of a table whose other rows are not known yet. The last column takes the remaining width."""
    table = plain_table(*[""] * len(cells))
    table.show_header = False
    for column, width in zip(table.columns, widths, strict=False):
        column.min_width, column.no_wrap = width, True
    table.add_row(*cells)
    out().print(table)


def _yes_or_no(works: bool) -> Text:
    return Text("yes", "green") if works else Text("no", "yellow")


def _check_verifiers(
    context: JudgeContext, order: Callable[[VerifierCheck], str | tuple[object, ...]]
) -> Iterator[VerifierCheck]:
    """Try each verifier on each of its languages, in parallel. The results are yielded in `order`."""
    checks: list[VerifierCheck] = []
    for name in verifier_names():
        if name in (AUTO, CUSTOM):  # they delegate to other verifiers or to the user's commands
            continue
        try:
            checks += [
                VerifierCheck(name, language) for language in sorted(open_program_verifier(name, context).languages)
            ]
        except ToolchainError as fault:  # only plug-ins fail here
            checks.append(VerifierCheck(name, language="", error=str(fault)))
    with ThreadPoolExecutor(default_workers()) as pool:
        yield from pool.map(partial(_run_check, context=context), sorted(checks, key=order))


def _run_check(check: VerifierCheck, context: JudgeContext) -> VerifierCheck:
    if check.error is not None:
        return check
    try:
        tools, is_remembered = check_verifier(check.verifier, Language(check.language), context)
    except ToolchainError as error:
        return replace(check, error=error.fault)
    return replace(check, tools=tuple(tools.values()), is_remembered=is_remembered)


def run_doctor(options: DoctorOptions) -> int:
    """Print each check as it ends, then what else can be installed. Returns the exit status: 1 without a sandbox."""
    if options.cluster is not None and options.gpu:
        raise UserError("--gpu tests this machine, and --cluster others; give one of them")
    if options.cluster is not None:
        from halo_forge.cli.handlers.doctor_cluster import run_cluster_doctor  # slow to import

        return run_cluster_doctor(options.cluster)
    if options.gpu:
        from halo_forge.cli.handlers.doctor_gpu import run_self_test  # slow to import, because of numpy and gguf

        return run_self_test()
    from halo_forge.cli.handlers.models import print_local_models  # slow to import, and `list_verifiers` needs none

    out().print(f"halo-forge {__version__}, Python {platform.python_version()}, {default_workers()} CPUs\n")
    printed_lines: list[DoctorLine] = []
    sandbox: FairSandbox | None = None
    widths = (max(_MIN_LABEL_WIDTH, *(len(f"model {name}") for name in MODELS)), len("works"))

    def show(lines: Iterable[DoctorLine]) -> None:
        for line in lines:
            printed_lines.append(line)
            _print_row(widths, line.label, _yes_or_no(line.works), line.detail)

    _print_row(widths, "", Text("works", "dim"), "")
    try:
        local_judge = open_judge(JudgeConfig())
    except SandboxError as fault:
        show([DoctorLine("sandbox", str(fault), works=False)])
        show(_model_lines())
    else:
        with local_judge:
            sandbox = local_judge.sandbox
            short_description = sandbox.description.partition(" at ")[0]  # cuts " at /usr/bin/bwrap, as …"
            if BUNDLED_PACKAGE in sandbox.description:
                short_description += "; this bundled build gets no security fixes, so run: apt install bubblewrap"
            show([DoctorLine("sandbox", f"{sandbox.tier.value}, {short_description}")])
            show(_model_lines())
            show(_language_lines(local_judge.context))
    if dependencies := store.installed():
        show([DoctorLine("dependencies", f"{len(dependencies)} prepared, in {store.root()}")])
    if any(line.is_remembered for line in printed_lines):
        _print_how_to_test_again()
    if sandbox is not None and sandbox.gaps:
        _print_gaps(sandbox)
    _print_fixes(printed_lines, has_sandbox=sandbox is not None)
    print_local_models()
    first_run = FIRST_RUN if container_host() is None else FIRST_RUN.replace("halo-forge", program())
    out().print(f"\nTo start:\n{with_line_continuations(first_run)}", soft_wrap=True, end="")
    return 1 if sandbox is None else 0


def _model_lines() -> Iterator[DoctorLine]:
    """Yield a line for each engine and each built-in model."""
    yield from engine_lines()
    for name, model in MODELS.items():
        yield DoctorLine(f"model {name}", "fetched" if cached(model) is not None else "its first run fetches it")


def _print_fixes(lines: Sequence[DoctorLine], *, has_sandbox: bool) -> None:
    for tip in filter(None, (line.tip for line in lines)):
        out().print(f"\n{tip}", soft_wrap=True)

    fixes = [line.fix for line in lines if line.fix is not None]
    if has_sandbox and not fixes:
        return
    if not has_sandbox:
        out().print("\nA run needs a sandbox.")
        fixes = [*sandbox_advice(), "Or run without a sandbox, with your own rights, by --unsafe.", *fixes]
    elif broken_parts := [line.label for line in lines if line.label in _FIRST_RUN_NEEDS and not line.works]:
        out().print(f"\nA first run needs: {', '.join(broken_parts)}.")
    else:
        out().print("\nA first run works. For more languages and engines:")
    for fix in dict.fromkeys(fixes):
        out().print(f"  {fix}", soft_wrap=True)


def _print_gaps(sandbox: FairSandbox) -> None:
    """Print how the confined sandbox differs from the strict one, and how to enable the strict one."""
    out().print("\nThe confined sandbox keeps programs from your files, processes and network. It differs in this:")
    table = plain_table("strict", "confined")
    for gap in sandbox.gaps:
        table.add_row(*gap)
    out().print(table)
    if sandbox.why_not_strict is not None:
        out().print(f"\nbubblewrap does not run here ({sandbox.why_not_strict}). If you want the strict sandbox:")
        for fix in sandbox_advice():
            out().print(f"  {fix}", soft_wrap=True)


def _language_lines(context: JudgeContext) -> Iterator[DoctorLine]:
    """Yield a line for each language, once all of its verifiers have been tried."""
    for language, checks in groupby(_check_verifiers(context, order=_quick_ones_first), attrgetter("language")):
        if language in DEFAULT_JUDGES:
            yield _language_line(language, list(checks), DEFAULT_JUDGES[language])
        elif not language:  # plug-ins that can't be opened
            yield from (DoctorLine(check.verifier, "", works=False, fix=check.error) for check in checks)


def _quick_ones_first(check: VerifierCheck) -> tuple[bool, bool, str]:
    """The order of the languages. A first run needs only Python, so its line does not wait for any other."""
    return check.language in _SLOW_AT_FIRST, check.language != Language.PYTHON, check.language


def _language_line(language: str, checks: Sequence[VerifierCheck], default: str) -> DoctorLine:
    """The line for a language with its working verifiers. If none works, the `default` one's error is the advice."""
    if working := [check for check in checks if check.error is None]:
        detail = ", ".join(f"{check.verifier} {_short_version(check.tools)}" for check in working)
        return DoctorLine(language, detail, is_remembered=any(check.is_remembered for check in working))
    return DoctorLine(language, "", works=False, fix=next(check.error for check in checks if check.verifier == default))


def _short_version(tools: Sequence[str]) -> str:
    """The version number of the first tool, the compiler: 12.2.0 for ``gcc (Debian 12.2.0-14) 12.2.0``."""
    version = _VERSION.search(tools[0]) if tools else None
    return "" if version is None else version[0]
