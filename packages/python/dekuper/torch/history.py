"""Tracks which updates each model replica contains, and decides whether two replicas can be merged.

Every update has an origin, which identifies one start of one provider. The field names of these classes
appear in checkpoints and in messages between providers, so they must not change.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

MAX_DIVERGENT_SYNCS = 6
"""The number of syncs by which two replicas may each be ahead of the other and still be merged.

Beyond that, both have learned much the same things, and adding their updates would overshoot.
"""


@dataclass(frozen=True)
class Update:
    """The compressed weight change that one provider made to one model fragment between two syncs."""

    origin: str
    """The sender's ID, in the form `PROVIDER.RANDOM`.

    A provider picks a new ID whenever it starts, so it never reuses a sequence number under the same ID.
    """
    number: int
    """The sequence number of this update among those of its origin, starting at 1."""
    fragment: int
    """The index of the model fragment that this update changes."""
    steps: int
    """The number of training steps that the sync covers. They are counted once, with the sync's first fragment."""
    stamp: int
    """A logical timestamp: the run's total step count, including this update.

    Model buffers cannot be summed, so a replica keeps those of the update with the highest timestamp.
    """
    blocks: Sequence[bytearray]
    """The compressed change to each block of the fragment."""
    buffers: bytearray
    """The model's serialized buffers, such as BatchNorm statistics. Only the first fragment carries them."""

    @property
    def size_bytes(self) -> int:
        return sum(map(len, self.blocks)) + len(self.buffers)


@dataclass(frozen=True)
class Version:
    """A version vector, which counts the updates and steps from each origin.

    Replicas with the same version have the same weights.
    """

    base: str
    """The digest of the initial weights."""
    updates: Mapping[str, int] = field(default_factory=dict)
    steps: Mapping[str, int] = field(default_factory=dict)
    earlier: int = 0
    """The number of steps completed in the script's earlier training loops."""

    @classmethod
    def parse(cls, fields: dict[str, Any]) -> Version:
        return cls(
            str(fields["base"]),
            _parse_counts(fields["updates"]),
            _parse_counts(fields["steps"]),
            int(fields["earlier"]),
        )

    @property
    def total_steps(self) -> int:
        return sum(self.steps.values())

    def steps_by_provider(self, provider: int) -> int:
        return sum(steps for origin, steps in self.steps.items() if origin.startswith(f"{provider}."))

    def updates_by_provider(self, provider: int) -> int:
        return sum(count for origin, count in self.updates.items() if origin.startswith(f"{provider}."))

    def update_count(self, origin: str) -> int:
        return self.updates.get(origin, 0)

    def includes(self, update: Update) -> bool:
        return update.number <= self.update_count(update.origin)

    def is_next(self, update: Update) -> bool:
        """Returns whether the update directly follows the last one applied from its origin."""
        return update.number == self.update_count(update.origin) + 1

    def with_update(self, update: Update) -> Version:
        origin = update.origin
        steps = self.steps.get(origin, 0) + (update.steps if update.fragment == 0 else 0)
        return Version(self.base, {**self.updates, origin: update.number}, {**self.steps, origin: steps}, self.earlier)

    def updates_ahead_of(self, other: Version) -> int:
        """Returns the largest number of updates from any one origin that this version has and `other` lacks."""
        return max([0, *(count - other.update_count(origin) for origin, count in self.updates.items())])


@dataclass(frozen=True)
class PeerStatus:
    """The state that a process reports to its peers in every poll request and response."""

    origin: str
    version: Version
    forgotten: Mapping[str, int]
    """For each origin, the number of updates that this process has dropped from its log and so cannot relay."""
    phase: str
    """What the process is doing: `joining`, `downloading`, `training` or `finished`."""
    steps: int
    """The number of steps that the process has taken under its current origin ID.

    This includes steps whose updates have not been sent yet.
    """
    hears: Mapping[str, str]
    """The peers that this process can reach directly, as a map from their origin ID to their phase."""
    is_ending: bool = False
    """Whether the process has made its last step, so that `steps` is final."""

    @classmethod
    def parse(cls, fields: dict[str, Any]) -> PeerStatus:
        version = Version.parse(fields["version"])
        forgotten = _parse_counts(fields["forgotten"])
        hears = dict(fields["hears"])
        is_ending = bool(fields["is_ending"])
        return cls(str(fields["origin"]), version, forgotten, fields["phase"], int(fields["steps"]), hears, is_ending)

    def to_json(self) -> dict[str, Any]:
        return {**vars(self), "version": vars(self.version)}

    def receives_updates_via(self, other: PeerStatus, origin: str) -> bool:
        """Returns whether this process relies on `other` for the updates of `origin`.

        Reachable peers send their own updates, so only those of unreachable origins need to be relayed.
        """
        return origin == other.origin or origin not in (self.origin, *self.hears)

    def can_merge(self, other: PeerStatus, fragments: int) -> bool:
        """Returns whether exchanging updates can bring the two replicas to the same version.

        They must have started from the same weights and must not have diverged too far, and neither may need
        an update that the other has dropped from its log. Otherwise, one must download the other's weights.
        """
        ours = self.version
        theirs = other.version
        has_gap = any(
            reader.receives_updates_via(writer, origin) and count > reader.version.update_count(origin)
            for reader, writer in ((self, other), (other, self))
            for origin, count in writer.forgotten.items()
        )
        divergence = min(ours.updates_ahead_of(theirs), theirs.updates_ahead_of(ours))
        return ours.base == theirs.base and divergence <= MAX_DIVERGENT_SYNCS * fragments and not has_gap

    def wins_conflict_with(self, other: PeerStatus) -> bool:
        """Returns whether this replica replaces `other` if the two cannot be merged.

        The replica with more steps wins, so that the least work is lost. Ties go to the one with more
        updates, and then to the lower origin ID, so both sides reach the same decision.
        """

        def training_progress(status: PeerStatus) -> tuple[int, int]:
            return status.version.earlier + status.version.total_steps, sum(status.version.updates.values())

        return (training_progress(self), other.origin) > (training_progress(other), self.origin)


def _parse_counts(fields: Any) -> dict[str, int]:
    return {origin: int(count) for origin, count in dict(fields).items()}
