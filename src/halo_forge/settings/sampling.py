"""The settings that say how a model is prompted and sampled, and whether it works as an agent.

One with the name of a field of `SamplingSettings` is passed to the engines, the run's identity and the result. The
truncations and penalties are in `halo_forge.models.controls`, with the engines that apply them.
"""

from collections.abc import Sequence
from typing import Literal

from halo_forge.settings.declaring import ForTeacher, Mode, Owner, Range, Stale, at_least, between, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import DEFAULT_SAMPLES, MAX_SAMPLES, MAX_TRIES, PathName, PromptStyle, ReasoningEffort
from halo_forge.version import FIRST_PROMPT_REVISION, PROGRAM_PROMPT_REVISION

# fmt: off


@group
class Sampling:
    samples: int | None = setting(
        "Samples for each problem.",
        flags=("--samples", "-n"), metavar="N", shown=DEFAULT_SAMPLES, valid=between(1, MAX_SAMPLES),
        not_for=Mode.DECIDE | Mode.MODEL_EXPORT | Mode.PHASES,  # the plan of a decision sets it, up to --max-samples
    )
    greedy: bool = setting("One sample for each problem, at temperature 0.", default=False, not_for=Mode.TRAINING)
    max_tokens: int | None = setting(
        "At most N tokens per sample.",
        metavar="N", shown="36,864; 4,096 for a base model", valid=at_least(1, "leaves no room for an answer"),
        teacher=ForTeacher.INHERITED, is_noted=False,
    )
    temperature: float | None = setting(
        "0 is greedy.",
        metavar="T", shown=0.7, valid=Range(lambda value: 0 <= value <= 10, "give 0 (greedy) to 10"),
        teacher=ForTeacher.INHERITED, not_for=Mode.PHASES, is_swept=True,
    )
    top_p: float | None = setting(
        "Nucleus sampling.",
        metavar="P", shown=0.95, valid=Range(lambda value: 0 < value <= 1, "give a number above 0, up to 1"),
        teacher=ForTeacher.INHERITED, is_swept=True,
    )
    sampling: Literal["default", "model"] = setting(
        "With 'model', unset sampling options come from the model's files.",
        default="default", not_for=Mode.FUNCTION | Mode.TRAINING | Mode.MODEL_EXPORT,  # two models are sampled alike
    )
    seed: int | None = setting(
        "The seed for sampling.", metavar="N", shown=0, not_for=Mode.PHASES, is_swept=True, is_noted=False
    )
    thinking: bool | None = setting(
        "Turn the model's thinking on or off.",
        is_on_off=True, shown="the model's", teacher=ForTeacher.OWN, not_for=Mode.INFILLING, is_swept=True,
    )
    reasoning_effort: ReasoningEffort | None = setting(
        "Such as low, medium or high.",
        metavar="LEVEL", shown="the model's", completes="reasoning_efforts",
        teacher=ForTeacher.OWN, not_for=Mode.INFILLING, is_swept=True,
    )
    think_budget: int | None = setting(
        "Tokens for thinking, on top of --max-tokens. Most engines then make the model answer.",
        metavar="N", valid=at_least(1, "leaves no room for a thought"),
        teacher=ForTeacher.OWN, not_for=Mode.INFILLING, is_swept=True,
    )
    tries: int | None = setting(
        "Tries for each sample. After a failure, the model sees its errors.",
        metavar="N", shown=1, valid=between(1, MAX_TRIES), not_for=Mode.AGENT | Mode.INFILLING,
    )
    feedback: Literal["errors", "full"] | None = setting(
        "What the model is told after a failure; full also shows the hidden test.", shown="errors", not_for=Mode.AGENT
    )
    protocol: str | None = setting(
        "Prompt, sample and judge like another harness: evalplus, lm-eval, bigcode or livecodebench.",
        metavar="HARNESS", completes="protocols", parse="runs.fields:parse_protocol",
        stale=Stale.ANSWERS | Stale.VERDICTS, owner=Owner.BENCHMARK,
        not_for=Mode.AGENT | Mode.FUNCTION | Mode.TRAINING | Mode.MODEL_EXPORT,  # a model would learn its prompt
    )
    system_prompt: str | None = setting(
        "The system message of a chat.",
        metavar="TEXT", shown="the model's own", is_swept=True,
        not_for=Mode.AGENT_PROGRAM | Mode.INFILLING, also_for=Mode.ENVIRONMENT,
    )
    prompt_style: PromptStyle | Literal["auto", "chat", "completion"] = setting(
        "Prompt the model with a chat, or with a text to continue.",
        default=PromptStyle.AUTO, is_swept=True,
        not_for=Mode.MODEL_EXPORT,  # its check is about the file's default prompts
    )
    prompt_revision: int | None = setting(
        "1 gives the prompts of version 1.0.",
        metavar="N", shown="the newest, or a stored run's",
        valid=between(FIRST_PROMPT_REVISION, PROGRAM_PROMPT_REVISION), is_noted=False,
    )
    stop: Sequence[str] = setting(
        "A stop sequence for completions, never for chat; repeatable.",
        default=(), metavar="TEXT", repeatable=True, parse="runs.fields:several", not_for=Mode.AGENT,
    )
    stop_after_code: bool = setting(
        "End a chat answer after its first complete program, to save tokens.",
        default=False, not_for=Mode.AGENT | Mode.INFILLING | Mode.PHASES, is_noted=False,
    )
    fim_template: str | None = setting(
        "For problems with a suffix: a template's name, or a text with {prefix} and {suffix}.",
        metavar="NAME", shown="by the model's tokens", parse="runs.fields:parse_fim_template", not_for=Mode.TRAINING,
    )
    few_shot: PathName | None = setting(
        "Problems with a solution, to use as examples.",
        role=Role.SET,
        not_for=Mode.AGENT | Mode.INFILLING | Mode.TRAINING,  # a model would learn to answer only after the examples
    )
    n_few_shot: int | None = setting(
        "How many of these examples precede each problem.",
        metavar="N", shown=0, valid=Range(lambda n: n >= 0, "give 0 (no examples) or more"), not_for=Mode.TRAINING,
    )


@group
class Agent:
    """Giving any of these implies ``--agent``."""

    agent: bool | None = setting(
        "Let the model work on each problem in a shell. Then --samples is 1, and --max-tokens limits a reply.",
        shown="for SWE-bench and tasks from commits", is_noted=False,
    )
    agent_format: Literal["tools", "text"] | None = setting(
        "How the model asks for a command: by a tool call, or by a code block.",
        shown="tools", not_for=Mode.AGENT_PROGRAM, also_for=Mode.ENVIRONMENT,
    )
    agent_config: PathName | None = setting(
        "Take prompts and limits from a YAML file of mini-swe-agent, such as swebench.yaml.",
        metavar="FILE", role=Role.PATH, not_for=Mode.AGENT_PROGRAM, also_for=Mode.ENVIRONMENT,
    )
    agent_program: PathName | None = setting(
        "Let the model work in this program: aider, claude-code, codex, opencode, pi, qwen-code, mini-swe-agent, or "
        "one that a TOML file defines.",
        metavar="NAME|FILE", role=Role.PATH, completes="agent_programs",
    )
    max_steps: int | None = setting(
        "Allow at most N model replies per episode. Raise it to continue a stored run's episodes.",
        metavar="N", shown=100, valid=at_least(1), also_for=Mode.ENVIRONMENT,
    )
    with_files: PathName | None = setting(
        "Add this folder's files, such as AGENTS.md or a skill, to each workspace.",
        metavar="DIR", role=Role.FILE, not_for=Mode.TRAINING,
    )
    without_files: Sequence[str] | None = setting(
        "Remove files from each workspace, by a pattern as in .gitignore; repeatable.",
        metavar="PATTERN", repeatable=True, parse="runs.fields:parse_patterns", not_for=Mode.TRAINING,
    )
