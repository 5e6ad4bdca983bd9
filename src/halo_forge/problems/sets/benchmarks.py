"""Lists the benchmarks and data sets that have a short name, and their locations on the Hugging Face hub."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from halo_forge.problems.sets import bigcodebench, evalplus, livecodebench, mbpp, multipl_e
from halo_forge.problems.storage.hub import DataSet, HubSet

_BIGCODEBENCH = HubSet(
    "bigcode/bigcodebench",
    "b74c0d0bf70d2c0bc459be537895cca163007f1a",
    ("data/v0.1.4-00000-of-00001.parquet",),
    bigcodebench.FORMAT,
    licence="apache-2.0",
    count=1140,
    size_mb=2.4,
)

_MBPP = HubSet(
    "google-research-datasets/mbpp",
    "4bb6404fdc6cacfda99d4ac4205087b89d32030c",
    ("full/test-00000-of-00001.parquet",),
    mbpp.FORMAT,
    licence="cc-by-4.0",
    count=500,
    size_mb=0.1,
)

# The number of HumanEval and of MBPP problems, for each MultiPL-E language that can be judged.
_MULTIPL_E = {
    "cpp": (161, 397),
    "cs": (158, 386),
    "go": (154, 374),
    "java": (158, 386),
    "js": (161, 397),
    "php": (161, 397),
    "rs": (156, 354),
    "sh": (158, 382),
    "ts": (159, 390),
}
# File name, problem count and size in MB of each LiveCodeBench update.
# The set ``v6`` is the sixth update alone, and ``release_v6`` is updates 1 to 6.
UPDATES = (
    ("test.jsonl", 400, 1250.0),
    ("test2.jsonl", 111, 713.0),
    ("test3.jsonl", 101, 623.0),
    ("test4.jsonl", 101, 1200.0),
    ("test5.jsonl", 167, 558.0),
    ("test6.jsonl", 175, 134.0),
)


def _multipl_e(config: str, count: int) -> HubSet:
    return HubSet(
        "nuprl/MultiPL-E",
        "28441b6024e71d4a1c1c0f6bf171c935cd5a43f2",
        (f"{config}/test-00000-of-00001.parquet",),
        multipl_e.FORMAT,
        licence="mit",
        count=count,
        size_mb=0.1,
    )


def _livecodebench(first: int, last: int) -> HubSet:
    files, counts, sizes = zip(*UPDATES[first - 1 : last], strict=True)
    return HubSet(
        "livecodebench/code_generation_lite",
        "0fe84c3912ea0c4d4a78037083943e8f0c4dd505",
        files,
        livecodebench.FORMAT,
        licence="cc",
        count=sum(counts),
        size_mb=sum(sizes),
    )


BENCHMARKS: Mapping[str, HubSet] = {
    "humaneval+": HubSet(
        "evalplus/humanevalplus",
        "d32357cf319e50e9c8d8dab5ea876c72b0fd321b",
        ("data/test-00000-of-00001-5973903632b82d40.parquet",),
        evalplus.HUB_FORMAT,
        licence="apache-2.0",
        count=164,
        size_mb=2.9,
    ),
    "mbpp": _MBPP,
    "mbpp:train": replace(_MBPP, files=("full/train-00000-of-00001.parquet",), count=374),
    "mbpp+": HubSet(
        "evalplus/mbppplus",
        "b2d74c91837c3f2a20c1299ae98133cbe7cfa077",
        ("data/test-00000-of-00001-d5781c9c51e02795.parquet",),
        evalplus.HUB_FORMAT,
        licence="apache-2.0",
        count=378,
        size_mb=1.1,
    ),
    **{
        f"multipl-e:{extension}": _multipl_e(f"humaneval-{extension}", count)
        for extension, (count, _) in _MULTIPL_E.items()
    },
    **{
        f"multipl-e:mbpp-{extension}": _multipl_e(f"mbpp-{extension}", count)
        for extension, (_, count) in _MULTIPL_E.items()
    },
    **{f"livecodebench:v{number}": _livecodebench(number, number) for number in range(1, len(UPDATES) + 1)},
    **{f"livecodebench:release_v{number}": _livecodebench(1, number) for number in range(1, len(UPDATES) + 1)},
    "bigcodebench": _BIGCODEBENCH,
    "bigcodebench:instruct": replace(_BIGCODEBENCH, form=bigcodebench.INSTRUCT_FORMAT),
}

DATA_SETS: Mapping[str, DataSet] = {
    "apps": DataSet("codeparrot/apps", "contests, Codewars, LeetCode", files="{split}.jsonl"),
    "taco": DataSet("BAAI/TACO", "contests, Codewars, LeetCode", files="ALL/{split}-*.parquet"),
    "code-contests": DataSet("deepmind/code_contests", "contests"),
    "code-contests-plus": DataSet("ByteDance-Seed/Code-Contests-Plus", "contests, with checkers", configs=("1x",)),
    "codeforces": DataSet("open-r1/codeforces", "contests, with checkers", configs=("verifiable",)),
    "hardtests": DataSet("sigcp/hardtests_tests", "contests, with checkers", questions="sigcp/hardtests_problems"),
    "deepcoder": DataSet("agentica-org/DeepCoder-Preview-Dataset", "contests", ("primeintellect", "taco", "lcbv5")),
    "eurus": DataSet("PRIME-RL/Eurus-2-RL-Data", "contests"),
    "skywork": DataSet("Skywork/Skywork-OR1-RL-Data", "contests, LeetCode", split="code"),
    "code-r1": DataSet("ganler/code-r1-12k", "contests, LeetCode"),
    "primeintellect": DataSet("PrimeIntellect/verifiable-coding-problems", "contests"),
    "nemotron": DataSet("nvidia/Nemotron-RL-coding-competitive_coding", "contests"),
    "rstar-coder": DataSet("microsoft/rStar-Coder", "contests, LeetCode", configs=("seed_testcase",)),
    "leetcode": DataSet("newfacade/LeetCodeDataset", "LeetCode"),
    "kodcode": DataSet("KodCode/KodCode-V1", "functions, with pytest"),
    "acecode": DataSet("TIGER-Lab/AceCode-87K", "functions, with asserts"),
    "opencodeinstruct": DataSet("nvidia/OpenCodeInstruct", "functions, with asserts"),
}
