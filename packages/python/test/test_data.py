import itertools
import unittest

import torch
from dekuper.torch import TrainingError
from dekuper.torch.data import ResumableBatches, prepare_framework_loader
from dekuper.torch.placement import Placement
from torch.utils.data import DataLoader, DistributedSampler, IterableDataset


class StreamedDataset(IterableDataset):
    def __iter__(self):
        return iter(range(24))


class StatefulLoader:
    def __init__(self):
        self.reads = self._next = self._start = 0

    def __iter__(self):
        start = self._start
        self._start = 0
        for self._next in range(start + 1, 13):
            self.reads += 1
            yield torch.arange(24).view(12, 2)[self._next - 1]

    def state_dict(self):
        return {"next": self._next}

    def load_state_dict(self, state):
        self._start = state["next"]


DATA_SOURCES = {
    "shuffled": lambda: DataLoader(range(24), 2, shuffle=True),
    "distributed": lambda: DataLoader(range(24), 2, sampler=DistributedSampler(range(24), 1, 0)),
    "unbatched": lambda: DataLoader(torch.arange(24).view(12, 2), None),
    "streamed": lambda: DataLoader(StreamedDataset(), 2),
    "list": lambda: torch.arange(24).split(2),
}


def take_rows(batches, count):
    return [row for batch in itertools.islice(batches, count) for row in batch.tolist()]


class DataShardingTest(unittest.TestCase):
    def test_providers_read_each_row_once_in_an_epoch(self):
        for name, source in DATA_SOURCES.items():
            rows = [
                row
                for provider in range(3)
                for row in take_rows(ResumableBatches(source(), Placement(provider, 3), 0), 4)
            ]
            self.assertEqual(sorted(rows), list(range(24)), name)

    def test_a_restart_resumes_at_the_next_batch(self):
        for name, source in DATA_SOURCES.items():
            uninterrupted = take_rows(ResumableBatches(source(), Placement(1, 5), 0), 30)
            self.assertEqual(take_rows(ResumableBatches(source(), Placement(1, 5), 9), 21), uninterrupted[18:], name)

    def test_a_provider_reads_the_shares_of_the_others_in_later_epochs(self):
        self.assertEqual(
            sorted(take_rows(ResumableBatches(DATA_SOURCES["list"](), Placement(1, 3), 0), 12)), list(range(24))
        )

    def test_the_streamed_loader_of_a_framework_is_shared_and_resumed(self):
        loader = DATA_SOURCES["streamed"]()
        prepare_framework_loader(loader, Placement(1, 2), steps=1, accumulate=2)
        self.assertEqual(take_rows(loader, 2), [9, 11, 13, 15])

    def test_a_stateful_loader_resumes_without_rereading_data(self):
        uninterrupted = take_rows(ResumableBatches(StatefulLoader(), Placement(1, 5), 0), 30)
        for done in range(1, 12):
            first = StatefulLoader()
            data = StatefulLoader()
            unbroken = StatefulLoader()
            before = ResumableBatches(first, Placement(1, 5), 0)
            take_rows(before, done)
            after = ResumableBatches(data, Placement(1, 5), done + 1, state=before.state_dict())
            self.assertEqual(take_rows(after, 2), uninterrupted[2 * done + 2 : 2 * done + 6])
            take_rows(ResumableBatches(unbroken, Placement(1, 5), 0), done + 3)
            self.assertEqual(first.reads + data.reads, unbroken.reads)

    def test_each_loop_of_a_script_shuffles_differently(self):
        first, second = (
            take_rows(ResumableBatches(DATA_SOURCES["shuffled"](), Placement(0, 2), 0, loop), 6) for loop in range(2)
        )
        self.assertNotEqual(first, second)

    def test_data_that_runs_out_is_an_error(self):
        for data in (iter([1, 2, 3]), DataLoader([])):
            self.assertRaisesRegex(TrainingError, "data ended", list, ResumableBatches(data, Placement(0, 2), 0))
