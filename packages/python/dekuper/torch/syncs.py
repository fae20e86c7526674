"""Decides when a provider joins the run, syncs its model and finishes.

All ranks of the provider make these decisions together, between two training steps.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from dekuper.torch.codec import DENSE_GROUP_SIZE, SPARSE_GROUP_SIZE
from dekuper.torch.errors import TrainingError
from dekuper.torch.history import PeerStatus, Update
from dekuper.torch.outer import OuterOptimizer, update_weight
from dekuper.torch.pace import SyncSchedule
from dekuper.torch.peers import Peers
from dekuper.torch.placement import Placement
from dekuper.torch.ranks import RankGroup, log_line
from dekuper.torch.replica import Replica
from dekuper.torch.weights import SyncedWeights

FIRST_JOIN_TIMEOUT_SECONDS = 60.0
"""How long a provider without a checkpoint waits for the others before it trains without them."""
REJOIN_TIMEOUT_SECONDS = 3.0
"""How long a provider that resumes from a checkpoint waits for the others before it trains without them."""
FINISH_TIMEOUT_SECONDS = 900.0
"""How long a finished provider waits for a peer that responds to polls but is stuck in training."""
LOST_PEER_GRACE_SECONDS = 60.0
"""How long after a peer disconnects the others delay finishing, so that it can return for the final model."""
FLUSH_TIMEOUT_SECONDS = 1.0
WAIT_POLL_SECONDS = 0.05
MAX_LOG_BUDGET_MULTIPLE = 3
"""Syncs pause when the update log exceeds this multiple of its size budget.

The log grows while a peer downloads the weights, because that peer will need every update made since.
"""


@dataclass
class SyncStats:
    """The time and network traffic that this provider has spent on syncs since it joined the run."""

    syncs: int = 0
    sent_bytes: int = 0
    """The bytes that this provider's processes sent to all peers, including updates, statuses and full weights."""
    blocked_seconds: float = 0.0
    """The time for which training was paused to compress and merge updates, or to wait for peers at the end."""
    background_seconds: float = 0.0
    """The CPU time used by one process's threads for sending and receiving updates."""
    elapsed_seconds: float = 0.0

    def __str__(self) -> str:
        return (
            f"{self.syncs} syncs sent {self.sent_bytes} bytes in {self.elapsed_seconds:.2f} s; they held up the "
            f"training for {self.blocked_seconds:.2f} s and computed {self.background_seconds:.2f} s beside it"
        )


@dataclass(frozen=True)
class SyncConfig:
    """The settings that a training loop passes to its `SyncCoordinator`."""

    steps: int
    sync_every: int | None
    loop_index: int
    is_stopping: Callable[[], bool]


class SyncRound(NamedTuple):
    """The parameters of one sync, which apply to all of its fragments.

    `steps` counts this provider's steps since the previous sync, and `global_steps` those of all providers.
    """

    steps: int = 0
    global_steps: int = 0
    group_size: int = SPARSE_GROUP_SIZE
    """The compression ratio: one value is sent from each group of this size."""
    weight: float = 1.0
    """The factor by which this sync's updates are scaled before they are added to the replica."""
    is_last: bool = False


class SyncProposal(NamedTuple):
    """One rank's view of the run's progress and of the next sync. All ranks adopt the proposal of rank 0."""

    global_steps: int
    own_steps: int
    active_providers: int
    is_sync_due: bool
    group_size: int


class RankConsensus(NamedTuple):
    """The decisions that all ranks of a provider have agreed on for the current step."""

    is_waiting: bool
    is_stopping: bool
    is_sync_due: bool
    group_size: int


class SyncCoordinator:
    """Syncs one process's share of the model with the other providers.

    Step counts are taken from rank 0, so they are the same on all ranks of a provider.
    """

    def __init__(
        self, placement: Placement, ranks: RankGroup, weights: SyncedWeights, config: SyncConfig, state: dict[str, Any]
    ) -> None:
        """Restores or creates the replica, and starts connecting to the peers.

        `state` is either the result of `state_dict`, or just the model's step counts: `steps` by origin, and
        `earlier` for the script's earlier loops.
        """
        self.stats = SyncStats()
        self.global_steps = self.own_steps = 0
        self.active_providers = 1
        self.is_peer_in_later_loop = False
        """Whether another provider has already moved on to a later training loop of the script."""
        self._placement = placement
        self._ranks = ranks
        self._weights = weights
        self._config = config
        self._is_restored = "replica" in state
        self._restored_unsent_steps = state.get("unsent_steps", 0)
        if self._is_restored:
            self.replica = Replica.from_state_dict(state["replica"])
        else:
            self.replica = Replica.from_fragments(weights.fragments, state["steps"], state["earlier"])
        """The replica on which the local model is based. The sync threads may already have a newer one."""
        errors = state.get("errors") or [None] * len(weights.fragments)
        self._outer_optimizers = list(map(OuterOptimizer, weights.fragments, self.replica.blocks, errors))
        self._peers = Peers(
            placement, self.replica, weights.describe_layout(), config.loop_index, weights.max_payload_bytes
        )
        weight_count = sum(map(sum, weights.block_sizes))
        self._schedule = SyncSchedule(
            config.steps // placement.provider_count, config.sync_every, weight_count, self._peers.bandwidth
        )
        self._pending_fragments: list[int] = []
        """The indices of the fragments that the current sync has not sent yet."""
        self._current_round = SyncRound()
        self._global_steps_at_last_sync = 0
        self._joined_at = self._last_sync_at = self._last_step_at = self._overhead_at_last_sync = 0.0
        self._has_logged_forecast = False

    def join(self) -> None:
        """Waits for the other providers, and brings the model up to date with the run's newest weights."""
        peers = self._peers
        provider = self._placement.provider
        restored = self.replica
        deadline = time.monotonic() + (REJOIN_TIMEOUT_SECONDS if self._is_restored else FIRST_JOIN_TIMEOUT_SECONDS)
        origin = peers.origin
        self._wait_while(lambda: not self._has_joined(deadline))
        if not peers.connected and not self.is_peer_in_later_loop:
            log_line("no other provider answers, so this one trains alone until one does")
        # If this provider sent updates after its checkpoint, they already include the checkpoint's unsent
        # progress, which must not be applied twice. Downloading a peer's weights also makes that progress
        # stale.
        is_stale = origin != peers.origin or restored.version.updates_by_provider(provider) != self._own_update_count()
        if self._ranks.any(not self._is_restored or is_stale or self._has_outlier_drift()):
            self._reset_model_to_replica()
        else:
            peers.unsent_steps = self._restored_unsent_steps
            self._merge_received_updates(range(len(self._outer_optimizers)))
        self._set_phase("training")
        self._coordinate_ranks()
        self._global_steps_at_last_sync = self.global_steps - peers.unsent_steps
        self._joined_at = self._last_sync_at = self._last_step_at = time.monotonic()
        peers.cpu_seconds = 0.0
        if not self.is_peer_in_later_loop:
            log_line(f"provider {provider} joins the run after {self.global_steps} steps")

    def step(self) -> None:
        """Counts a training step, sends any fragments that are due, and merges received updates.

        It does not wait for the peers to reach the same step.
        """
        started_at = time.monotonic()
        before = self.global_steps
        self._schedule.step_rate.record(1, started_at - self._last_step_at)
        with self._peers.lock:
            self._peers.unsent_steps += 1
        consensus = self._coordinate_ranks()
        if consensus.is_sync_due and self.global_steps < self._config.steps:
            self._begin_round(consensus.group_size)
        # Spread the fragments over the minimum sync interval. A provider that is slower than average has
        # fewer steps in that interval, so it sends more fragments per step.
        interval_fraction = max(1, (self.global_steps - before) / self.active_providers) / self._schedule.min_interval
        self._merge_received_updates(self._send_fragments(math.ceil(interval_fraction * len(self._outer_optimizers))))
        self._update_stats(started_at)
        self._log_forecast_once()

    def finish(self) -> bool:
        """Sends the final update, and waits until all providers have the same model.

        Returns False if SIGTERM interrupts the wait, or if steps were lost and training must continue to
        replace them.
        """
        started_at = time.monotonic()
        steps = self._config.steps
        deadline = started_at + FINISH_TIMEOUT_SECONDS
        # The final update is weighted by this provider's share of the steps, and the peers' counts can be a
        # poll old. If each provider overestimated its share, the sum of their updates would overshoot.
        self._set_phase("training", is_ending=True)
        self._wait_while(lambda: not self._are_step_counts_final(deadline), steps)
        self._begin_round(DENSE_GROUP_SIZE, is_last=True)
        sent = self._send_fragments(len(self._outer_optimizers))
        self._set_phase("finished")
        for provider in self._recently_lost_providers():
            log_line(f"waiting for provider {provider}, to give it the final model")
        consensus = self._wait_while(lambda: not self._have_all_finished(deadline), steps)
        is_finished = self.global_steps >= steps and not consensus.is_stopping
        if is_finished:
            self._reset_model_to_replica()
        else:
            self._set_phase("training")
            self._merge_received_updates(sent)
        self._update_stats(started_at)
        self.stats.sent_bytes = sum(self._ranks.gather(self._peers.sent_bytes))
        return is_finished

    def flush_before_exit(self) -> None:
        """Sends this provider's unsent progress to its peers before it shuts down.

        It waits only briefly for delivery, because the checkpoint also contains that progress.
        """
        if self._peers.unsent_steps:
            self._begin_round(SPARSE_GROUP_SIZE)
        sent = self._send_fragments(len(self._outer_optimizers))
        with self._peers.lock:
            self._peers.lock.wait_for(self._peers.are_updates_delivered, FLUSH_TIMEOUT_SECONDS)
        self._merge_received_updates(sent)

    def steps_by_origin(self) -> Mapping[str, int]:
        """Returns the number of training steps that each origin has contributed to the local model."""
        steps = self.replica.version.steps
        origin = self._peers.origin
        return {**steps, origin: steps.get(origin, 0) + self._peers.unsent_steps}

    def state_dict(self) -> dict[str, Any]:
        """Returns the sync state to checkpoint. Its tensors are immutable, so they are not copied."""
        errors = [list(outer.error) for outer in self._outer_optimizers]
        return {"replica": self.replica.state_dict(), "errors": errors, "unsent_steps": self._peers.unsent_steps}

    def close(self) -> None:
        self._peers.close()

    def _wait_while(self, is_waiting: Callable[[], bool], min_global_steps: int = 0) -> RankConsensus:
        """Blocks while the condition holds on any rank.

        It returns early on SIGTERM, if a peer is in a later loop, or if the run has fewer than
        `min_global_steps` steps.
        """
        while True:
            consensus = self._coordinate_ranks(is_waiting)
            if (
                consensus.is_stopping
                or self.is_peer_in_later_loop
                or not consensus.is_waiting
                or self.global_steps < min_global_steps
            ):
                return consensus
            time.sleep(WAIT_POLL_SECONDS)

    def _coordinate_ranks(self, is_waiting: Callable[[], bool] = lambda: False) -> RankConsensus:
        """Makes all ranks agree on the step counts, and on whether to sync, wait or stop.

        Rank 0 proposes when to sync, but any rank with a backlog of undelivered updates postpones it, so that
        no queue builds up on a slow connection. Any rank can also make all of them wait, stop or fail.

        If a peer is ahead and its replica cannot be merged with ours, all ranks first download its weights.
        """
        peers = self._peers
        providers = range(self._placement.provider_count)
        with peers.lock:
            own_status = peers.status()
            error = self._fatal_error()
            sources = {index: peer for index, peer in peers.connected.items() if peer.phase != "downloading"}
            is_diverged = [index in sources and peers.needs_full_transfer(sources[index]) for index in providers]
            is_ahead = [index in sources and sources[index].wins_conflict_with(own_status) for index in providers]
            is_unavailable = [index not in sources for index in providers]
            proposal = [*self._propose_sync(own_status), *is_ahead]
            is_log_full = peers.replica.log_size_bytes > MAX_LOG_BUDGET_MULTIPLE * peers.replica.log_budget_bytes
            has_backlog = not peers.are_updates_delivered() or is_log_full
            flags = [is_waiting(), self._config.is_stopping(), peers.is_peer_in_later_loop, has_backlog, bool(error)]
            flags += [*is_diverged, *is_unavailable]

        # A single all-reduce combines everything. The maximum acts as a logical OR on the flags, and selects
        # rank 0's proposal because the other ranks contribute zeros.
        if self._ranks.rank != 0:
            proposal = [0] * len(proposal)
        reduced = self._ranks.all_reduce_max(*flags, *proposal)
        waiting, stopping, in_later_loop, backlogged, has_error, *by_provider = reduced[: len(flags)]
        diverged = by_provider[: len(providers)]
        unavailable = by_provider[len(providers) :]
        self.global_steps, self.own_steps, self.active_providers, due, group_size, *ahead = reduced[len(flags) :]
        self.is_peer_in_later_loop = bool(in_later_loop)
        if has_error:
            self._ranks.raise_if_any_failed(error)

        source = next((index for index in providers if diverged[index] and ahead[index]), None)
        if source is not None and not stopping:
            # Download only once every rank can reach the source, because a partial download is discarded.
            if not unavailable[source] and self._download_model_from(source):
                consensus = self._coordinate_ranks(is_waiting)
                self._global_steps_at_last_sync = self.global_steps
                return consensus._replace(is_sync_due=False)
            waiting = True
        is_sync_due = bool(due) and not backlogged and not self._pending_fragments
        return RankConsensus(bool(waiting), bool(stopping), is_sync_due, group_size)

    def _propose_sync(self, own_status: PeerStatus) -> SyncProposal:
        """Counts the run's steps, and decides whether a sync is due and how much to compress it.

        The interval since the last sync is measured in this provider's steps or in the average provider's,
        whichever is larger. A slow provider therefore syncs before its progress becomes stale.

        While no peer is active, or one needs the full weights, updates accumulate in the log, so they use the
        sparsest encoding. The caller must hold the peers' lock.
        """
        peers = self._peers
        version = own_status.version
        active_peers = self._active_peers()
        active_providers = 1 + len(active_peers)
        unreceived_steps = sum(max(0, peer.steps - version.steps.get(peer.origin, 0)) for peer in active_peers)
        global_steps = version.total_steps + peers.unsent_steps + unreceived_steps
        own_steps = version.steps_by_provider(self._placement.provider) + peers.unsent_steps

        average_steps = (global_steps - self._global_steps_at_last_sync) / active_providers
        interval = max(peers.unsent_steps, average_steps)
        overhead_seconds = self._overhead_seconds() - self._overhead_at_last_sync
        is_sync_due = self._schedule.is_due(interval, overhead_seconds, time.monotonic() - self._last_sync_at)

        can_deliver = bool(active_peers) and not any(map(peers.needs_full_transfer, peers.connected.values()))
        group_size = self._schedule.choose_group_size(interval) if can_deliver else SPARSE_GROUP_SIZE
        return SyncProposal(global_steps, own_steps, active_providers, is_sync_due, group_size)

    def _fatal_error(self) -> str | None:
        """Returns the message of an error that must end training, if there is one.

        A model mismatch is fatal only while joining, so a misconfigured newcomer cannot stop a healthy run.
        """
        peers = self._peers
        if peers.phase == "joining" and peers.mismatched_models:
            provider, model = next(iter(peers.mismatched_models.items()))
            return f"Provider {provider} trains another model: {model}. This one has {peers.model_signature}."
        return peers.fatal_error

    def _download_model_from(self, provider: int) -> bool:
        """Replaces the model with a provider's weights, either on all ranks or on none, and returns whether it did.

        Training pauses during the download, because its progress would be overwritten.
        """
        phase, is_ending = self._peers.phase, self._peers.is_ending
        self._set_phase("downloading")
        log_line(f"taking the model from provider {provider}")
        replica = self._peers.download_replica(provider, self._config.is_stopping)
        has_failed = self._ranks.any(replica is None)
        if replica and not has_failed:
            self._peers.replace_replica(replica)
            self._reset_model_to_replica()
            log_line(f"took the model from provider {provider}")
        self._set_phase(phase, is_ending)
        return not has_failed

    def _active_peers(self) -> list[PeerStatus]:
        return [peer for peer in self._peers.connected.values() if peer.phase in ("training", "finished")]

    def _set_phase(self, phase: str, is_ending: bool = False) -> None:
        with self._peers.lock:
            self._peers.phase = phase
            self._peers.is_ending = is_ending
            self._peers.lock.notify_all()

    def _own_update_count(self) -> int:
        return self._peers.replica.version.updates_by_provider(self._placement.provider)

    def _has_outlier_drift(self) -> bool:
        """Returns whether the restored model is implausibly far from its replica.

        This happens if the checkpoint was saved after a fault corrupted the weights, but before a sync
        detected it.
        """
        steps = self._restored_unsent_steps
        squares = enumerate(outer.drift_squared_norm() for outer in self._outer_optimizers)
        return any(self.replica.is_outlier(index, steps, squared_norm) for index, squared_norm in squares)

    def _has_joined(self, deadline: float) -> bool:
        """Returns whether this process is ready to start training.

        It must first catch up with every peer that is ahead, however long that takes. It is then ready once
        its connections work in both directions, and either all providers are connected or some are already
        training. After the deadline, it starts without the missing providers.
        """
        peers = self._peers
        ours = self._peers.status()
        # Peers that are training keep producing updates, so being one sync behind them counts as caught up.
        allowed_lag = {peer.origin: len(self._outer_optimizers) for peer in self._active_peers()}
        for peer in peers.connected.values():
            is_behind = any(
                count > ours.version.update_count(origin) + allowed_lag.get(origin, 0)
                for origin, count in peer.version.updates.items()
            )
            if (is_behind or peer.version.base != ours.version.base) and peer.wins_conflict_with(ours):
                return False
        are_all_connected = len(peers.connected) + 1 == self._placement.provider_count
        has_run_started = bool(allowed_lag)
        is_reachable = all(peers.origin in peer.hears for peer in peers.connected.values())
        return (is_reachable and (are_all_connected or has_run_started)) or time.monotonic() >= deadline

    def _recently_lost_providers(self) -> list[int]:
        with self._peers.lock:
            return [
                provider
                for provider, lost_at in self._peers.disconnected_at.items()
                if time.monotonic() < lost_at + LOST_PEER_GRACE_SECONDS
            ]

    def _are_step_counts_final(self, deadline: float) -> bool:
        """Returns whether every peer has made its last step. One that is still training at the deadline is stuck.

        A peer that was joining at the last poll may have begun to train since.
        """
        peers = self._peers.connected.values()
        is_stepping = any(peer.phase in ("joining", "training") and not peer.is_ending for peer in peers)
        return not is_stepping or time.monotonic() >= deadline

    def _have_all_finished(self, deadline: float) -> bool:
        """Returns whether this process can exit without leaving a peer short of the final model.

        Every peer must have finished with the same version, and must know that this process has finished too.
        A peer that is still training at the deadline is considered stuck and is ignored. One that
        disconnected recently is given time to return.
        """
        if self._recently_lost_providers():
            return False
        peers = self._peers
        for peer in peers.connected.values():
            is_stuck = peer.phase == "training" and time.monotonic() >= deadline and not peers.needs_full_transfer(peer)
            have_both_finished = peer.phase == "finished" and peer.hears.get(peers.origin) == "finished"
            has_final_model = have_both_finished and peer.version == peers.replica.version
            if not (is_stuck or has_final_model):
                return False
        return True

    def _overhead_seconds(self) -> float:
        return self.stats.blocked_seconds + self.stats.background_seconds

    def _begin_round(self, group_size: int, is_last: bool = False) -> None:
        """Starts a sync: computes the weight of its updates, and queues all fragments for sending."""
        steps = self._peers.unsent_steps
        previous = self._current_round
        global_steps = max(steps, self.global_steps - self._global_steps_at_last_sync)
        if is_last:
            # The final sync averages the providers' models, weighted by their steps. The previous round counts
            # too, because the models still contain part of its compression error.
            recent_steps = steps + previous.steps
            recent_global_steps = max(1, global_steps + previous.global_steps)
            weight = recent_steps / recent_global_steps if recent_steps else 1 / self.active_providers
        else:
            weight = update_weight(steps / global_steps, group_size)
        self._current_round = SyncRound(steps, global_steps, group_size, weight, is_last)
        self._pending_fragments = list(range(len(self._outer_optimizers)))
        self._last_sync_at = time.monotonic()
        self._overhead_at_last_sync = self._overhead_seconds()
        self._global_steps_at_last_sync = self.global_steps
        self.stats.syncs += 1

    def _send_fragments(self, count: int) -> list[int]:
        """Publishes updates for the next `count` fragments of the current sync, and returns their indices."""
        peers = self._peers
        steps, _, group_size, weight, is_last = self._current_round
        fragments = self._pending_fragments[:count]
        self._pending_fragments = self._pending_fragments[count:]
        if not fragments:
            return []
        with self._ranks.propagate_errors():
            self._weights.check_no_parameter_unfrozen()
            for index in fragments:
                try:
                    blocks, updated_blocks = self._outer_optimizers[index].extract_update(weight, group_size, is_last)
                except ValueError as cause:
                    raise TrainingError(
                        f"The weights at provider {self._placement.provider} are not finite. Lower the learning rate, "
                        "or replace that provider if its GPU is faulty. The last checkpoint is kept."
                    ) from cause
                buffers = self._weights.read_buffers() if index == 0 and steps else bytearray()
                version = peers.replica.version
                number = version.update_count(peers.origin) + 1
                stamp = version.total_steps + steps
                if not peers.apply_update(
                    Update(peers.origin, number, index, steps, stamp, blocks, buffers), updated_blocks
                ):
                    raise TrainingError(peers.fatal_error)
        return fragments

    def _merge_received_updates(self, sent: Iterable[int]) -> None:
        """Applies the updates received from peers to the model, and broadcasts the changed fragments to all ranks.

        `sent` lists the fragments that were just sent. Sending changes their weights, so they are broadcast
        too.
        """
        self.replica = self._peers.replica
        changed_locally = []
        for index, (outer, blocks) in enumerate(zip(self._outer_optimizers, self.replica.blocks)):
            has_new_updates = outer.rebase_onto(blocks)
            changed_locally.append(has_new_updates or index in sent)
        changes = self._ranks.all_reduce_max(*changed_locally)
        for fragment, has_changed in zip(self._weights.fragments, changes):
            if has_changed:
                fragment.broadcast_replicated()

    def _reset_model_to_replica(self) -> None:
        self.replica = self._peers.replica
        self._peers.unsent_steps = 0
        self._pending_fragments = []
        for outer, fragment, blocks in zip(self._outer_optimizers, self._weights.fragments, self.replica.blocks):
            outer.reset(blocks)
            fragment.broadcast_replicated()
        self._weights.write_buffers(self.replica.buffers)

    def _update_stats(self, started_at: float) -> None:
        self._last_step_at = now = time.monotonic()
        self.stats.blocked_seconds += now - started_at
        self.stats.elapsed_seconds = now - self._joined_at
        # Estimate the total from this rank's traffic. `finish` replaces it with the exact sum over all ranks.
        self.stats.sent_bytes = self._peers.sent_bytes * self._ranks.size
        self.stats.background_seconds = self._peers.cpu_seconds

    def _log_forecast_once(self) -> None:
        """Logs the expected number of syncs, once the measurements for that prediction are available.

        It needs the bandwidth and the step time. It also needs the cost of one complete sync, unless the
        interval is fixed or the run is too short for it to adapt. Only the script's first training loop logs
        a forecast.
        """
        remaining_steps = (self._config.steps - self.global_steps) / self._placement.provider_count
        completed_syncs = self.stats.syncs
        is_interval_fixed = self._config.sync_every or remaining_steps <= 2 * self._schedule.min_interval
        is_sync_cost_known = completed_syncs > 0 and not self._pending_fragments
        are_rates_known = self._peers.bandwidth and self.own_steps >= 2
        can_forecast = are_rates_known and (is_interval_fixed or is_sync_cost_known)
        if self._has_logged_forecast or self._config.loop_index > 0 or not can_forecast:
            return
        self._has_logged_forecast = True
        for line in self._schedule.forecast(
            max(1, remaining_steps), completed_syncs, self._overhead_seconds() / max(1, completed_syncs)
        ):
            log_line(line)
