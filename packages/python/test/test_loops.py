import signal

import dekuper.torch
import torch
from cluster import ClusterTest, Pause, model_digest
from regression import make_dataset, signal_at_step
from torch import nn
from torch.utils.data import DataLoader

EPOCHS = 4
STEPS_PER_EPOCH = 20


def multi_epoch_script(style, on_step=lambda epoch, loop: None):
    """Returns a training script that validates after each epoch.

    The style `epochs` uses `Loop.epochs`, `calls` calls `across` once per epoch, and `stages` additionally
    freezes the first layer halfway through.
    """

    def train():
        torch.manual_seed(0)
        net = nn.Sequential(nn.Linear(16, 16), nn.Linear(16, 4))
        data = make_dataset(16 * STEPS_PER_EPOCH)
        steps = []
        losses = {}
        loader = DataLoader(data, 16, shuffle=True)
        optimizer = torch.optim.Adam(net.parameters(), 0.02)

        def epochs():
            if style == "epochs":
                loop = dekuper.torch.across(net, optimizer, loader, steps=EPOCHS * STEPS_PER_EPOCH)
                yield from ((epoch, loop, batches) for epoch, batches in loop.epochs(EPOCHS))
                return
            for epoch in range(EPOCHS):
                net[0].requires_grad_(style != "stages" or epoch < 2)
                loop = dekuper.torch.across(net, optimizer, loader, steps=STEPS_PER_EPOCH)
                yield epoch, loop, loop

        for epoch, loop, batches in epochs():
            for _, x, y in batches:
                on_step(epoch, loop)
                nn.functional.mse_loss(net(x), y).backward()
                optimizer.step()
                optimizer.zero_grad(set_to_none=True)
                steps.append(epoch)
            losses[epoch] = nn.functional.mse_loss(net(data.tensors[1]), data.tensors[2]).item()
        return {"digest": model_digest(net), "steps": steps, "losses": losses}

    return train


def only_in_epoch(target_epoch, hook):
    def on_step(epoch, loop):
        if epoch == target_epoch:
            hook(loop)

    return on_step


class MultipleLoopsTest(ClusterTest):
    def test_each_epoch_matches_local_training_even_after_sigterm(self):
        for style in ("epochs", "calls", "stages"):
            stop = only_in_epoch(3, signal_at_step(3 * STEPS_PER_EPOCH + 5 if style == "epochs" else 5, signal.SIGTERM))
            self.assertEqual(self.start(multi_epoch_script(style, stop), disk=style).exit_codes(), [143])
            resumed, reference = self.assert_same_model(
                self.start(multi_epoch_script(style), disk=style), self.start(multi_epoch_script(style), providers=0)
            )
            self.assertEqual(reference["steps"], [epoch for epoch in range(EPOCHS) for _ in range(STEPS_PER_EPOCH)])
            self.assertEqual(resumed["steps"], [3] * (STEPS_PER_EPOCH - 5))
            checkpoint_folders = list(self.folder.glob(f"{style}/*/*/checkpoint-*"))
            self.assertEqual(len(checkpoint_folders), 2 if style == "stages" else 1)

    def test_two_providers_train_each_epoch_together(self):
        for style in ("epochs", "calls"):
            results = self.assert_same_model(
                *(self.start(multi_epoch_script(style), index, providers=2, disk=style) for index in range(2))
            )
            self.assertGreaterEqual(sum(len(result["steps"]) for result in results), EPOCHS * STEPS_PER_EPOCH)
            for result in results:
                self.assertEqual(list(result["losses"]), sorted(result["losses"]))
                # The untrained model has a loss above 2.
                self.assertLess(result["losses"][EPOCHS - 1], 0.4)
        self.assertEqual(results[0]["losses"], results[1]["losses"])

    def test_a_provider_that_is_left_behind_still_ends_with_the_last_epoch(self):
        slow, fast = Pause(0), Pause(EPOCHS * STEPS_PER_EPOCH - 1)
        both = [
            self.start(multi_epoch_script("epochs", lambda _, loop, pause=pause: pause(loop)), index, providers=2)
            for index, pause in enumerate((slow, fast))
        ]
        fast.wait()
        fast.release()
        slow.release()
        behind, ahead = self.assert_same_model(*both)
        self.assertEqual(behind["losses"][EPOCHS - 1], ahead["losses"][EPOCHS - 1])

    def replace_provider_in_last_loop(self, style):
        pause = Pause(0)
        survivor = self.start(multi_epoch_script(style, only_in_epoch(3, pause)), 1, providers=2)
        self.start(
            multi_epoch_script(style, only_in_epoch(3, signal_at_step(1, signal.SIGKILL))), 0, providers=2
        ).exit_codes()
        return survivor, self.start(multi_epoch_script(style), 0, providers=2, disk="empty"), pause

    def test_a_newcomer_skips_to_the_loop_of_the_others_and_takes_their_model(self):
        survivor, newcomer, pause = self.replace_provider_in_last_loop("calls")
        newcomer.wait_for("took the model from provider 1")
        pause.release()
        self.assertLessEqual(set(self.assert_same_model(newcomer, survivor)[0]["steps"]), {3})

    def test_a_newcomer_that_has_missed_a_stage_does_not_train_on_untrained_weights(self):
        self.replace_provider_in_last_loop("stages")[1].wait_for("has missed an earlier loop")

    def test_an_epoch_that_is_left_early_is_an_error(self):
        net = nn.Linear(1, 1)
        epochs = dekuper.torch.across(net, torch.optim.SGD(net.parameters(), 1), [1], steps=4).epochs(2)
        self.assertRaisesRegex(dekuper.torch.TrainingError, "Epoch 0 has batches left", list, epochs)
