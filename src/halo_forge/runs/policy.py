"""`RunPolicy`: what a caller, and no user's option, decides about a run. The defaults are those of ``benchmark run``.

A caller that builds on runs, such as a training or a decision, sets its policy in a subclass of `RunSpec`.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class RunPolicy:
    """How a run behaves as a part of something larger.

    Attributes:
        is_own_command: whether the options are those of ``benchmark run``, so that advice may show such a command.
        asks_model: whether missing samples are generated. Otherwise only the stored answers are judged.
        reviews_set_up: whether the run warns about its set, and says how it read it and which GPUs are idle.
        changes_stored_answers: whether stored answers may still be finished at a higher limit, or get a new judge.
        follows_server_context: whether a server's longer context finishes the answers that a shorter one has cut.
        fits_context_to_tasks: whether tasks in repositories give an agent a longer context.
        keeps_stored_limit: whether a resumed run keeps the default token limit with which it was started.
        retries_unrequested: whether ``--retry-refused`` also reopens stored samples that are not requested now.
        doubts_other_address: whether stored samples from another server need evidence that the model is the same.
        merges_adapters: whether an adapter is merged even if its base is stored in 4 bits.
        excuses_missing_tools: whether an answer gets no verdict if the machine lacks its package or compiler.
        is_for_training: whether a model learns from the verdicts; see `Problem.for_training`.
    """

    is_own_command: bool = True
    asks_model: bool = True
    reviews_set_up: bool = True
    changes_stored_answers: bool = True
    follows_server_context: bool = True
    fits_context_to_tasks: bool = True
    keeps_stored_limit: bool = True
    retries_unrequested: bool = False
    doubts_other_address: bool = False
    merges_adapters: bool = False
    excuses_missing_tools: bool = True
    is_for_training: bool = False
