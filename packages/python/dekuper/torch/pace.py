"""Chooses how often to sync and how much to compress, from the measured step time, sync cost and bandwidth."""

from __future__ import annotations

from dekuper.torch.codec import DENSE_GROUP_SIZE, GROUP_SIZES, SPARSE_GROUP_SIZE, encoded_size

MIN_INTERVAL_STEPS = 5
"""The minimum number of steps between syncs for a provider of average speed, unless `sync_every` is set."""
MAX_INTERVAL_STEPS = 100
MAX_OVERHEAD_FRACTION = 0.04
"""The fraction of wall time that syncs may take before the default sync interval is lengthened."""
TARGET_SYNCS_PER_RUN = 100
"""The sync interval is never lengthened so far that the run would have fewer syncs than this."""
MIN_USEFUL_SYNCS = 10
"""If a run has fewer syncs than this, additional providers barely improve the model, and the user is warned."""
MIN_SENDS_PER_WEIGHT = 2
"""Sparse updates should be dense enough to send each weight this many times per run, on average."""
MAX_STEPS_BETWEEN_SENDS = 200
"""Sparse updates should be dense enough to send each weight once in this many steps, on average."""
RATE_DECAY = 0.7
"""The factor by which older measurements of a rate are discounted when a new one is recorded."""
MAX_TRANSFER_FRACTION = 0.5
"""The largest fraction of the sync interval that transferring one update should take."""


class RateEstimator:
    """An exponentially weighted moving average of a rate, such as bytes or steps per second.

    It is falsy until the first measurement is recorded.
    """

    def __init__(self) -> None:
        self._amount = self._seconds = 0.0

    def __bool__(self) -> bool:
        return self._amount > 0

    def record(self, amount: float, seconds: float) -> None:
        self._amount = RATE_DECAY * self._amount + amount
        self._seconds = RATE_DECAY * self._seconds + seconds

    def seconds_for(self, amount: float) -> float:
        """Estimates how long `amount` takes at the current rate. Returns 0 if nothing has been measured."""
        return amount * self._seconds / self._amount if self else 0.0


class SyncSchedule:
    def __init__(self, steps: int, sync_every: int | None, weight_count: int, bandwidth: RateEstimator) -> None:
        """Creates the schedule for a run in which a provider of average speed makes `steps` steps.

        `weight_count` and `bandwidth` refer to a single process.
        """
        self.min_interval = sync_every or MIN_INTERVAL_STEPS
        self._max_interval = sync_every or max(
            MIN_INTERVAL_STEPS, min(MAX_INTERVAL_STEPS, steps // TARGET_SYNCS_PER_RUN)
        )
        self._weight_count = weight_count
        self._bandwidth = bandwidth
        self._steps_between_sends = min(MAX_STEPS_BETWEEN_SENDS, steps / MIN_SENDS_PER_WEIGHT)
        self.step_rate = RateEstimator()

    def is_due(self, steps: float, cost: float, elapsed: float) -> bool:
        """Returns whether it is time to start the next sync.

        `steps` and `elapsed` are the steps and seconds since the last sync began, and `cost` is the number of
        those seconds spent on syncing.

        Frequent syncs give a better model, so a sync is due after the minimum interval if the overhead is
        within budget. Otherwise it is postponed, but never beyond the maximum interval.
        """
        if steps < self.min_interval:
            return False
        is_overdue = steps >= self._max_interval
        is_within_budget = cost <= MAX_OVERHEAD_FRACTION * elapsed
        return is_overdue or is_within_budget

    def choose_group_size(self, steps: float) -> int:
        """Returns N such that a sync covering `steps` steps sends one value in N.

        It prefers the sparsest encoding that still sends each weight often enough, because denser updates do
        not improve the model. If the network cannot transfer that in time, it takes the densest encoding that
        fits. Until the bandwidth has been measured, it takes the sparsest of all.
        """
        steps = min(steps, self._max_interval)
        sparsest_sufficient = max(
            (size for size in GROUP_SIZES if size * steps <= self._steps_between_sends), default=DENSE_GROUP_SIZE
        )
        budget_seconds = MAX_TRANSFER_FRACTION * self.step_rate.seconds_for(steps)
        affordable = (
            size for size in GROUP_SIZES if self._bandwidth and self._transfer_seconds(size) <= budget_seconds
        )
        densest_affordable = next(affordable, SPARSE_GROUP_SIZE)
        return max(sparsest_sufficient, densest_affordable)

    def _transfer_seconds(self, group_size: int) -> float:
        return self._bandwidth.seconds_for(encoded_size(self._weight_count, group_size))

    def forecast(self, steps: float, completed_syncs: int, cost: float) -> list[str]:
        """Returns log lines that predict the run's syncs, and warn if a single provider would be better value.

        `steps` is the number of remaining steps, and `cost` is the duration of one sync in seconds.
        """
        step_seconds = max(self.step_rate.seconds_for(1), 1e-9)
        interval_for_overhead = min(self._max_interval, cost / MAX_OVERHEAD_FRACTION / step_seconds)
        interval_for_transfer = self._transfer_seconds(SPARSE_GROUP_SIZE) / step_seconds
        interval = max(self.min_interval, interval_for_overhead, interval_for_transfer)
        syncs = completed_syncs + max(1, round(steps / interval))
        group_size = self.choose_group_size(interval)
        final_sync_seconds = self._transfer_seconds(DENSE_GROUP_SIZE)
        density = "all values" if group_size == DENSE_GROUP_SIZE else f"one value in {group_size}"
        summary = (
            f"expect about {syncs} syncs, one every {interval:.0f} steps with {density}; "
            f"the last takes {final_sync_seconds:.0f} s"
        )
        lines = [summary]
        if syncs < MIN_USEFUL_SYNCS or final_sync_seconds > steps * step_seconds:
            cause = "so few syncs" if syncs < MIN_USEFUL_SYNCS else "a last sync that takes longer than the steps"
            lines.append(f"with {cause}, one provider gives about as good a model for less money: set providers: 1")
        return lines
