"""Which facts explain an agent's failures, and how fast is ``halo-forge view`` with real transcripts?

    python -m benchmarks.reports.view RESULTS [--keep DIR] [--only facts|server|reading]

RESULTS has trajs/ID/ID.traj.json and logs/ID/report.json of mini-swe-agent 1 on SWE-bench Verified. They are turned
into a result with their official verdicts. Nothing is executed.

The rule for the facts was fixed before they were counted. There are six candidates, each with one definition. One is
kept if it is more frequent among failed episodes than among passed ones, with p < 0.05 / 6 in Fisher's exact test, or
if it points to a fault of the set-up. Three do: three equal steps in a row (a server drops the outputs, or decodes
greedily), no change (edits or tool calls get lost), and the network (a workspace has none, so a package is missing).
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

import psutil
from benchmarks.machine import measured_on
from playwright.sync_api import Page, expect, sync_playwright
from scipy.stats import fisher_exact

from halo_forge.problems import load_problems
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.jsonl import StoredProblem, to_stored
from halo_forge.results.failure_facts import FactCount, count_facts, outline_of
from halo_forge.results.summary import summarize
from halo_forge.store import JudgedSample, RunFiles, Times, read_samples_file
from halo_forge.store.files import lock, unlock
from halo_forge.store.lines import decode_as, encode_document, encode_judged, encode_line
from halo_forge.store.pending import PendingResult, ProblemFacts
from halo_forge.store.steps import StepLog
from halo_forge.types import FinishReason, Language, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from halo_forge.verifiers.frameworks.messages import failure_details
from halo_forge.verifiers.frameworks.reports import Status, TestResult

COMMAND = re.compile(r"```bash\s*\n(.*?)\n```", re.DOTALL)
EXIT_CODE = re.compile(r"<returncode>(-?\d+)</returncode>")
SEARCHES = ("RecursionError", "no such text anywhere", "reproduce")  # in few episodes, in none, and in most
LANES = 8
ENDINGS = {"Submitted": Ending.FINISHED, "LimitsExceeded": Ending.COST_LIMIT}


def steps_of(messages: list[dict[str, Any]]) -> Iterator[Step]:
    """The steps of a trajectory. A step lasts until the server gets the next request."""
    replies = [at for at, message in enumerate(messages) if message["role"] == "assistant"]
    for at, following in zip(replies, [*replies[1:], replies[-1]], strict=True):
        text, response = messages[at]["content"] or "", messages[at]["extra"]["response"]
        told = messages[at + 1]["content"] if at + 1 < len(messages) else None
        commands = COMMAND.findall(text)
        exit_code = EXIT_CODE.match(told or "")
        calls = [Call("", command.strip(), told, exit_code and int(exit_code[1])) for command in commands]
        if at == following and told is not None and not exit_code:  # it submitted the patch
            calls = [replace(call, output=None, exit_code=0) for call in calls]
        yield Step(
            text,
            tuple(calls) if len(calls) == 1 else (),
            reasoning=response["choices"][0]["message"].get("reasoning"),
            format_error=None if len(calls) == 1 else told,
            n_tokens=response["usage"]["completion_tokens"],
            prompt_tokens=response["usage"]["prompt_tokens"],
            duration_s=float(messages[following]["extra"]["response"]["created"] - response["created"]),
        )


def verdict_of(name: str, report: dict[str, Any]) -> Verdict:
    """The official verdict."""
    groups = [report["tests_status"][kind] for kind in ("FAIL_TO_PASS", "PASS_TO_PASS")]
    failed = [TestResult(test, Status.FAILED) for group in groups for test in group["failure"]]
    total = len(failed) + sum(len(group["success"]) for group in groups)
    if report["resolved"]:
        return Verdict(name, 0, Outcome.ACCEPTED, True, total, total)
    if not report["patch_exists"]:
        return Verdict(name, 0, Outcome.NO_CODE, False, detail="the patch is empty")
    if not report["patch_successfully_applied"] or not total:
        return Verdict(name, 0, Outcome.BAD_EDIT, False, detail="the official grader reports no test")
    return Verdict(name, 0, Outcome.WRONG_ANSWER, True, total - len(failed), total, failure_details(failed, total))


def judged_of(published: Path, name: str) -> JudgedSample:
    """A published trajectory as a judged sample."""
    recorded = json.loads((published / f"trajs/{name}/{name}.traj.json").read_bytes())
    messages, info = recorded["messages"], recorded["info"]
    steps = tuple(steps_of(messages))
    ending = ENDINGS.get(info["exit_status"], Ending.REFUSED)
    sample = Sample(
        name,
        0,
        (info["submission"] or "") if ending is Ending.FINISHED else "",
        SampleForm.PATCH,
        FinishReason.STOP,
        n_tokens=sum(step.n_tokens or 0 for step in steps),
        prompt_tokens=sum(step.prompt_tokens or 0 for step in steps),
        episode=Episode(AgentFormat.TEXT, messages[0]["content"], messages[1]["content"], steps, ending),
    )
    report = json.loads((published / f"logs/{name}/report.json").read_bytes())
    return JudgedSample(sample, verdict_of(name, report), Times())


def write_result(output: Path, problems: ProblemSet, judged: list[JudgedSample], copies: int) -> None:
    """Write a result with `copies` of each episode, each under an id of its own."""
    files = RunFiles.of(output)
    output.parent.mkdir(parents=True, exist_ok=True)
    renamed: list[Problem] = []
    with files.samples.open("wb") as samples, files.problems.open("wb") as stored:
        for copy in range(copies):
            for problem, one in zip(problems.problems, judged, strict=True):
                name = f"{problem.id}.{copy}" if copy else problem.id
                renamed.append(replace(problem, id=name))
                sample, verdict = replace(one.sample, problem_id=name), replace(one.verdict, problem_id=name)
                samples.write(encode_judged(JudgedSample(sample, verdict, one.times)))
                stored.write(encode_line(to_stored(renamed[-1])))
    run = {"model": {"name": "published"}, "problems": {"name": problems.name}, "samples": 1}
    everything = replace(problems, problems=tuple(renamed))
    result = summarize(everything, read_samples_file(files.samples), [1], run, len(renamed))
    output.write_bytes(encode_document(result.model_dump(mode="json")))


def repeats_anywhere(episode: Episode) -> bool:
    """The candidate that is no fact of halo-forge: a command got the same output three times, not only in a row."""
    times = Counter((call.command, call.output) for step in episode.steps for call in step.calls)
    return max(times.values(), default=0) >= 3


def print_facts(problems: ProblemSet, judged: list[JudgedSample]) -> None:
    """Print each candidate among the failed and the passed episodes."""
    outlines = []
    anywhere = FactCount()
    for problem, one in zip(problems.problems, judged, strict=True):
        outline = outline_of(one.sample, one.verdict, decode_as(StoredProblem, encode_line(to_stored(problem))))
        assert outline is not None
        assert one.sample.episode is not None
        outlines.append((outline, one.verdict))
        repeats = repeats_anywhere(one.sample.episode)
        anywhere.passed += repeats and one.verdict.passed
        anywhere.failed += repeats and not one.verdict.passed
        anywhere.of_passed += one.verdict.passed
        anywhere.of_failed += not one.verdict.passed
    print("| fact | failed episodes | passed episodes | p |\n|---|---|---|---|")
    for name, count in {**count_facts(outlines), "repeated anywhere": anywhere}.items():
        groups = [(count.failed, count.of_failed), (count.passed, count.of_passed)]
        p = fisher_exact([[found, of - found] for found, of in groups]).pvalue
        shares = " | ".join(f"{found} of {of} ({found / of:.1%})" for found, of in groups)
        print(f"| {name} | {shares} | {p:.2g} |")


@contextmanager
def viewing(result: Path) -> Iterator[tuple[psutil.Process, str]]:
    """The process of ``halo-forge view``, and its address."""
    command = [sys.executable, "-m", "halo_forge", "view", str(result), "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server:
        assert server.stdout is not None
        try:
            yield psutil.Process(server.pid), server.stdout.readline().strip()
        finally:
            server.terminate()


def cpu_s(process: psutil.Process) -> float:
    """The CPU time of a process so far."""
    return sum(process.cpu_times()[:2])


def browser_cpu_s(before: dict[int, float] | None = None) -> dict[int, float]:
    """The CPU time of each process of the browser, since `before`."""
    found = {}
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if "chrom" in process.name():
                found[process.pid] = cpu_s(process) - (before or {}).get(process.pid, 0.0)
    return found


def peak_mb(process: psutil.Process) -> float:
    """The most resident memory that a process has had."""
    return int(Path(f"/proc/{process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def timed(what: str, server: psutil.Process, action: Callable[[], object]) -> None:
    """Print how long an action in the browser takes, and the server's part of it."""
    started, of_server, of_browser = time.monotonic(), cpu_s(server), browser_cpu_s()
    action()
    elapsed = time.monotonic() - started
    used = f"server {cpu_s(server) - of_server:.2f} s, browser {sum(browser_cpu_s(of_browser).values()):.2f} s"
    print(f"  {what}: {elapsed:.2f} s; CPU time: {used}", flush=True)


def measure_reading(tab: Page, result: Path) -> None:
    """Open the table, search, and open an episode."""

    def show_table() -> None:
        tab.goto(address)
        tab.locator("table.episodes tbody tr").first.wait_for()

    def search(text: str) -> None:
        before = tab.locator("#status").inner_text()
        tab.get_by_label("Text").fill(text)
        expect(tab.locator("#status")).not_to_have_text(re.compile(f"^searching|^{before}$"), timeout=120_000)

    def open_episode() -> None:
        tab.locator("table.episodes tbody th a").first.click()
        tab.locator("dialog .speaker").first.wait_for()

    with viewing(result) as (server, address):
        print(f"  start of the server: {cpu_s(server):.2f} s of CPU time")
        timed("table, opened at once", server, show_table)
        timed("table, opened again", server, show_table)
        for text in SEARCHES:
            timed(f"search for {text!r}", server, partial(search, text))
            print(f"    {tab.locator('#status').inner_text()}")
        timed("an episode", server, open_episode)
        print(f"  peak memory of the server: {peak_mb(server):.0f} MB")


def measure_watching(tab: Page, result: Path, watched_s: int) -> None:
    """Watch a run that has the episodes of `result`, and gets a step each second and a verdict every ten seconds."""
    finished = RunFiles.of(result)
    run = json.loads(result.read_bytes())
    long_ones = (one for one in read_samples_file(finished.samples) if len(one.sample.episode.steps) > 40)
    playing = list(islice(long_ones, LANES + watched_s // 10))
    problems = [Problem(f"live-{number}", "", Language.PYTHON) for number in range(len(playing))]
    facts = [*(ProblemFacts(name, "") for name in run["problems"]), *map(ProblemFacts.of, problems)]
    with tempfile.TemporaryDirectory(dir=result.parent) as directory:
        files = RunFiles.of(Path(directory, "live.json"))
        shutil.copy(finished.samples, files.samples)
        shutil.copy(finished.problems, files.problems)
        files.run.write_text("{}")
        files.pending.write_bytes(encode_line(asdict(PendingResult(run["run"], tuple(facts), len(facts)))))
        held, log, steps = lock(files.run), StepLog(files.steps, lambda key: False), Counter[int]()
        with viewing(files.result) as (server, address), files.samples.open("ab", buffering=0) as samples:
            tab.goto(address)
            tab.locator("table.episodes tbody tr").first.wait_for()
            started, of_server, of_browser = time.monotonic(), cpu_s(server), browser_cpu_s()
            for second in range(1, watched_s + 1):
                lane = second // 10 + second % LANES
                log.add(problems[lane], 0, steps[lane], playing[lane].sample.episode.steps[steps[lane]])
                steps[lane] += 1
                if second % 10 == 0:
                    ended, name = playing[second // 10 - 1], problems[second // 10 - 1].id
                    sample, verdict = replace(ended.sample, problem_id=name), replace(ended.verdict, problem_id=name)
                    samples.write(encode_judged(JudgedSample(sample, verdict, Times())))
                time.sleep(1)
            used = (cpu_s(server) - of_server, sum(browser_cpu_s(of_browser).values()))
            shares = [seconds / (time.monotonic() - started) for seconds in used]
            print(f"  watching: server {shares[0]:.2%} of a CPU, {peak_mb(server):.0f} MB; browser {shares[1]:.2%}")
            print(f"    {tab.locator('p.running').inner_text()!r}")
        unlock(held)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("results", type=Path)
    parser.add_argument("--keep", type=Path, help="write the results here, and use those that are there")
    parser.add_argument("--only", choices=["facts", "server", "reading"])
    parser.add_argument("--prompts", default="swe-bench-verified", help="the problems that RESULTS has")
    parser.add_argument("--watch", type=int, default=120, metavar="SECONDS", help="how long to watch a running run")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        folder = given.keep or Path(directory)
        outputs = {copies: folder / f"times-{copies}" / "published.json" for copies in (1, 10)}
        if given.only in (None, "facts") or not all(output.exists() for output in outputs.values()):
            problems = load_problems(given.prompts, None)
            judged = [judged_of(given.results, problem.id) for problem in problems.problems]
            print_facts(problems, judged)
            for copies, output in outputs.items():
                if not output.exists():
                    write_result(output, problems, judged, copies)
        if given.only == "facts":
            return
        print(measured_on(os.getloadavg()[0]))
        with sync_playwright() as running:
            browser = running.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
            tab = browser.new_page()
            tab.set_default_timeout(120_000)
            for copies, output in outputs.items():
                print(f"{copies} times each episode, {RunFiles.of(output).samples.stat().st_size / 1e6:.0f} MB")
                measure_reading(tab, output)
                if given.only != "reading":
                    measure_watching(tab, output, given.watch)


if __name__ == "__main__":
    main()
