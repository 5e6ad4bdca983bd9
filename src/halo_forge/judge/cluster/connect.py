"""Connects a run to the machines that ``--cluster`` names: a Ray cluster, or servers of ``halo-forge serve``."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from halo_forge.advice import say
from halo_forge.judge.cluster.dispatch import Cluster, ClusterVerifier
from halo_forge.judge.cluster.node import NodeJob
from halo_forge.judge.cluster.ray_process import RayProcess, import_ray_nodes
from halo_forge.judge.cluster.servers import ServerCluster
from halo_forge.models.remote.connecting.address import read_urls
from halo_forge.problems.base import ProblemSet
from halo_forge.verifiers.base import Verifier


def check_cluster(address: str, job: NodeJob, *, is_ray: bool) -> None:
    """Raise those errors of `open_cluster` that show without a connection."""
    if is_ray:
        import_ray_nodes()
    else:
        ServerCluster(read_urls(address, say("[[--cluster]]")), job, problems={})


@contextmanager
def open_cluster(
    address: str, local: Verifier, job: NodeJob, problems: ProblemSet, cancel: threading.Event, *, is_ray: bool
) -> Iterator[ClusterVerifier]:
    """Connect to the Ray cluster or the servers at `address`, and yield a verifier that judges on them.

    All machines judge with the same settings and tools as `local`, which was opened with the job's configuration.

    Raises:
        UserError: the cluster cannot be joined, or none of its machines can judge.
    """
    problems_by_id = {problem.id: problem for problem in problems.problems}
    with ExitStack() as stack:
        cluster: Cluster
        if not is_ray:
            cluster = ServerCluster(read_urls(address, say("[[--cluster]]")), job, problems_by_id)
        else:
            cluster = stack.enter_context(closing(RayProcess(address, job, problems_by_id, cancel)))
        verifier = stack.enter_context(closing(ClusterVerifier(local, cluster, cancel)))
        verifier.open()
        yield verifier
