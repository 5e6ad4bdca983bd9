"""What users' scripts do with halo-forge. A scenario gets the version under test and the older one, and returns facts.

It uses only released commands, routes and names. The servers are the imitations of ``tests/support/``.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import httpx2

from support.runs.running import RIGHT, WRONG, problem, write_lines
from support.servers import services
from support.servers.limited import REFUSALS, Limited, Noisy, task
from support.servers.serving import Act, Body, Server, error, serving
from support.servers.writer import Writer, prose

Facts = dict[str, object]
_HANG_S = 90
_CAPTURES = (
    "import contextlib, io\nwith contextlib.redirect_stdout(io.StringIO()) as out:\n    f(1)\nassert out.getvalue()"
)
_ANSWERS = {  # each with its tests
    "right": ("def f(x): return x", "assert f(1) == 1"),
    "wrong": ("def f(x): return 0", "assert f(1) == 1"),
    "no code": ("I cannot do that.", "assert f(1) == 1"),
    "right in one process": ("def f(x): print(x)", _CAPTURES),
    "broken tests": ("def f(x): return x", "import no_such_module\nassert f(1) == 1"),
}


@dataclass(frozen=True)
class Version:
    """An installed halo-forge, which works in `folder`."""

    environment: Path
    folder: Path

    def benchmark(self, *words: str) -> int | str:
        """The exit status of a command."""
        command = [f"{self.environment}/bin/halo-forge", "benchmark", *words]
        variables = os.environ | {"OPENAI_API_KEY": services.KEY}
        variables["OPENAI_BASE_URL"] = next((word for word in words if word.startswith("http://")), "")  # for the key
        try:
            done = subprocess.run(
                command, cwd=self.folder, env=variables, capture_output=True, timeout=_HANG_S, check=False
            )
        except subprocess.TimeoutExpired:
            return f"none after {_HANG_S} s"
        return done.returncode

    def write_problems(self, count: int, thinking: int = 5) -> None:
        write_lines(
            str(self.folder / "p.jsonl"), (problem(f"p{n}", prompt=f"{n}. {task(thinking)}") for n in range(count))
        )

    def measure(self, server: Server, *options: str, output: str = "r.json") -> Facts:
        """Run ``p.jsonl`` one request at a time, so that their number does not depend on chance."""
        before, file = len(server.asked), self.folder / output
        status = self.benchmark(
            "run", "-m", server.url, "-p", "p.jsonl", "-n", "1", "--concurrency", "1", "-o", output, *options
        )
        score = json.loads(file.read_text())["pass_at_k"].get("1") if file.exists() else None
        return {"exit status": status, "pass@1": score, "requests": len(server.asked) - before}


def hosted_service(service: services.Service, version: Version, _older: Version) -> Facts:
    version.write_problems(4)
    with services.running(replace(service, choice={"message": {"content": RIGHT}} | (service.choice or {}))) as server:
        return version.measure(server)


def limited_server(
    traits: Limited, version: Version, _older: Version, *, thinking: int = 5, options: str = "", **listed: object
) -> Facts:
    version.write_problems(4, thinking)
    with serving(traits, paths=("/v1/chat/completions",), **listed) as server:
        return version.measure(server, *options.split())


def in_parallel(act: Callable[[int, Body], Act], version: Version, count: int, thinking: int = 5) -> Facts:
    """A run at the default concurrency, where the number of requests depends on chance."""
    version.write_problems(count, thinking)
    with serving(lambda *asked: replace(act(*asked), after_s=0.2), paths=("/v1/chat/completions",)) as server:
        facts = version.measure(server, "--concurrency", "16")
    del facts["requests"]
    return facts


def one_rate_limit(version: Version, _older: Version) -> Facts:
    def act(number: int, body: Body) -> Act:
        return error(429, "busy", Retry_After="1") if number == 4 else Limited(default=256, repeats=False)(number, body)

    return in_parallel(act, version, 48, thinking=400)


def cap_and_rate_limit(version: Version, _older: Version) -> Facts:
    return in_parallel(Noisy(Writer(cap=16_384), rate=15, window_s=4), version, 16)


def broken_streams(version: Version, _older: Version) -> Facts:
    noisy = Noisy(Limited(tokens_per_event=1), broken=1)
    return in_parallel(noisy, version, 4, thinking=400) | {"paid answers": noisy.paid.total()}


def resuming(version: Version, older: Version) -> Facts:
    version.write_problems(4)
    with serving(Writer()) as server:
        older.measure(server, "--limit", "2")
        return version.measure(server)


def gates(baseline: Writer, options: str, version: Version, older: Version) -> Facts:
    """A model that solves everything, against a result of the older version, and against its samples judged again."""
    version.write_problems(12)
    with serving(baseline) as server:
        older.measure(server, "--greedy", *options.split(), output="base.json")
    with serving(Writer()) as server:
        version.measure(server, "--greedy", output="new.json")
        decided = version.benchmark("decide", "-m", "base.json", "-m", server.url, "-p", "p.jsonl", "--greedy")

    facts: Facts = {"status of decide": decided}
    facts["status of score"] = version.benchmark("score", "base.samples.jsonl", "-p", "p.jsonl", "-o", "again.json")
    for result in ("base.json", "again.json"):
        facts[f"status against {result}"] = version.benchmark("compare", result, "new.json", "--require", "better")
    return facts


def reward_functions(version: Version, _older: Version) -> Facts:
    command = [f"{version.environment}/bin/python", "-P", str(Path(__file__).with_name("call_rewards.py"))]
    done = subprocess.run(
        command, input=json.dumps(_ANSWERS), cwd=version.folder, capture_output=True, text=True, check=True
    )
    return dict(json.loads(done.stdout))


def routes(version: Version, _older: Version) -> Facts:
    command = [f"{version.environment}/bin/halo-forge", "serve", "--port", "0", "--workers", "1"]
    with subprocess.Popen(command, cwd=version.folder, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        try:
            url = next(found[0] for line in process.stderr if (found := re.search(r"http://[\d.]+:\d+", line)))
            return _facts_of_routes(url)
        finally:
            process.terminate()


def _facts_of_routes(url: str) -> Facts:
    def post(route: str, key: str, **body: object) -> object:
        reply = httpx2.post(url + route, json=body, timeout=_HANG_S, trust_env=False)
        return reply.json()[key] if reply.is_success else f"HTTP {reply.status_code}"

    facts = {"/run_code": post("/run_code", "status", code="print(1)", language="python")}
    right, its_tests = _ANSWERS["right"]
    for name, (answer, tests) in _ANSWERS.items():
        batch = {"query": [right, answer], "prompts": ["", ""], "labels": [its_tests, tests]}
        facts[f"/get_reward, {name}"] = post("/get_reward", "rewards", **batch)
        facts[f"/judge, {name}"] = post("/judge", "outcome", answer=answer, tests=tests)
    return facts


SCENARIOS: dict[str, Callable[[Version, Version], Facts]] = {
    "a quota of 30,000 tokens": partial(limited_server, Limited(quota=30_000)),
    **{f"a cap, refused with {form}": partial(limited_server, Limited(cap=8192, refusal=form)) for form in REFUSALS},
    "a listed context": partial(limited_server, Limited(context=8192), context=8192, owned_by="sglang"),
    "a low default": partial(limited_server, Limited(default=256), thinking=400),
    "long thinking": partial(limited_server, Limited(), thinking=8000),
    "a long answer": partial(limited_server, Limited(thinks=False, tokens_per_event=1), thinking=5000),
    "a chosen limit": partial(limited_server, Limited(), thinking=400, options="--max-tokens 100"),
    **{f"service {name}": partial(hosted_service, service) for name, service in services.SERVICES.items()},
    "chance: one 429": one_rate_limit,
    "chance: a cap behind a rate limit": cap_and_rate_limit,
    "chance: streams that always break": broken_streams,
    "resuming": resuming,
    "gates on a worse baseline": partial(gates, Writer(said=WRONG), ""),
    "gates on a cut baseline": partial(gates, Writer(prose(600)), "--max-tokens 512"),
    "reward functions": reward_functions,
    "routes": routes,
}
