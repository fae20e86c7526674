import copy
import os
import re
import signal
import socket
import time
from unittest import mock

import torch
from cluster import ClusterTest, Pause, wait_until, without_join_wait
from dekuper.torch import checkpoint, codec, pace, syncs, wire
from regression import make_dataset, training_script

WIDE_MODEL_OPTIONS = {"width": 40_001, "rows": 128}
"""These options make the model large enough to be split into three fragments."""


def with_patches(train, *patches):
    def run():
        for patch in patches:
            mock.patch.object(*patch).start()
        return train()

    return run


class FaultToleranceTest(ClusterTest):
    def test_an_update_that_is_a_thousand_times_too_large_is_refused_and_its_provider_named(self):
        send = wire.Connection.send
        pause = Pause(30)
        sent = Pause(0)

        def send_scaled(connection, header, payloads=()):
            if "update" in header and header["update"][1] == 3:
                values = codec.BlockDelta(payloads[1], codec.CHUNK_SIZE, "cpu").add_to(torch.zeros(codec.CHUNK_SIZE))
                payloads = [payloads[0], codec.compress(values, 1000, codec.DENSE_GROUP_SIZE)]
                sent.mark_reached()
            send(connection, header, payloads)

        def hang_after_third_sync(loop):
            if loop.stats.syncs >= 3:
                Pause(0)(loop)

        healthy = self.start(training_script(400, on_step=pause, sync_every=5), 0, providers=2, ranks=2)
        train = training_script(400, on_step=hang_after_third_sync, sync_every=5)
        faulty = self.start(with_patches(train, (wire.Connection, "send", send_scaled)), 1, providers=2, ranks=2)
        sent.wait()
        pause.release()
        self.assertEqual(healthy.exit_codes(), [1, 1])
        self.assertEqual(healthy.log().count("TrainingError: Provider 1 has made an absurd update"), 2, healthy.log())
        faulty.signal(signal.SIGKILL)
        faulty.exit_codes()
        self.assertLess(
            self.start(without_join_wait(training_script(400)), 0, providers=2, ranks=2).results()[0]["loss"], 0.2
        )

    def test_corrupted_weights_are_neither_sent_nor_restored(self):
        def corrupt_weights(loop):
            if loop.own_steps == 21:
                loop.net[0].weight.data.mul_(1e4)

        pause = Pause(10)
        healthy = self.start(training_script(300, on_step=pause, sync_every=5), 0, providers=2)
        save_every_step = [
            (checkpoint, "MIN_SAVE_INTERVAL_SECONDS", 0),
            (checkpoint, "MAX_WRITE_FRACTION", 1e9),
            (checkpoint, "MAX_STALL_FRACTION", 1e9),
        ]
        save_in_foreground = (checkpoint, "_has_memory_for", lambda size: False)
        faulty = self.start(
            with_patches(
                training_script(300, on_step=corrupt_weights, sync_every=5), save_in_foreground, *save_every_step
            ),
            1,
            providers=2,
        )
        faulty.wait_for("Provider 1 has made an absurd update")
        faulty.exit_codes()
        restarted = self.start(training_script(300, sync_every=5), 1, providers=2)
        restarted.wait_for("dekuper: step")
        pause.release()
        self.assertLess(self.assert_same_model(healthy, restarted)[0]["loss"], 0.2)

    def test_a_slow_model_download_happens_once_and_does_not_block_the_sender(self):
        send = wire.Connection.send
        served = Pause(0)

        def send_slowly(connection, header, payloads=()):
            """Stalls a weight download by sending one byte at a time, until the test releases it."""
            if "peaks" not in header:
                return send(connection, header, payloads)
            stream = connection._stream

            def trickle(data):
                if len(data) < 2**16 or served.is_released():
                    return stream.send(data)
                served.mark_reached()
                time.sleep(0.05)
                return stream.send(data[:1])

            connection._stream = mock.Mock(send=trickle)
            send(connection, header, payloads)
            connection._stream = stream

        connect = socket.create_connection
        coordinate = syncs.SyncCoordinator._coordinate_ranks
        is_found = Pause(0)

        def connect_late(*args):
            """Refuses rank 1's connections until rank 0 has found the peer, so that the ranks briefly disagree."""
            if os.environ["RANK"] == "1" and not is_found.is_released():
                raise ConnectionRefusedError
            return connect(*args)

        def coordinate_and_notify(coordinator, *args):
            was_present = bool(coordinator._peers.connected)
            verdict = coordinate(coordinator, *args)
            if was_present:
                is_found.release()
            return verdict

        late = [
            (socket, "create_connection", connect_late),
            (syncs.SyncCoordinator, "_coordinate_ranks", coordinate_and_notify),
        ]
        early_pause = Pause(3)
        late_pause = Pause(60)

        def pause_twice(loop):
            early_pause(loop)
            late_pause(loop)

        train = training_script(90, on_step=pause_twice, sync_every=3, **WIDE_MODEL_OPTIONS)
        donor = self.start(
            with_patches(without_join_wait(train), (wire.Connection, "send", send_slowly)), 0, providers=2, ranks=2
        )
        early_pause.wait()
        newcomer = self.start(
            with_patches(training_script(90, seed=1, sync_every=3, **WIDE_MODEL_OPTIONS), *late),
            1,
            providers=2,
            ranks=2,
        )
        served.wait()
        early_pause.release()
        late_pause.wait()
        self.assertNotIn("took the model", newcomer.log())
        served.release()
        newcomer.wait_for("provider 1 joins")
        late_pause.release()
        self.assert_same_model(donor, newcomer)
        self.assertEqual(newcomer.log().count("taking the model"), 1, newcomer.log())

    def test_the_provider_that_is_behind_downloads_the_model_when_a_partition_heals(self):
        connect = socket.create_connection
        partition_healed = Pause(0)
        pauses = [Pause(90), Pause(45)]

        def connect_if_healed(*args):
            if not partition_healed.is_released():
                raise ConnectionRefusedError
            return connect(*args)

        trainings = [without_join_wait(training_script(300, on_step=pause, sync_every=5)) for pause in pauses]
        with mock.patch.object(socket, "create_connection", connect_if_healed):
            ahead, behind = (self.start(train, index, providers=2, ranks=2) for index, train in enumerate(trainings))
        for pause in pauses:
            pause.wait()
        partition_healed.release()
        behind.wait_for("provider 0 takes part")
        pauses[1].release()
        behind.wait_for("took the model from provider 0")
        pauses[0].release()
        self.assertLess(self.assert_same_model(ahead, behind)[0]["loss"], 0.2)
        self.assertNotIn("took the model", ahead.log())

    def test_with_rare_sparse_syncs_the_delivered_model_is_as_good_as_the_last_local_one(self):
        def print_local_loss(loop):
            _, x, y = make_dataset(512).tensors
            if loop.own_steps > 0:
                print(
                    "local loss", torch.nn.functional.mse_loss(copy.deepcopy(loop.net).eval()(x), y).item(), flush=True
                )

        train = with_patches(
            training_script(200, on_step=print_local_loss, rows=512, sync_every=40), (pace, "MAX_TRANSFER_FRACTION", 0)
        )
        both = [self.start(train, index, providers=2) for index in range(2)]
        delivered = self.assert_same_model(*both)[0]["loss"]
        local = [float(re.findall(r"local loss ([\d.e-]+)", provider.log())[-1]) for provider in both]
        self.assertLess(delivered, 1.5 * max(local))

    def test_the_log_forecasts_the_number_of_syncs(self):
        def wait_for_bandwidth_probe(loop):
            wait_until(lambda: loop._training._syncs._peers.bandwidth)

        pause = Pause(0)
        first = self.start(training_script(60, on_step=wait_for_bandwidth_probe, sync_every=10), 0, providers=2)
        other = self.start(training_script(60, on_step=pause, sync_every=10), 1, providers=2)
        first.wait_for("set providers: 1")
        pause.release()
        self.assert_same_model(first, other)
        self.assertIn("expect about 3 syncs, one every 10 steps", first.log())
