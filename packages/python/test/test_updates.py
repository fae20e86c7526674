import itertools
import unittest
from dataclasses import replace
from unittest import mock

import torch
from dekuper.torch import TrainingError, outer
from dekuper.torch.codec import (
    CHUNK_SIZE,
    DENSE_GROUP_SIZE,
    GROUP_SIZES,
    SPARSE_GROUP_SIZE,
    BlockDelta,
    compress,
    round_to_grid,
)
from dekuper.torch.fragment import BLOCK_SIZE, Fragment
from dekuper.torch.history import MAX_DIVERGENT_SYNCS, PeerStatus, Update, Version
from dekuper.torch.pace import RateEstimator, SyncSchedule
from dekuper.torch.ranks import RankGroup
from dekuper.torch.replica import MAX_SYNCS_IN_LOG, Replica
from dekuper.torch.weights import SyncedWeights
from torch import nn

CPU = torch.device("cpu")


def setUpModule():
    torch.manual_seed(0)


def round_trip(values, group):
    return BlockDelta(compress(values, 1, group), len(values), CPU).add_to(torch.zeros_like(values))


def make_update(origin, number=1, group=SPARSE_GROUP_SIZE, scale=0.01, steps=5):
    blocks = [compress(torch.randn(CHUNK_SIZE) * scale, 0.7, group)]
    return Update(origin, number, 0, steps, 0, blocks, bytearray(origin.encode()))


def make_replica(updates):
    replica = Replica(Version("base"), [[round_to_grid(torch.linspace(-3, 3, CHUNK_SIZE))]])
    for update in updates:
        if replica.version.is_next(update):
            replica = replica.with_update(update, replica.compute_updated_blocks(update))
    return replica


def make_status(origin, replica):
    return PeerStatus(origin, replica.version, replica.dropped_update_counts, "training", 0, {})


class CodecTest(unittest.TestCase):
    def test_it_sends_the_largest_value_of_each_group_in_a_byte(self):
        for group in GROUP_SIZES:
            values = torch.randn(CHUNK_SIZE // 251 // group, group, 251)
            largest = (values * (values.abs() == values.abs().amax(1, keepdim=True))).flatten()
            error = (round_trip(values.flatten(), group) - largest).norm() / largest.norm()
            self.assertLess(error, {DENSE_GROUP_SIZE: 0.01, SPARSE_GROUP_SIZE: 0.1}.get(group, 0.2))
            self.assertLess(len(compress(values.flatten(), 1, group)) / CHUNK_SIZE, 1 / group + 0.003)

    def test_values_that_have_not_changed_stay_zero_and_a_block_of_them_is_empty(self):
        values = torch.zeros(2 * CHUNK_SIZE)
        for group in GROUP_SIZES:
            self.assertEqual((compress(values, 1, group), round_trip(values, group).abs().max()), (b"", 0))
        values[[0, CHUNK_SIZE - 1]] = torch.tensor([-0.5, 2])
        self.assertTrue(torch.equal(round_trip(values, SPARSE_GROUP_SIZE), values))
        self.assertTrue(torch.equal(round_trip(values, DENSE_GROUP_SIZE) != 0, values != 0))

    def test_a_block_of_the_wrong_size_or_with_nan_is_refused(self):
        for group in GROUP_SIZES:
            block = compress(torch.randn(CHUNK_SIZE), 1, group)
            for bad in (block[:-1], block + b"\0", bytearray(b"\xff" * 4) + block[4:]):
                self.assertRaises(ValueError, BlockDelta, bad, CHUNK_SIZE, CPU)


class ReplicaTest(unittest.TestCase):
    def test_reordered_and_duplicated_updates_give_identical_weights(self):
        updates = [make_update(origin, group=group) for origin, group in zip("abcd", GROUP_SIZES)]
        first, *others = (make_replica(2 * order) for order in itertools.permutations(updates))
        for other in others:
            self.assertTrue(torch.equal(first.blocks[0][0], other.blocks[0][0]))
            self.assertEqual((other.version.total_steps, other.buffers), (20, b"d"))

    def test_blocks_are_recomputed_if_another_update_is_applied_first(self):
        replica = make_replica([])
        late = make_update("a")
        early = make_update("b")
        stale = replica.compute_updated_blocks(late)
        replica = replica.with_update(early, replica.compute_updated_blocks(early))
        self.assertIsNone(replica.with_update(late, stale))
        both = replica.with_update(late, replica.compute_updated_blocks(late, stale))
        self.assertTrue(torch.equal(both.blocks[0][0], make_replica([late, early]).blocks[0][0]))

    def test_old_updates_are_kept_only_while_a_peer_lacks_them(self):
        replica = make_replica(make_update("a", number) for number in range(1, MAX_SYNCS_IN_LOG + 3))
        newcomer = make_replica([])
        self.assertTrue(
            make_status("a", replica.with_trimmed_log([newcomer.version])).can_merge(make_status("b", newcomer), 1)
        )
        self.assertFalse(make_status("a", replica.with_trimmed_log()).can_merge(make_status("b", newcomer), 1))
        self.assertFalse(make_status("b", newcomer).can_merge(make_status("a", replica.with_trimmed_log()), 1))

    def test_a_short_partition_merges_and_after_a_long_one_exactly_one_side_prevails(self):
        for length, merges in ((MAX_DIVERGENT_SYNCS, True), (MAX_DIVERGENT_SYNCS + 1, False)):
            a, b = (
                make_status(origin, make_replica(make_update(origin, index + 1) for index in range(length)))
                for origin in "ab"
            )
            self.assertEqual((a.can_merge(b, 1), b.can_merge(a, 1)), (merges, merges))
            self.assertNotEqual(a.wins_conflict_with(b), b.wins_conflict_with(a))

    def test_weights_that_an_earlier_loop_has_trained_prevail(self):
        fresh = make_status("a", make_replica([make_update("a")]))
        self.assertTrue(replace(fresh, origin="b", version=Version("other", earlier=6)).wins_conflict_with(fresh))

    def test_an_update_is_an_outlier_if_it_is_large_relative_to_earlier_updates_and_the_weights(self):
        def is_outlier(earlier, new):
            replica = make_replica(earlier)
            return replica.is_outlier(0, new.steps, replica.compute_updated_blocks(new)[0].squared_norm)

        self.assertTrue(is_outlier([make_update("a")], make_update("b", scale=10)))
        self.assertTrue(is_outlier([], make_update("b", scale=1e30)))
        self.assertFalse(is_outlier([], make_update("b")))
        self.assertFalse(is_outlier([make_update("a", steps=1)], make_update("b", scale=10, steps=1000)))
        self.assertFalse(is_outlier([make_update("a", scale=1e-5)], make_update("b", group=DENSE_GROUP_SIZE)))


class OuterOptimizerTest(unittest.TestCase):
    def prepare(self, model):
        fragment = Fragment(list(model.parameters()), RankGroup())
        [self.blocks] = Replica.from_fragments([fragment], {}, 0).blocks
        self.outer = outer.OuterOptimizer(fragment, self.blocks)
        self.outer.reset(self.blocks)

    def sync(self, group=SPARSE_GROUP_SIZE):
        self.blocks = [block.after for block in self.outer.extract_update(1, group)[1]]

    def residual_after_syncs(self, *groups):
        model = nn.Conv2d(100, BLOCK_SIZE // 800, 3).to(memory_format=torch.channels_last)
        self.prepare(model)
        expected = model.weight.data.add_(torch.randn(model.weight.shape)).clone()
        with mock.patch.object(outer, "ERROR_DECAY", 1):
            for group in groups:
                self.sync(group)
        self.outer.reset(self.blocks)
        return (model.weight - expected).norm() / expected.norm()

    def test_error_feedback_recovers_the_residual_across_blocks_and_memory_formats(self):
        self.assertLess(self.residual_after_syncs(*[SPARSE_GROUP_SIZE] * 2 * SPARSE_GROUP_SIZE), 0.02)

    def test_one_dense_update_sends_the_whole_residual(self):
        self.assertGreater(self.residual_after_syncs(SPARSE_GROUP_SIZE), 0.8)
        self.assertLess(self.residual_after_syncs(SPARSE_GROUP_SIZE, DENSE_GROUP_SIZE), 0.01)

    def test_rebasing_preserves_local_progress_and_modifies_no_block_in_place(self):
        model = nn.Linear(64, 64)
        self.prepare(model)
        before = model.weight.data.clone()
        [block] = self.blocks
        kept = self.blocks[0].clone()
        model.weight.data.add_(1)
        self.outer.rebase_onto([block + 2])
        self.assertTrue(torch.allclose(model.weight, before + 3))
        self.outer.reset([block])
        model.weight.data.add_(1)
        self.sync()
        self.assertTrue(torch.equal(block, kept))

    def test_rounding_to_bfloat16_is_not_sent_as_a_change(self):
        self.prepare(nn.Linear(64, 64).bfloat16())
        moved = self.blocks[0].clone()
        moved[: 64 * 65] += 1e-5
        self.outer.rebase_onto([moved])
        self.sync()
        self.assertTrue(torch.equal(self.blocks[0], moved))

    def test_weights_that_are_not_finite_are_not_sent(self):
        for group, value in itertools.product(GROUP_SIZES, (torch.nan, torch.inf)):
            model = nn.Linear(64, 64)
            self.prepare(model)
            model.weight.data[5, 5] = value
            self.assertRaisesRegex(ValueError, "not finite", self.sync, group)

    def test_frozen_parameters_are_not_synced_and_cannot_be_unfrozen(self):
        model = nn.Linear(64, 64)
        model.weight.requires_grad_(False)
        weights = SyncedWeights(model, RankGroup())
        self.assertEqual(weights.parameter_count, 64)
        model.weight.requires_grad_(True)
        self.assertRaisesRegex(TrainingError, "became trainable", weights.check_no_parameter_unfrozen)


class FragmentTest(unittest.TestCase):
    def test_weights_are_partitioned_evenly_among_processes(self):
        model = nn.Sequential(*(nn.Linear(701, 701) for _ in range(4)))
        for parameter in model.parameters():
            parameter.data.zero_()
        for rank in range(3):
            weights = SyncedWeights(model, mock.Mock(rank=rank, size=3))
            self.assertEqual(len(weights.fragments), 4)
            self.assertLess(sum(map(sum, weights.block_sizes)), weights.parameter_count / 3 + 4 * CHUNK_SIZE)
            for fragment in weights.fragments:
                for index in range(len(fragment.block_sizes)):
                    fragment.write(index, fragment.read(index) + 1)
        self.assertTrue(all((parameter == 1).all() for parameter in model.parameters()))


class SyncScheduleTest(unittest.TestCase):
    def make_schedule(self, steps, mbit, sync_every=None):
        """Returns the sync schedule for a model with a billion parameters that takes one second per step."""
        bandwidth = RateEstimator()
        schedule = SyncSchedule(steps, sync_every, 10**9, bandwidth)
        bandwidth.record(mbit * 1e6 / 8, 1)
        schedule.step_rate.record(1, 1)
        return schedule

    def test_short_runs_and_rare_syncs_use_the_densest_updates_that_bandwidth_allows(self):
        self.assertEqual(
            [self.make_schedule(20, mbit).choose_group_size(5) for mbit in (100, 500, 1500, 4000)],
            [SPARSE_GROUP_SIZE, 8, 3, DENSE_GROUP_SIZE],
        )
        self.assertEqual(
            [self.make_schedule(steps, 4000).choose_group_size(5) for steps in (500, 100, 40)],
            [SPARSE_GROUP_SIZE, 8, 3],
        )
        self.assertEqual(self.make_schedule(50_000, 200, sync_every=100).choose_group_size(100), DENSE_GROUP_SIZE)

    def test_costly_syncs_become_rarer_only_in_a_long_run(self):
        self.assertTrue(self.make_schedule(500, 1000).is_due(5, cost=2, elapsed=5))
        self.assertFalse(self.make_schedule(50_000, 1000).is_due(5, cost=2, elapsed=5))
        self.assertTrue(self.make_schedule(50_000, 1000).is_due(50, cost=2, elapsed=50))

    def test_the_forecast_counts_the_syncs_and_advises_one_provider_if_they_are_few(self):
        [enough] = self.make_schedule(500, 1000).forecast(500, 0, 0.1)
        self.assertEqual(enough, "expect about 100 syncs, one every 5 steps with one value in 24; the last takes 8 s")
        few, advice = self.make_schedule(500, 5).forecast(500, 0, 0.1)
        self.assertIn("about 7 syncs, one every 71 steps", few)
        self.assertIn("set providers: 1", advice)
