"""For ``--protocol``: extracts the program from an answer as another harness would, and has a verifier judge it."""

from __future__ import annotations

from collections.abc import Mapping

from halo_forge.answers.extract import program_digest
from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.types import Language, Problem, Sample, Verdict
from halo_forge.verifiers.base import Verifier


class ProtocolVerifier:
    """Wraps a verifier: `protocol` extracts the program from each answer, and the verifier judges it as it is."""

    def __init__(self, verifier: Verifier, protocol: HarnessProtocol) -> None:
        self.name = verifier.name
        self.languages = verifier.languages
        self.verifier = verifier
        self.protocol = protocol

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        return self.verifier.prepare(languages)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        return self.verifier.verify(problem, self.protocol.judged(problem, sample))

    def digest(self, problem: Problem, sample: Sample) -> str | None:
        """A digest of the program that the protocol extracts from a sample; ``None`` if there is no program."""
        return program_digest(problem, self.protocol.judged(problem, sample))
