"""Makes a task of any ordinary problem: the agent writes its program into one file, which is judged as any answer is.

The workspace has the tools of all languages, and none of the problem's tests.
"""

from __future__ import annotations

from halo_forge.answers.extract import MAX_CHARACTERS
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks.base import Kind, TaskContext
from halo_forge.tasks.patches import left_out_line
from halo_forge.tasks.workspaces import open_tree, with_tools
from halo_forge.types import Answer, Language, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import Tree
from halo_forge.verifiers.languages import java


def file_name(problem: Problem) -> str:
    if problem.language is Language.JAVA:  # javac insists that a file is named after its public class
        return java.names_of(_initial_text(problem)).source
    return f"solution.{problem.language.info.extension}"


def describe(problem: Problem) -> str:
    name, language = file_name(problem), problem.language
    if problem.prompt_is_code:
        code = f"```{language.value}\n{problem.prompt.rstrip()}\n```"
        return f"Complete the {language.info.title} code in the file {name}. Only that file is judged.\n\n{code}"
    instruction = f"Write your {language.info.title} code into the file {name}. Only that file is judged."
    return f"{problem.prompt.strip()}\n\n{instruction}"


class SingleFileTask:
    """Implements `halo_forge.tasks.base.Task`."""

    def __init__(self, context: TaskContext) -> None:
        self._context = context

    def check(self, problem: Problem) -> None:
        """Do nothing. These answers count even if the reference solution fails; only ``data check`` runs it."""

    def open(self, problem: Problem, path: str) -> Workspace:
        judge = self._context.judge
        tree = Tree({file_name(problem): _initial_text(problem).encode(errors="replace")})
        return open_tree(judge, problem, tree, path, with_tools(judge.interpreter))

    def answer(self, problem: Problem, workspace: Workspace) -> Answer:
        """The file's text. It is empty if the agent has not changed the file, so that doing nothing never passes."""
        name, changed = file_name(problem), workspace.changed_sizes()
        left_out = []
        if other_paths := sorted(changed.keys() - {name}):
            left_out.append(left_out_line(f"only {name} is judged", other_paths))
        content = b""
        try:
            if changed.get(name) is not None:
                content = workspace.read(name, max_bytes=MAX_CHARACTERS + 1)
            elif name in changed:
                left_out.insert(0, f"{name} was deleted, or is no regular file any more")
        except OSError as error:  # such as a link that leads nowhere
            left_out.append(left_out_line(f"it can't be read ({error.strerror})", [name]))
        if len(content) > MAX_CHARACTERS:
            left_out.append(left_out_line(f"it is larger than {MAX_CHARACTERS // 1024**2} MB", [name]))
            content = b""
        text = content.decode(errors="replace")
        if text.encode() != content:
            left_out.append(f"{name} is not UTF-8, so it was judged with its invalid bytes replaced")
        return Answer(text, SampleForm.PROGRAM, tuple(left_out))

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        return self._context.programs.verify(problem, sample)


def _initial_text(problem: Problem) -> str:
    return problem.prompt if problem.prompt_is_code else ""


KIND = Kind(
    accepts=lambda problem: not problem.is_tree,
    describe=describe,
    open=SingleFileTask,
    limits=lambda run_limits: run_limits,
)
