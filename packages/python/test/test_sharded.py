import os
import signal

import torch
from cluster import ClusterTest, Pause, needs_fsdp
from regression import signal_at_step, training_script

WIDE_LAYER_SIZE = 40_001
"""A layer of this width splits the model into three fragments, with shards of unequal sizes."""


def run_validation_pass(loop):
    """Runs a forward pass without a backward pass, which leaves FSDP's root parameters unsharded."""
    with torch.no_grad():
        loop.net(torch.zeros(2, 16))


@needs_fsdp
class FsdpTest(ClusterTest):
    def test_one_provider_matches_a_plain_loop_even_after_sigterm(self):
        options = {"sharded": True, "width": 33, "dropout": 0.1}
        stopped = self.start(training_script(20, on_step=signal_at_step(9, signal.SIGTERM), **options), ranks=2)
        self.assertEqual(stopped.exit_codes(), [143, 143], stopped.log())
        plain = self.start(training_script(20, plain=True, **options), providers=0, ranks=2)
        self.assertEqual(
            len(self.assert_same_model(self.start(training_script(20, **options), ranks=2), plain)[0]["schedule"]), 11
        )

    def test_two_providers_learn_one_model_also_with_validations_between_the_steps(self):
        train = training_script(120, sharded=True, on_step=run_validation_pass, sync_every=3)
        self.assertLess(
            self.assert_same_model(*(self.start(train, index, providers=2, ranks=2) for index in range(2)))[0]["loss"],
            0.4,
        )

    def test_a_killed_provider_and_a_newcomer_end_with_the_weights_of_the_survivor(self):
        options = {"sharded": True, "width": WIDE_LAYER_SIZE, "rows": 128, "sync_every": 3}
        pause = Pause(25)
        survivor = self.start(training_script(70, on_step=pause, **options), 0, providers=2, ranks=2)
        self.start(
            training_script(70, on_step=signal_at_step(8, signal.SIGKILL), **options), 1, providers=2, ranks=2
        ).exit_codes()
        pause.wait()
        restarted = self.start(
            training_script(70, on_step=signal_at_step(12, signal.SIGKILL), **options), 1, providers=2, ranks=2
        )
        restarted.exit_codes()
        self.assertIn("provider 1 joins", restarted.log())
        newcomer = self.start(training_script(70, seed=1, **options), 1, providers=2, ranks=2, disk="empty")
        newcomer.wait_for("took the model from provider 0")
        pause.release()
        self.assert_same_model(survivor, newcomer)

    def test_each_process_saves_only_its_share_and_any_number_of_them_loads_it(self):
        first = self.start(training_script(3, sharded=True, width=WIDE_LAYER_SIZE, rows=128), ranks=3)
        first.results()
        sizes = [os.path.getsize(path) for path in self.folder.glob("first/dekuper-0/*/*/*.distcp")]
        self.assertEqual(len(sizes), 3)
        self.assertLess(max(sizes), 0.4 * sum(sizes))
        for ranks, sharded in ((2, True), (1, False), (2, True)):
            self.assert_same_model(
                first, self.start(training_script(3, sharded=sharded, width=WIDE_LAYER_SIZE, rows=128), ranks=ranks)
            )

    def test_a_run_resumes_with_a_different_number_of_processes(self):
        train = training_script(60, sharded=True, on_step=signal_at_step(11, signal.SIGTERM), sync_every=3)
        for provider in [self.start(train, index, providers=2, ranks=2) for index in range(2)]:
            self.assertEqual(provider.exit_codes(), [143, 143], provider.log())
        results = self.assert_same_model(
            *(self.start(training_script(60, sharded=True), index, providers=2, ranks=3) for index in range(2))
        )
        self.assertGreaterEqual(min(result["schedule"][0][0] for result in results if result["schedule"]), 11)
