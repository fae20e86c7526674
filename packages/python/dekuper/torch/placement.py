"""Reads this process's provider index, peer addresses and checkpoint folder from the pod's environment variables."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from dekuper.torch.errors import TrainingError

DEFAULT_SYNC_PORT = 29400
"""The port on which local rank 0 listens for syncs. Every other process adds its local rank to it."""


@dataclass(frozen=True)
class Placement:
    """Describes which of the run's providers this process runs at, and how to reach the others."""

    provider: int = 0
    provider_count: int = 1
    addresses: tuple[tuple[str, int], ...] = ()
    """The host and port of the process with this rank at each provider.

    It is empty if there is only one provider.
    """
    checkpoint_dir: Path | None = None
    """The folder for checkpoints, or None if the script is running outside Dekuper."""


def is_in_pod(env: Mapping[str, str]) -> bool:
    return "DEKUPER_PROVIDERS" in env


def read_placement(env: Mapping[str, str], rank: int, world_size: int) -> Placement:
    """Returns the placement of the process that has `rank` in torch's default process group.

    Raises TrainingError unless that group spans the workers of exactly one provider.
    """
    if not is_in_pod(env):
        return Placement()
    provider_count = int(env["DEKUPER_PROVIDERS"])
    checkpoint_dir = Path(env["CHECKPOINT_DIR"])
    if provider_count == 1:
        return Placement(checkpoint_dir=checkpoint_dir)
    workers = env["NODE_IPS"].split(",")
    workers_per_provider = len(workers) // provider_count
    if (
        world_size % workers_per_provider
        or int(env.get("GROUP_WORLD_SIZE", workers_per_provider)) != workers_per_provider
    ):
        raise TrainingError(
            f"dekuper.torch needs one process group for the {workers_per_provider} workers of each provider, "
            "with as many processes at each worker. Start the script with torchrun, without --nnodes, "
            "and call init_process_group first."
        )
    worker, local_rank = divmod(rank, world_size // workers_per_provider)
    port = int(env.get("SYNC_PORT", DEFAULT_SYNC_PORT)) + local_rank
    addresses = tuple((host, port) for host in workers[worker::workers_per_provider])
    return Placement(int(env["DEKUPER_PROVIDER"]), provider_count, addresses, checkpoint_dir)
