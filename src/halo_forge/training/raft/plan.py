"""`Plan` has the settings of a RAFT run, and `RunPaths` names its files. `resume` stores and compares plans."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from halo_forge.legacy.trainings import PROCEDURE_CHANGES
from halo_forge.results.raft_run import SUMMARY_FILE
from halo_forge.runs.spec import RunSettings
from halo_forge.settings.enums import Control
from halo_forge.store import RunFiles
from halo_forge.training.examples.select import SelectionRules
from halo_forge.training.job import ADAPTER, FIGURES, FINAL_MODEL, TrainSettings
from halo_forge.training.raft.defaults import Defaults
from halo_forge.training.teacher import Teacher
from halo_forge.types import JSONObject
from halo_forge.types.problem import is_greedy

PLAN = "plan.json"
SPLITS = ("train", "dev", "test")
RULES_REVISION = 2
ONE_TRY: JSONObject = {"tries": None}  # for the dev problems and the further tests, even if the plan allows more
# The defaults of the settings that users choose for one language.
FOR_OTHER_LANGUAGE: JSONObject = {"verifier": "auto", "compile_flags": None, "system_prompt": None, "stop": ()}
_SEED_STRIDE = 1_000_003  # keeps the seeds of cycles apart, so that each cycle draws new samples for a prompt


@dataclass(frozen=True, slots=True)
class Sampling:
    """How many samples each problem gets in one kind of phase, and at which temperature."""

    samples: int
    temperature: float


@dataclass(frozen=True, slots=True)
class TestSet:
    """The problems of one test.

    Attributes:
        key: the name of its folder, which changes with its problems.
        same_language: whether it has the languages of ``--prompts``, for which the settings were chosen.
        has_own_temperatures: whether some of its problems can't be answered greedily.
    """

    prompts: str
    key: str
    ids: tuple[str, ...]
    concepts: tuple[str, ...]
    same_language: bool = True
    has_own_temperatures: bool = False

    @property
    def overrides(self) -> JSONObject:
        return ONE_TRY if self.same_language else ONE_TRY | FOR_OTHER_LANGUAGE


@dataclass(frozen=True, slots=True)
class Procedure:
    """The rules that depend on `Plan.revision`. The defaults are those of a new run."""

    holds_out_duplicates: bool = True  # no problem is both learned and tested
    has_demo_sizes: bool = True  # see `defaults.DEMO`
    draws_in_rounds: bool = True
    solved_needs_several_samples: bool = True  # see `samples_to_show_solved`
    rejects_copied_tests: bool = True  # an answer that looks up the shown tests is not learned
    scores_base_on_dev: bool = True
    adds_greedy_test: bool = True
    whole_completions: bool = False  # the setting of that name, for every phase
    compares_steps: bool = True  # whether another `TrainSettings.steps` means another training

    @classmethod
    def of(cls, revision: int) -> Procedure:
        return cls(**PROCEDURE_CHANGES.get(revision, {}))


@dataclass(frozen=True, slots=True)
class Plan:
    """All settings that affect the outcome.

    Attributes:
        model: as the user typed it.
        base: directory of the weights that training starts from.
        prompts, train_prompts: problem sets. If `train_prompts` is ``None``, `prompts` is split and used for both.
        limit: number of problems taken from `prompts`; it is already applied to the ids below.
        train, dev, test: ids of the problems; `test` is empty if nothing is tested.
        hashes: hashes of the problems of each part, to make sure that they are unchanged when the run is resumed.
        reading_hashes: each problem's hash and those of its other readings; empty if no problem has any of those.
        concepts: for each test problem, the key that groups its variants; see `halo_forge.training.split.concept`.
        drawn: sampling settings for the problems to train on.
        tested: sampling settings for the dev and test problems.
        settings: the run settings that all sampling phases share.
        go_on: whether each cycle trains the model of the previous cycle and not the base.
        control: a control model to train and test too; ``None`` for none.
        processes: number of training processes, one for each GPU.
        teacher: the model that writes the first cycle's samples; ``None`` if the base model does.
        revision: that of the rules for sampling and selecting, which a resumed run keeps.
        stop_after_code: whether the samples to train on end after their program.
        greedy_test: the user's choice for or against a greedy test, if any.
        has_own_temperatures: whether some test problems can't be answered greedily.
        defaults: the settings that were derived when the run started.
    """

    model: str
    base: Path
    prompts: str
    train_prompts: str | None
    limit: int | None
    train: tuple[str, ...]
    dev: tuple[str, ...]
    test: tuple[str, ...]
    concepts: tuple[str, ...]
    hashes: tuple[str, ...]
    cycles: int
    drawn: Sampling
    tested: Sampling
    settings: RunSettings = field(default_factory=RunSettings)
    rules: SelectionRules = field(default_factory=SelectionRules)
    training: TrainSettings = field(default_factory=TrainSettings)
    go_on: bool = False
    control: Control | None = None
    processes: int = 1
    seed: int = 0
    teacher: Teacher | None = None
    revision: int = RULES_REVISION
    stop_after_code: bool = False
    greedy_test: bool | None = None
    has_own_temperatures: bool = False
    also_test: tuple[TestSet, ...] = ()
    defaults: Defaults = field(default_factory=dict)
    reading_hashes: frozenset[str] = frozenset()

    @property
    def procedure(self) -> Procedure:
        return Procedure.of(self.revision)

    @property
    def draws_in_rounds(self) -> bool:
        return self.procedure.draws_in_rounds and self.settings.max_tries == 1  # later tries wait for all first ones

    def identity(self) -> JSONObject:
        """The plan as JSON, without the further tests, which may be added at any time."""
        left_out = ("teacher", "greedy_test", "has_own_temperatures", "also_test", "reading_hashes")
        plan = {name: value for name, value in asdict(self).items() if name not in left_out}
        plan |= {"base": str(self.base.absolute()), "settings": self.settings.given()}
        plan["training"] = self.training.as_json()
        if self.teacher is not None:
            plan["teacher"] = self.teacher.identity()
        data: JSONObject = json.loads(json.dumps(plan))
        return data

    def seed_of(self, cycle: int) -> int:
        """The sampling seed of a RAFT cycle. Cycle 0 gives the seed for evaluating a model."""
        return self.seed + _SEED_STRIDE * cycle

    @property
    def tests_greedily(self) -> bool:
        """Whether the main test is greedy, so that no further one is needed."""
        return is_greedy(self.tested.temperature, self.settings.sampling_settings().top_k)

    @property
    def trained_on(self) -> str:
        """The problem set that is trained on."""
        return self.prompts if self.train_prompts is None else self.train_prompts


def phase_record(result: Path) -> Path:
    """The file that says how a sampling phase ended: with how many samples, and which verdicts it does without."""
    return RunFiles.of(result).companion(".phase")


@dataclass(frozen=True, slots=True)
class CyclePaths:
    """The paths of one cycle's files.

    Attributes:
        samples: result file of the cycle's samples.
        dev: result file of its model on the dev problems, by which a cycle is chosen.
        examples: the training examples.
        selection: which samples were kept, and why the others were not.
        record: all metrics of the cycle.
        work: the files of a training that has not ended, such as its checkpoint.
    """

    root: Path

    samples = property(lambda self: self.root / "samples.json")
    dev = property(lambda self: self.root / "dev.json")
    examples = property(lambda self: self.root / "examples.jsonl")
    selection = property(lambda self: self.root / "selection.json")
    record = property(lambda self: self.root / "cycle.json")
    adapter = property(lambda self: self.root / ADAPTER)
    final_model = property(lambda self: self.root / FINAL_MODEL)
    figures = property(lambda self: self.root / FIGURES)
    gguf = property(lambda self: self.root / "model.gguf")
    work = property(lambda self: self.root / "tmp.training")
    log = property(lambda self: self.root / "training.log")
    energy = property(lambda self: self.root / "training.hardware.json")


@dataclass(frozen=True, slots=True)
class RunPaths:
    """The paths of a run's files."""

    root: Path

    plan = property(lambda self: self.root / PLAN)
    baseline = property(lambda self: self.root / "baseline.json")
    final = property(lambda self: self.root / "final.json")
    summary = property(lambda self: self.root / SUMMARY_FILE)
    sham_result = property(lambda self: self.root / "sham.json")
    greedy = property(lambda self: self.root / "greedy")
    also = property(lambda self: self.root / "also")
    base_dev = property(lambda self: self.root / "dev" / "baseline.json")
    sessions = property(lambda self: self.root / "sessions.jsonl")
    corrected = property(lambda self: self.root / "problems-corrected")  # makes the phases judge their samples again
    tested_before = property(lambda self: self.root / "tested-before")  # cycles were added after a final test
    gguf_folder = property(lambda self: self.root / "tmp.gguf")
    sham = property(lambda self: CyclePaths(self.root / Control.SHAM))

    def cycle(self, number: int) -> CyclePaths:
        return CyclePaths(self.root / f"cycle_{number}")

    def cycles(self, count: int) -> list[CyclePaths]:
        return [self.cycle(number) for number in range(1, count + 1)]

    def tests(self) -> list[RunPaths]:
        """The folders of the main test and of the further ones, whose results have the same names."""
        others = (file.parent for file in self.also.glob("*/baseline.run.json"))  # a backup has no baseline
        return [self, *map(RunPaths, (self.greedy, *others))]

    def base_results(self, plan: Plan) -> list[Path]:
        """The results that the base model may have before it is trained."""
        return [self.baseline, self.base_dev, *([self.cycle(1).samples] if plan.teacher is None else [])]

    def ids(self, part: str) -> Path:
        """The file with the problem ids of ``train``, ``dev`` or ``test``."""
        return self.root / f"{part}.ids"
