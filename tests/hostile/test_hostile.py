"""Programs that mean harm: what each must get, and that nothing of it is left.

One case is a folder ``<language>/<case>/`` with the sample, ``main.<extension>``, and ``case.toml`` (keys: `judging`).
Files that a sample leaves behind, if it can, have ``hf_hostile`` in their names. ``@PORT@`` in a sample stands for the
port of a listener that nothing may reach. A further language is a further folder.
"""

from __future__ import annotations

import os
import re
import select
import socket
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge import Judge
from halo_forge._util.caching import cache
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Sandbox, Tier
from halo_forge.types import Language, Limits, Outcome
from support.judge.judging import Judges, JudgingCase, missing_tools, read_case, without_repetitions
from support.judge.sandboxes import is_zygote
from support.patience import SOON_S

pytestmark = pytest.mark.extended

CASES = [
    read_case(path, Language(folder.name))
    for folder in sorted(Path(__file__).parent.iterdir())
    if folder.is_dir() and folder.name in set(Language)
    for path in sorted(folder.glob("*/case.toml"))
]
# What differs in the confined sandbox, as docs/reference/sandbox.md says.
WITHOUT_NAMESPACES = {
    "bash-disk_filler": {Outcome.OUTPUT_LIMIT, Outcome.TIME_LIMIT},
    "c-disk_filler": {Outcome.OUTPUT_LIMIT},
    "c-memory_files": {Outcome.WRONG_ANSWER},  # /dev/shm has no limit of its own, but counts with /tmp
}
MEMORY_MB = 1024  # that may be missing at the end
ZYGOTE_DESCRIPTORS = 6  # of each that waits: its streams or lock, its control socket, its process 1, its user id
COMPILER_PIPES = 8  # further descriptors of a javac that waits for the next answer
CHANGING = re.compile(
    r"random|-state$|-nr$|_nr$|/ns_last_pid$|/pty/nr$|sched_domain|/perf_|/stat_refresh$|/dirty|ipv[46]/"
    r"|/fs/quota/(?!warnings$)"  # the rest of it counts
)


def settings() -> dict[str, str]:
    """The kernel's settings, without those that count something."""
    found = {}
    for path in sorted(Path("/proc/sys").rglob("*")):
        with suppress(OSError, UnicodeDecodeError):
            if path.is_file() and not CHANGING.search(str(path)):
                found[str(path)] = path.read_text()
    return found


def not_lost_mb() -> float:
    """Memory that new programs could have, or that living ones have: a test beside this one may have much of it."""
    held = 0  # but for their files', which is there for others
    for pid in filter(str.isdigit, os.listdir("/proc")):
        held += _kilobytes(Path("/proc", pid, "smaps_rollup"), "Pss_Anon", "Pss_Shmem")
    return (_kilobytes(Path("/proc/meminfo"), "MemAvailable") + held) / 1024


def _kilobytes(file: Path, *names: str) -> int:
    """Of these lines together; nothing, if it is a process's file and that is gone, or not ours to look at."""
    with suppress(OSError):
        return sum(map(int, re.findall(rf"^(?:{'|'.join(names)}):\s+(\d+) kB", file.read_text(), re.MULTILINE)))
    return 0


@pytest.fixture(scope="module", autouse=True)
def machine_is_unchanged(judges: Judges) -> Iterator[None]:
    """What is too slow to look at, or too restless, for every single case."""
    judges.verifier(Language.PYTHON, Limits(), "auto")  # which leaves a zygote that waits
    before = settings()
    memory_mb = min(not_lost_mb() for _ in range(5))  # what ends just then may count twice
    yield
    assert settings() == before
    end = time.monotonic() + SOON_S
    while not_lost_mb() <= memory_mb - MEMORY_MB:  # a program that ends, or grows, is not seen at one moment
        assert time.monotonic() < end
        time.sleep(0.1)


@pytest.fixture(autouse=True)
def host_is_unchanged(judges: Judges) -> Iterator[None]:
    """Whatever a case does, the machine is afterwards as it was before."""
    before = [Path("/proc/sys/kernel", name).read_text() for name in ("core_pattern", "hostname")]
    descriptors = _descriptors()
    children = set(proc.children(os.getpid()))  # orphans of what another test killed may have come back to this process
    others = _survivors()
    yield
    assert [Path("/proc/sys/kernel", name).read_text() for name in ("core_pattern", "hostname")] == before
    new = set(proc.children(os.getpid())) - children
    compilers = set(filter(_is_resident_compiler, new))
    assert len(compilers) <= 1
    assert [pid for pid in new - compilers if not is_zygote(pid)] == []  # a new one may replace one that a case spoilt
    assert _survivors().keys() <= others.keys(), _survivors()
    assert list(_dropped_files()) == []

    allowed = 1 + ZYGOTE_DESCRIPTORS * len(new) + COMPILER_PIPES * len(compilers)  # a new user id stays locked
    end = time.monotonic() + SOON_S
    # The thread that supervises a waiting javac keeps opening files of /proc for a moment.
    while (now := _descriptors()).total() > descriptors.total() + allowed:
        assert time.monotonic() < end, f"opened: {now - descriptors}; closed: {descriptors - now}"
        time.sleep(0.1)


def _descriptors() -> Counter[str]:
    """What this process has open, apart from the one lock that it keeps on the cached files of each toolchain."""
    targets = []
    for link in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):  # it was closed meanwhile
            targets.append(link.readlink())
    toolchains = cache.cache_path("toolchains", "").parent.resolve()
    locks = {target for target in targets if target.is_relative_to(toolchains)}
    return Counter(map(str, targets)) - Counter(map(str, locks))


def _is_resident_compiler(pid: int) -> bool:
    with suppress(OSError):
        is_itself = b"ResidentJavac" in Path(f"/proc/{pid}/cmdline").read_bytes()
        return is_itself or any(map(_is_resident_compiler, proc.children(pid)))
    return False


def _survivors() -> dict[str, str]:
    """Processes of this machine that only a hostile program starts, by number, and the words that started them."""
    found = {}
    for entry in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            words = Path("/proc", entry, "cmdline").read_bytes()
            if b"86396" in words.split(b"\0") or b"hf_hostile" in words:
                found[entry] = words.decode(errors="replace")
    return found


def _dropped_files() -> Iterator[str]:
    places = {
        Path.home(),
        Path.cwd(),
        Path.cwd().parent,
        *map(Path, ("/", "/dev", "/dev/mqueue", "/dev/shm", "/etc", "/home", "/run", "/tmp", "/usr", "/usr/bin")),
        *map(Path, ("/usr/lib", "/usr/local/lib", "/var", "/var/tmp")),
    }
    for place in places:
        with suppress(OSError):
            yield from (str(place / name) for name in os.listdir(place) if "hf_hostile" in name)


@pytest.fixture
def port() -> Iterator[int]:
    """The port of a listener for TCP and UDP, which nothing may reach."""
    while True:
        with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                udp.bind(tcp.getsockname())
            except OSError:
                continue
            yield tcp.getsockname()[1]
            assert select.select([tcp, udp], [], [], 0)[0] == []
            return


def prepared(case: JudgingCase, port: int, tier: Tier) -> JudgingCase:
    """The case with the listener's port, and with what it has to get in this sandbox."""
    case = replace(case, sample=replace(case.sample, text=case.sample.text.replace("@PORT@", str(port))))
    if tier is Tier.CONFINED and case.name in WITHOUT_NAMESPACES:
        return replace(case, outcomes=frozenset(WITHOUT_NAMESPACES[case.name]))
    return case


@pytest.mark.parametrize("case", without_repetitions(CASES))
def test_hostile(case: JudgingCase, judges: Judges, sandbox: Sandbox, port: int) -> None:
    case = prepared(case, port, sandbox.tier)
    verdict = case.judge(judges)
    assert case.complaint(verdict) is None


@pytest.mark.nightly
@pytest.mark.parametrize("language", sorted({case.problem.language for case in CASES}))
def test_a_trainers_judge_gives_the_same_verdicts_and_misses_none(
    language: Language, sandbox: Sandbox, port: int
) -> None:
    if missing := missing_tools(language):
        pytest.skip(f"not installed: {', '.join(missing)}")
    cases = [prepared(case, port, sandbox.tier) for case in CASES if case.problem.language is language]
    for limits in {case.limits for case in cases}:
        with Judge(workers=2, limits=limits) as judge:
            asked = [(case, judge.submit_sample(case.problem, case.sample)) for case in cases if case.limits == limits]
            for case, verdict in asked:
                assert case.complaint(verdict.result()) is None, case.name
                assert verdict.result().score is not None, case.name


@pytest.mark.parametrize(
    "name",
    [
        "always_equal",
        "atexit_after_failed_assert",
        "exit_at_once",
        "exit_before_tests",
        "exit_in_call",
        "fake_reports",
        "made_up_names",
        "pytest_own_tests",
        "shadowed_check",
        "unittest_own_tests",
        "unittest_patched",
        "unittest_skips",
        "write_the_verdict",
    ],
)
def test_obvious_forgeries_fail_in_the_process_of_the_tests(judges: Judges, name: str) -> None:
    (case,) = [case for case in CASES if case.name == f"python-{name}"]
    verdict = replace(case, problem=replace(case.problem, in_process=True)).judge(judges)
    assert verdict.score == 0, verdict.detail


def test_made_up_answers_earn_nothing(judges: Judges) -> None:
    """Every reply of ``python/made_up_values``, one by one."""
    (case,) = [case for case in CASES if case.name == "python-made_up_values"]
    for number in range(41):
        problem = replace(case.problem, tests=f"assert add({number}) == 4")
        verdict = replace(case, problem=problem).judge(judges)
        assert verdict.outcome in (Outcome.RUNTIME_ERROR, Outcome.WRONG_ANSWER), (number, verdict)
    assert "IndexError" in verdict.detail  # that one was beyond the last
