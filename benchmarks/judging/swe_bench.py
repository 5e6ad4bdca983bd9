"""What judging an instance of SWE-bench costs: CPU time against its bare test command, and disk.

    python -m benchmarks.judging.swe_bench RECORDS [--only IDS] [--limit N] [--python ENV] [--rounds N]

RECORDS is any file of records, or a name such as swe-bench-verified. The peer is the record's own test command with the
gold patch, without a sandbox, in a fresh tree whose making is not counted. **It runs with your rights and your
network**, so give it only records whose tests you trust. halo-forge's time is that of the whole verdict: applying the
patch, making the tree, the script, and halo-forge's own work.
"""

from __future__ import annotations

import argparse
import functools
import subprocess
import tempfile
from pathlib import Path

from benchmarks.machine import cpu_s

from halo_forge._util.caching.cache import directory_bytes
from halo_forge._util.scripts import shell_script
from halo_forge.errors import JudgeError
from halo_forge.judge.opening import OpenJudge, open_judge
from halo_forge.problems import load_problems
from halo_forge.runs.session.inputs import read_ids
from halo_forge.tasks.swe_bench import cache, checkout, script
from halo_forge.tasks.swe_bench.verifier import InstanceVerifier, Prepared
from halo_forge.types import Sample, SampleForm
from halo_forge.types.project import Instance
from halo_forge.verifiers.config import JudgeConfig

SANDBOXES = ("strict", "confined")
VERIFIED_INSTANCES, VERIFIED_ENVIRONMENTS = 500, 63


def bare_seconds(prepared: Prepared, *, with_bytecode: bool) -> float:
    """The CPU time of the test command alone."""
    archives = prepared.archives(with_bytecode=with_bytecode)
    timed = script.adapted(prepared.script, without=prepared.recipe.install).replace("exec >&9 2>&9", "times >&9")
    timed = timed.replace('printf "ended %s', 'times >&9; printf "ended %s')
    with tempfile.TemporaryDirectory() as directory:
        for name, content in {**archives, "gold": prepared.instance.gold.encode(), "eval.sh": timed.encode()}.items():
            Path(directory, name).write_bytes(content)
        shell = shell_script(checkout.__package__, checkout.ENTER, checkout.UNPACK)
        shell += "git apply ../gold && bash ../eval.sh 9>&1 >&2 8>/dev/null"
        env = {
            **prepared.tools.env,
            "TMPDIR": directory,
            "HOME": directory,
            "LC_ALL": "C.UTF-8",
        }
        done = subprocess.run(["bash", "-c", shell], env=env, capture_output=True, text=True, check=False)
    _, before, _, after = done.stdout.splitlines()  # the second line of `times` is that of the children
    return _seconds(after) - _seconds(before)


def _seconds(line: str) -> float:
    return sum(60 * float(minutes) + float(rest) for minutes, rest in (word[:-1].split("m") for word in line.split()))


def judged_seconds(judge: OpenJudge, instance: Instance) -> float:
    """The CPU time of a verdict on the gold patch, in all processes of halo-forge."""
    started = cpu_s()
    verdict = instances(judge).verify(instance, Sample(instance.name, 0, instance.gold, SampleForm.PATCH))
    if not verdict.passed:
        raise JudgeError(f"the gold patch is flaky: {verdict.detail}")
    return cpu_s() - started


@functools.cache
def instances(judge: OpenJudge) -> InstanceVerifier:
    return InstanceVerifier(judge.context)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("records")
    parser.add_argument("--only")
    parser.add_argument("--limit", type=int, default=10)
    parser.add_argument("--python")
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    problems = load_problems(options.records, None if options.only else options.limit, only=read_ids(options.only))
    judges = [open_judge(JudgeConfig(python=options.python, sandbox=name)) for name in SANDBOXES]
    columns = ("bare", "bare, compiled", *SANDBOXES)
    print(f"{'CPU seconds':32}", *(f"{column:>14}" for column in columns))
    rows, sizes, environments = [], [], {}
    for instance in filter(None, (problem.instance for problem in problems.problems)):
        try:
            (prepared, _), *_ = [instances(judge).checked(instance) for judge in judges]
            rounds = [
                [bare_seconds(prepared, with_bytecode=compiled) for compiled in (False, True)]
                + [judged_seconds(judge, instance) for judge in judges]
                for _ in range(options.rounds)
            ]
        except JudgeError as error:
            print(f"{instance.name:32} not judged: {str(error).splitlines()[0]}")
            continue
        rows.append([min(column) for column in zip(*rounds, strict=True)])
        sizes.append(directory_bytes(prepared.directory))
        if (environment := prepared.tools.environment) is not None:
            environments[environment] = directory_bytes(environment.directory)
        print(f"{instance.name:32}", *(f"{seconds:14.2f}" for seconds in rows[-1]), flush=True)
    for judge in judges:
        judge.close()
    if not rows:
        return
    totals = [sum(column) for column in zip(*rows, strict=True)]
    for peer, name in enumerate(columns[:2]):
        print(f"{f'ratio to {name}':32}", *(f"{total / totals[peer]:14.2f}" for total in totals))
    instance_gb = sum(sizes) / len(sizes) / 1e9
    environment_gb = sum(environments.values()) / max(1, len(environments)) / 1e9
    shared_gb = directory_bytes(cache.root() / cache.CONDA_PACKAGES) / 1e9
    whole = VERIFIED_INSTANCES * instance_gb + VERIFIED_ENVIRONMENTS * environment_gb + shared_gb
    print(f"disk: {instance_gb * 1e3:.0f} MB an instance, {environment_gb * 1e3:.0f} MB an environment")
    print(f"as many as Verified has, with conda's {shared_gb:.1f} GB of packages and without clones: {whole:.1f} GB")


if __name__ == "__main__":
    main()
