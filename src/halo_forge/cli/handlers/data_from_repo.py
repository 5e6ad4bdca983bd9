"""Implements `data from-repo`: converts the options to a spec, makes the set, and prints a summary."""

from __future__ import annotations

from halo_forge.cli.commands.from_repo import FromRepoOptions
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import given_options
from halo_forge.cli.work_output import with_progress
from halo_forge.data.from_repo.build import make_set
from halo_forge.data.from_repo.folder import LEFT_OUT_FILE
from halo_forge.data.from_repo.spec import FromRepoSpec, RepositorySet
from halo_forge.errors import pluralise
from halo_forge.host import program, shell_quote
from halo_forge.models.token_limit import ANSWER_TOKENS, USUAL_ANSWER_TOKENS
from halo_forge.problems import load_problems
from halo_forge.report.terminal.tables import plain_table
from halo_forge.runs.estimates.planning import estimated_tokens, suitable_max_tokens
from halo_forge.runs.spec import GAP_MAX_TOKENS


def from_repo(options: FromRepoOptions) -> int:
    spec = FromRepoSpec(**given_options(options, FromRepoSpec.model_fields))
    new_set = with_progress(make_set, spec)
    unit = "commit" if new_set.from_commits else "function"
    _show_left_out(new_set, unit)
    if new_set.untried:
        out().print(f"--limit left {pluralise(new_set.untried, unit)} untried; a higher one adds to the set")
    if not new_set.problems:
        out().print(f"no {unit} makes a problem; {new_set.path / LEFT_OUT_FILE} says why", soft_wrap=True)
        return 1
    # A bare name could be mistaken for a built-in set.
    name = str(new_set.path) if "/" in str(new_set.path) else f"./{new_set.path}"
    if new_set.from_commits:
        _show_tasks(new_set, name)
        return 0
    in_process = len(new_set.in_process)
    out().print(f"{pluralise(len(new_set.problems), 'problem')} in {new_set.path}", style="bold", soft_wrap=True)
    out().print(f"{len(new_set.problems) - in_process:>5} with the tests in another process than the answer")
    if in_process:
        out().print(f"{in_process:>5} in one process, where a pass can be forged: marked, and not trained on")
    _suggest_run(name)
    return 0


def _show_tasks(new_set: RepositorySet, name: str) -> None:
    """Print how many commits became tasks, and the command that measures an agent on them."""
    tried = len(new_set.problems) + sum(map(len, new_set.left_out.values()))
    summary = f"{pluralise(len(new_set.problems), 'task')} from {pluralise(tried, 'commit')} in {new_set.path}"
    out().print(summary, style="bold", soft_wrap=True)
    command = f"{program()} benchmark run --model MODEL --prompts {shell_quote(name)} --agent"
    out().print(f"\nnext     {command}", soft_wrap=True)


def _suggest_run(name: str) -> None:
    """Print a command whose token limit fits the longest original function, and the context that it needs."""
    problems = load_problems(name).problems
    original_tokens = max(estimated_tokens(problem.solution or "") for problem in problems)
    prompt_tokens = max(estimated_tokens(problem.prompt) for problem in problems)
    max_tokens = max(USUAL_ANSWER_TOKENS, suitable_max_tokens(original_tokens))
    context = prompt_tokens + max_tokens
    sizes = f"the longest original has about {original_tokens:,} tokens; a server needs a context of about {context:,}"
    command = f"{program()} benchmark run --model MODEL --prompts {shell_quote(name)}"
    if max_tokens > (ANSWER_TOKENS if problems[0].suffix is None else GAP_MAX_TOKENS):
        command += f" --max-tokens {max_tokens}"
    out().print(f"{sizes}\n\nnext     {command}", soft_wrap=True)


def _show_left_out(new_set: RepositorySet, unit: str) -> None:
    if not new_set.left_out:
        return
    table = plain_table("left out", f"{unit}s", "for example", right_aligned=[1])
    table.columns[2].overflow = "fold"
    for reason, ids in new_set.left_out.items():
        table.add_row(reason, str(len(ids)), ids[0])
    out().print(table)
    out().print(f"details  {new_set.path / LEFT_OUT_FILE}\n", soft_wrap=True)
