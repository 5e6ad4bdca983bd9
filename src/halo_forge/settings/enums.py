"""The choices of the settings for training."""

from __future__ import annotations

from enum import StrEnum


class Keep(StrEnum):
    """The reward that a sample needs to be kept."""

    ACCEPTED = "accepted"  # the sample is correct
    BEST = "best"  # it has its problem's best reward, and at least compiles without warnings


class Control(StrEnum):
    """The control experiment that a trained model is compared with, in addition to the original model."""

    SHAM = "sham"  # the same training on randomly kept samples


class Layers(StrEnum):
    """The kinds of a language model's layers that can get an adapter."""

    ATTENTION = "attention"  # also linear attention and state-space layers
    MLP = "mlp"  # the feed-forward layers that every token passes, shared experts included
    EXPERTS = "experts"  # routed experts
    ROUTERS = "routers"


# Routers are frozen by default: training them on a few hundred answers would also reroute all other text.
DEFAULT_LAYERS = (Layers.ATTENTION, Layers.MLP, Layers.EXPERTS)


class KeepMerged(StrEnum):
    """Which of a run's trained models keep their merged weights. The rest keep only their LoRA adapters."""

    ALL = "all"
    CHOSEN = "chosen"


class References(StrEnum):
    """Which problems' reference solutions are learned beside the samples."""

    NONE = "none"
    UNSOLVED = "unsolved"
    ALL = "all"
