import dekuper.torch
import torch
from cluster import ClusterTest, needs_fsdp
from dekuper.torch import TrainingError
from dekuper.torch.placement import read_placement
from regression import training_script

POD_ENV = {"DEKUPER_PROVIDERS": "2", "DEKUPER_PROVIDER": "1", "CHECKPOINT_DIR": "/c", "NODE_IPS": "w0,w1,w2,w3"}


def across(model, **options):
    return dekuper.torch.across(model, torch.optim.SGD(model.parameters(), 1), [1], **options)


class SetupValidationTest(ClusterTest):
    def test_each_process_listens_at_its_worker_on_a_port_of_its_own(self):
        self.assertEqual(read_placement(POD_ENV, 0, 16).addresses, (("w0", 29400), ("w2", 29400)))
        self.assertEqual(read_placement(POD_ENV, 11, 16).addresses, (("w1", 29403), ("w3", 29403)))

    def test_the_process_group_must_span_exactly_one_provider(self):
        for env, processes in ((POD_ENV, 1), ({**POD_ENV, "GROUP_WORLD_SIZE": "4"}, 4)):
            self.assertRaisesRegex(TrainingError, "one process group", read_placement, env, 0, processes)

    def test_counts_must_be_positive_integers(self):
        for options in ({"steps": 0}, {"steps": 1e3}, {"steps": 1, "accumulate": 0}, {"steps": 1, "sync_every": -1}):
            self.assertRaisesRegex(TrainingError, "whole number", across, torch.nn.Linear(1, 1), **options)

    def assert_rejected(self, make_model_and_optimizer, message, **start_options):
        """Asserts that every process fails with the given error message before its first training step."""

        def train():
            for _ in dekuper.torch.across(*make_model_and_optimizer(torch.nn.Linear(4, 4)), [1], steps=1):
                print("a step")

        started = self.start(train, ranks=2, **start_options)
        self.assertEqual(started.exit_codes(), [1, 1])
        self.assertEqual(started.log().count(f"TrainingError: {message}"), 2, started.log())
        self.assertNotIn("a step\n", started.log())

    def test_an_optimizer_that_cannot_be_saved_is_refused_at_the_start(self):
        def make_model_and_optimizer(model):
            from torch.distributed.optim import ZeroRedundancyOptimizer

            return model, ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam)

        self.assert_rejected(make_model_and_optimizer, "Cannot save the optimizer, a ZeroRedundancyOptimizer")

    def test_the_first_version_of_fsdp_is_refused_at_the_start(self):
        def make_model_and_optimizer(model):
            # Use a fake class with the same name, because the real FSDP1 wrapper needs a GPU.
            wrapper = type("FullyShardedDataParallel", (torch.nn.Sequential,), {})
            return wrapper(model), torch.optim.Adam(model.parameters())

        self.assert_rejected(make_model_and_optimizer, "dekuper.torch cannot sync or save a FullyShardedDataParallel")

    @needs_fsdp
    def test_shards_that_several_processes_hold_are_refused_at_several_providers(self):
        def make_model_and_optimizer(model):
            from torch.distributed.device_mesh import init_device_mesh
            from torch.distributed.fsdp import fully_shard

            fully_shard(model, mesh=init_device_mesh("cpu", (2, 1), mesh_dim_names=("copies", "shards")))
            return model, torch.optim.Adam(model.parameters())

        self.assert_rejected(
            make_model_and_optimizer,
            "dekuper.torch cannot sync weight: several processes hold the same shard",
            providers=2,
        )

    def test_providers_with_different_numbers_of_processes_refuse_each_other(self):
        for provider in [self.start(training_script(10), index, providers=2, ranks=1 + index) for index in range(2)]:
            self.assertEqual(set(provider.exit_codes()), {1})
            self.assertRegex(provider.log(), r"trains another model: .* in [12] processes")
