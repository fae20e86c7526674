"""Decides when a provider joins, syncs and finishes. All its processes do that together, between two steps."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from dekuper.torch.codec import DENSE, SPARSE
from dekuper.torch.errors import TrainingError
from dekuper.torch.history import Status, Update
from dekuper.torch.outer import OuterOptimizer, update_weight
from dekuper.torch.pace import Pace
from dekuper.torch.peers import Peers
from dekuper.torch.placement import Placement
from dekuper.torch.ranks import Ranks, say
from dekuper.torch.replica import Replica
from dekuper.torch.weights import Weights

FIRST_JOIN_SECONDS = 60.0
"""How long a provider without a checkpoint waits for the others before it trains without them."""
REJOIN_SECONDS = 3.0
FINISH_SECONDS = 900.0
"""How long a finished provider waits for one that answers but makes no step."""
LINGER_SECONDS = 60.0
"""For so long after its loss, a provider can count on the others not to end without it."""
LEAVE_SECONDS = 1.0
TICK_SECONDS = 0.05
PINNED_LOGS = 3
"""While a peer downloads the weights, the others sync on until their log has grown to so many times its budget."""


@dataclass
class SyncStats:
    """What syncs have cost this provider since it joined."""

    syncs: int = 0
    sent_bytes: int = 0
    """Everything that all its processes sent to all peers: updates, statuses, and weights for newcomers."""
    blocked_seconds: float = 0.0
    """Time in which steps waited: to compress and merge, and for the others at the end."""
    background_seconds: float = 0.0
    """Processor time of the threads that send and receive, in one process."""
    elapsed_seconds: float = 0.0

    def __str__(self) -> str:
        return (
            f"{self.syncs} syncs sent {self.sent_bytes} bytes in {self.elapsed_seconds:.2f} s; they held up the "
            f"training for {self.blocked_seconds:.2f} s and computed {self.background_seconds:.2f} s beside it"
        )


@dataclass(frozen=True)
class Goal:
    """What a loop asks of the syncs."""

    steps: int
    sync_every: int | None
    loop: int
    is_stopping: Callable[[], bool]


class Sync(NamedTuple):
    """The steps of this provider and of all since the sync before, and how this one is sent."""

    steps: int = 0
    all_steps: int = 0
    group: int = SPARSE
    weight: float = 1.0
    is_last: bool = False


class Verdict(NamedTuple):
    """What the processes of a provider have agreed on."""

    is_waiting: bool
    is_stopping: bool
    is_due: bool
    group: int


class Syncs:
    """Each process has one, for its share. The counts are those of rank 0, and the same at all."""

    def __init__(self, placement: Placement, ranks: Ranks, weights: Weights, goal: Goal, state: dict[str, Any]) -> None:
        """`state` is a `state_dict`, or has only the `steps` by origin and the `earlier` steps of the model."""
        self.stats = SyncStats()
        self.progress = self.own_steps = 0
        self.providers = 1
        self.is_overtaken = False
        """Whether the others are in a later loop of the script."""
        self._placement, self._ranks, self._weights, self._goal = placement, ranks, weights, goal
        self._is_restored, self._restored_unsent = "replica" in state, state.get("unsent_steps", 0)
        if self._is_restored:
            self.replica = Replica.from_state_dict(state["replica"])
        else:
            self.replica = Replica.starting_from(weights.fragments, state["steps"], state["earlier"])
        """The one that the model follows."""
        errors = state.get("errors") or [None] * len(weights.fragments)
        self._outers = list(map(OuterOptimizer, weights.fragments, self.replica.blocks, errors))
        self._peers = Peers(placement, self.replica, weights.describe(), goal.loop, weights.max_bytes)
        values = sum(map(sum, weights.sizes))
        self._pace = Pace(goal.steps // placement.providers, goal.sync_every, values, self._peers.line)
        self._turns: list[int] = []
        """The fragments that the present sync has yet to send."""
        self._sync = Sync()
        self._progress_at_sync = 0
        self._joined_at = self._synced_at = self._stepped_at = self._cost_at_sync = 0.0
        self._has_forecast = False

    def join(self) -> None:
        """Finds the others, and gives the model the run's newest weights."""
        peers, provider, restored = self._peers, self._placement.provider, self.replica
        deadline = time.monotonic() + (REJOIN_SECONDS if self._is_restored else FIRST_JOIN_SECONDS)
        origin = peers.origin
        self._wait(lambda: not self._has_joined(deadline))
        if not peers.present and not self.is_overtaken:
            say("no other provider answers, so this one trains alone until one does")
        # Updates that were sent after the checkpoint already contain its drift and error.
        is_stale = origin != peers.origin or restored.version.updates_of(provider) != self._own_updates()
        if self._ranks.maxima(not self._is_restored or is_stale or self._has_absurd_drift())[0]:
            self._reset()
        else:
            peers.unsent_steps = self._restored_unsent
            self._follow(range(len(self._outers)))
        self._enter("training")
        self._agree()
        self._progress_at_sync = self.progress - peers.unsent_steps
        self._joined_at = self._synced_at = self._stepped_at = time.monotonic()
        peers.cpu_seconds = 0.0
        if not self.is_overtaken:
            say(f"provider {provider} joins the run after {self.progress} steps")

    def step(self) -> None:
        """Counts a step, sends a fragment if it is time, and merges what has arrived. Waits for no peer."""
        since, before = time.monotonic(), self.progress
        self._pace.steps.note(1, since - self._stepped_at)
        with self._peers.lock:
            self._peers.unsent_steps += 1
        verdict = self._agree()
        if verdict.is_due and self.progress < self._goal.steps:
            self._begin(verdict.group)
        share = max(1, (self.progress - before) / self.providers) / self._pace.least
        self._follow(self._send(math.ceil(share * len(self._outers))))
        self._account(since)
        self._forecast()

    def finish(self) -> bool:
        """Sends all that is left, and waits until all providers have the same model.

        Returns False at SIGTERM, or if steps were lost and must be made again.
        """
        since, steps = time.monotonic(), self._goal.steps
        self._begin(DENSE, is_last=True)
        sent = self._send(len(self._outers))
        self._enter("finished")
        for provider in self._expected_back():
            say(f"waiting for provider {provider}, to give it the final model")
        verdict = self._wait(lambda: not self._have_all_finished(since + FINISH_SECONDS), steps)
        is_finished = self.progress >= steps and not verdict.is_stopping
        if is_finished:
            self._reset()
        else:
            self._enter("training")
            self._follow(sent)
        self._account(since)
        self.stats.sent_bytes = sum(self._ranks.gather(self._peers.sent_bytes))
        return is_finished

    def hand_over(self) -> None:
        """Sends the last steps before this provider leaves. The checkpoint has them too, so it waits only briefly."""
        if self._peers.unsent_steps:
            self._begin(SPARSE)
        sent = self._send(len(self._outers))
        with self._peers.lock:
            self._peers.lock.wait_for(self._peers.is_delivered, LEAVE_SECONDS)
        self._follow(sent)

    def steps_by_origin(self) -> Mapping[str, int]:
        """Returns the steps that are in the model."""
        steps, origin = self.replica.version.steps, self._peers.origin
        return {**steps, origin: steps.get(origin, 0) + self._peers.unsent_steps}

    def state_dict(self) -> dict[str, Any]:
        """Copies nothing: its tensors never change."""
        errors = [list(outer.error) for outer in self._outers]
        return {"replica": self.replica.state_dict(), "errors": errors, "unsent_steps": self._peers.unsent_steps}

    def close(self) -> None:
        self._peers.close()

    def _wait(self, is_waiting: Callable[[], bool], least_progress: int = 0) -> Verdict:
        while True:
            verdict = self._agree(is_waiting)
            if verdict.is_stopping or self.is_overtaken or not verdict.is_waiting or self.progress < least_progress:
                return verdict
            time.sleep(TICK_SECONDS)

    def _agree(self, is_waiting: Callable[[], bool] = bool) -> Verdict:
        """Takes the counts from rank 0, and each objection from any rank. Takes a peer's weights if it must."""
        peers, everyone = self._peers, range(self._placement.providers)
        with peers.lock:
            ours, partners, problem = peers.status(), self._partners(), self._problem()
            donors = {at: peer for at, peer in peers.present.items() if peer.phase != "downloading"}
            is_apart = [at in donors and peers.is_apart(donors[at]) for at in everyone]
            is_ahead = [at in donors and donors[at].prevails(ours) for at in everyone]
            coming = sum(max(0, peer.steps - ours.version.steps.get(peer.origin, 0)) for peer in partners)
            progress = ours.version.total_steps + peers.unsent_steps + coming
            own = ours.version.steps_of(self._placement.provider) + peers.unsent_steps
            # Counts the run's steps too, so that a slow provider syncs before its drift is stale.
            steps = max(peers.unsent_steps, (progress - self._progress_at_sync) / (1 + len(partners)))
            is_due = self._pace.is_due(steps, self._cost() - self._cost_at_sync, time.monotonic() - self._synced_at)
            is_shared = bool(partners) and not any(map(peers.is_apart, peers.present.values()))
            group = self._pace.group(steps) if is_shared else SPARSE
            is_held = not peers.is_delivered() or peers.replica.log_size > PINNED_LOGS * peers.replica.log_budget
            first = [progress, own, 1 + len(partners), is_due, group, *is_ahead]
            anyone = [is_waiting(), self._goal.is_stopping(), peers.is_overtaken, is_held, bool(problem)]
            anyone += [*is_apart, *(at not in donors for at in everyone)]
        agreed = self._ranks.maxima(*anyone, *(first if self._ranks.rank == 0 else [0] * len(first)))
        waiting, stopping, overtaken, held, has_problem, *by_provider = agreed[: len(anyone)]
        apart, unreached = by_provider[: len(everyone)], by_provider[len(everyone) :]
        self.progress, self.own_steps, self.providers, due, group, *ahead = agreed[len(anyone) :]
        self.is_overtaken = bool(overtaken)
        if has_problem:
            self._ranks.raise_any(problem)
        donor = next((at for at in everyone if apart[at] and ahead[at]), None)
        if donor is not None and not stopping:
            # If one rank cannot download its share yet, the others would download theirs in vain.
            if not unreached[donor] and self._take_from(donor):
                verdict = self._agree(is_waiting)
                self._progress_at_sync = self.progress
                return verdict._replace(is_due=False)
            waiting = True
        return Verdict(bool(waiting), bool(stopping), bool(due) and not held and not self._turns, group)

    def _problem(self) -> str | None:
        peers = self._peers
        for provider, model in peers.mismatches.items() if peers.phase == "joining" else ():
            return f"Provider {provider} trains another model: {model}. This one has {peers.model}."
        return peers.refusal

    def _take_from(self, provider: int) -> bool:
        """Replaces all shares or none. No step is made meanwhile: it would be lost."""
        phase = self._peers.phase
        self._enter("downloading")
        say(f"taking the model from provider {provider}")
        replica = self._peers.download(provider, self._goal.is_stopping)
        has_failed = self._ranks.maxima(replica is None)[0]
        if replica and not has_failed:
            self._peers.adopt(replica)
            self._reset()
            say(f"took the model from provider {provider}")
        self._enter(phase)
        return not has_failed

    def _partners(self) -> list[Status]:
        return [peer for peer in self._peers.present.values() if peer.phase in ("training", "finished")]

    def _enter(self, phase: str) -> None:
        with self._peers.lock:
            self._peers.phase = phase
            self._peers.lock.notify_all()

    def _own_updates(self) -> int:
        return self._peers.replica.version.updates_of(self._placement.provider)

    def _has_absurd_drift(self) -> bool:
        """A checkpoint may have been saved between a fault and the sync that found it."""
        steps, squares = self._restored_unsent, enumerate(outer.drift_square() for outer in self._outers)
        return any(self.replica.is_absurd(at, steps, square) for at, square in squares)

    def _has_joined(self, deadline: float) -> bool:
        peers, ours = self._peers, self._peers.status()
        # While the others train, the newest sync of each may always be on its way.
        in_flight = {peer.origin: len(self._outers) for peer in self._partners()}
        for peer in peers.present.values():
            lacks = any(n > ours.version.count(it) + in_flight.get(it, 0) for it, n in peer.version.updates.items())
            if (lacks or peer.version.base != ours.version.base) and peer.prevails(ours):
                return False
        are_all_here = len(peers.present) + 1 == self._placement.providers
        is_heard = all(peers.origin in peer.hears for peer in peers.present.values())
        return (is_heard and (are_all_here or bool(in_flight))) or time.monotonic() >= deadline

    def _expected_back(self) -> list[int]:
        with self._peers.lock:
            return [provider for provider, at in self._peers.lost_at.items() if time.monotonic() < at + LINGER_SECONDS]

    def _have_all_finished(self, deadline: float) -> bool:
        peers = self._peers
        return not self._expected_back() and all(
            (peer.phase == "training" and time.monotonic() >= deadline and not peers.is_apart(peer))
            or (peer.phase == peer.hears.get(peers.origin) == "finished" and peer.version == peers.replica.version)
            for peer in peers.present.values()
        )

    def _cost(self) -> float:
        return self.stats.blocked_seconds + self.stats.background_seconds

    def _begin(self, group: int, is_last: bool = False) -> None:
        steps, before = self._peers.unsent_steps, self._sync
        all_steps = max(steps, self.progress - self._progress_at_sync)
        if is_last:  # It makes the mean of the providers' models, which also hold errors of the sync before.
            weight = (steps + before.steps) / max(1, all_steps + before.all_steps) or 1 / self.providers
        else:
            weight = update_weight(steps / all_steps, group)
        self._sync, self._turns = Sync(steps, all_steps, group, weight, is_last), list(range(len(self._outers)))
        self._synced_at, self._cost_at_sync, self._progress_at_sync = time.monotonic(), self._cost(), self.progress
        self.stats.syncs += 1

    def _send(self, count: int) -> list[int]:
        """Sends the next fragments of the present sync, and returns them."""
        peers, (steps, _, group, weight, is_last) = self._peers, self._sync
        turns, self._turns = self._turns[:count], self._turns[count:]
        if not turns:
            return []
        with self._ranks.failing_together():
            self._weights.check_unchanged()
            for at in turns:
                try:
                    blocks, sums = self._outers[at].extract(weight, group, is_last)
                except ValueError as cause:
                    raise TrainingError(
                        f"The weights at provider {self._placement.provider} are not finite. Lower the learning rate, "
                        "or replace that provider if its GPU is faulty. The last checkpoint is kept."
                    ) from cause
                buffers = self._weights.read_buffers() if at == 0 and steps else bytearray()
                version = peers.replica.version
                number, stamp = version.count(peers.origin) + 1, version.total_steps + steps
                if not peers.add(Update(peers.origin, number, at, steps, stamp, blocks, buffers), sums):
                    raise TrainingError(peers.refusal)
        return turns

    def _follow(self, sent: Iterable[int]) -> None:
        """Merges the updates that have arrived. `sent` are fragments that have changed anyway."""
        self.replica = self._peers.replica
        pairs = enumerate(zip(self._outers, self.replica.blocks))
        changes = self._ranks.maxima(*(outer.follow(blocks) or at in sent for at, (outer, blocks) in pairs))
        for fragment, has_changed in zip(self._weights.fragments, changes):
            if has_changed:
                fragment.spread()

    def _reset(self) -> None:
        self.replica, self._peers.unsent_steps, self._turns = self._peers.replica, 0, []
        for outer, fragment, blocks in zip(self._outers, self._weights.fragments, self.replica.blocks):
            outer.reset(blocks)
            fragment.spread()
        self._weights.write_buffers(self.replica.buffers)

    def _account(self, since: float) -> None:
        self._stepped_at = now = time.monotonic()
        self.stats.blocked_seconds += now - since
        self.stats.elapsed_seconds = now - self._joined_at
        self.stats.sent_bytes = self._peers.sent_bytes * self._ranks.size  # `finish` counts them exactly.
        self.stats.background_seconds = self._peers.cpu_seconds

    def _forecast(self) -> None:
        """Speaks once the line is measured, and the cost of a sync if that matters."""
        left, made = (self._goal.steps - self.progress) / self._placement.providers, self.stats.syncs
        knows_cost = self._goal.sync_every or left <= 2 * self._pace.least or (made and not self._turns)
        if self._has_forecast or self._goal.loop > 0 or not knows_cost or not self._peers.line or self.own_steps < 2:
            return
        self._has_forecast = True
        for line in self._pace.forecast(max(1, left), made, self._cost() / max(1, made)):
            say(line)
