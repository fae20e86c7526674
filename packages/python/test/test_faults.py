import copy
import os
import re
import signal
import socket
import time
from unittest import mock

import torch
from cluster import ClusterTest, Pause, impatient, until
from dekuper.torch import checkpoint, codec, pace, syncs, wire
from regression import samples, script

WIDE = {"width": 40_001, "rows": 128}
"""Gives three fragments."""


def patched(train, *patches):
    def run():
        for patch in patches:
            mock.patch.object(*patch).start()
        return train()

    return run


class Faults(ClusterTest):
    def test_an_update_that_is_a_thousand_times_too_large_is_refused_and_its_provider_named(self):
        send, pause, sent = wire.Connection.send, Pause(30), Pause(0)

        def send_scaled(connection, header, payloads=()):
            if "update" in header and header["update"][1] == 3:
                values = codec.Change(payloads[1], codec.CHUNK, "cpu").add_to(torch.zeros(codec.CHUNK))
                payloads = [payloads[0], codec.compress(values, 1000, codec.DENSE)]
                sent.reach()
            send(connection, header, payloads)

        healthy = self.start(script(400, in_step=pause, sync_every=5), 0, of=2, ranks=2)
        train = script(400, in_step=lambda loop: loop.stats.syncs >= 3 and Pause(0)(loop), sync_every=5)
        faulty = self.start(patched(train, (wire.Connection, "send", send_scaled)), 1, of=2, ranks=2)
        sent.wait()
        pause.release()
        self.assertEqual(healthy.exit_codes(), [1, 1])
        self.assertEqual(healthy.log().count("TrainingError: Provider 1 has made an absurd update"), 2, healthy.log())
        faulty.signal(signal.SIGKILL)
        faulty.exit_codes()
        self.assertLess(self.start(impatient(script(400)), 0, of=2, ranks=2).results()[0]["loss"], 0.2)

    def test_a_provider_whose_weights_jump_sends_nothing_and_resumes_without_the_jump(self):
        def jump(loop):
            if loop.own_steps == 21:
                loop.net[0].weight.data.mul_(1e4)

        pause = Pause(10)
        healthy = self.start(script(300, in_step=pause, sync_every=5), 0, of=2)
        always = [(checkpoint, "MIN_SECONDS", 0), (checkpoint, "WRITING_SHARE", 1e9), (checkpoint, "TIME_SHARE", 1e9)]
        in_turn = (checkpoint, "_has_room_for", lambda size: False)
        faulty = self.start(patched(script(300, in_step=jump, sync_every=5), in_turn, *always), 1, of=2)
        faulty.wait_for("Provider 1 has made an absurd update")
        faulty.exit_codes()
        again = self.start(script(300, sync_every=5), 1, of=2)
        again.wait_for("dekuper: step")
        pause.release()
        self.assertLess(self.one_model(healthy, again)[0]["loss"], 0.2)

    def test_a_newcomer_gets_the_model_once_however_slowly_while_the_other_makes_steps(self):
        send, served = wire.Connection.send, Pause(0)

        def send_slowly(connection, header, payloads=()):
            """Sends a byte now and then, until the test lets the weights go."""
            if "peaks" not in header:
                return send(connection, header, payloads)
            stream = connection._stream

            def trickle(data):
                if len(data) < 2**16 or served.is_released():
                    return stream.send(data)
                served.reach()
                time.sleep(0.05)
                return stream.send(data[:1])

            connection._stream = mock.Mock(send=trickle)
            send(connection, header, payloads)
            connection._stream = stream

        connect, agree, is_found = socket.create_connection, syncs.Syncs._agree, Pause(0)

        def connect_late(*args):
            """Rank 1 reaches the other provider only after rank 0 has asked it to agree on that."""
            if os.environ["RANK"] == "1" and not is_found.is_released():
                raise ConnectionRefusedError
            return connect(*args)

        def agree_and_tell(own, *args):
            was_present = bool(own._peers.present)
            verdict = agree(own, *args)
            if was_present:
                is_found.release()
            return verdict

        late = [(socket, "create_connection", connect_late), (syncs.Syncs, "_agree", agree_and_tell)]
        began, made = Pause(3), Pause(60)
        train = script(90, in_step=lambda loop: (began(loop), made(loop)), sync_every=3, **WIDE)
        donor = self.start(patched(impatient(train), (wire.Connection, "send", send_slowly)), 0, of=2, ranks=2)
        began.wait()
        newcomer = self.start(patched(script(90, seed=1, sync_every=3, **WIDE), *late), 1, of=2, ranks=2)
        served.wait()
        began.release()
        made.wait()
        self.assertNotIn("took the model", newcomer.log())
        served.release()
        newcomer.wait_for("provider 1 joins")
        made.release()
        self.one_model(donor, newcomer)
        self.assertEqual(newcomer.log().count("taking the model"), 1, newcomer.log())

    def test_a_provider_that_has_trained_apart_takes_the_model_in_the_middle_of_its_training(self):
        connect, is_mended, pauses = socket.create_connection, Pause(0), [Pause(90), Pause(45)]

        def connect_if_mended(*args):
            if not is_mended.is_released():
                raise ConnectionRefusedError
            return connect(*args)

        trainings = [impatient(script(300, in_step=pause, sync_every=5)) for pause in pauses]
        with mock.patch.object(socket, "create_connection", connect_if_mended):
            ahead, behind = (self.start(train, at, of=2, ranks=2) for at, train in enumerate(trainings))
        for pause in pauses:
            pause.wait()
        is_mended.release()
        behind.wait_for("provider 0 takes part")
        pauses[1].release()
        behind.wait_for("took the model from provider 0")
        pauses[0].release()
        self.assertLess(self.one_model(ahead, behind)[0]["loss"], 0.2)
        self.assertNotIn("took the model", ahead.log())

    def test_with_rare_sparse_syncs_the_delivered_model_is_as_good_as_the_last_local_one(self):
        def note(loop):
            _, x, y = samples(512).tensors
            if loop.own_steps > 0:
                print(
                    "local loss", torch.nn.functional.mse_loss(copy.deepcopy(loop.net).eval()(x), y).item(), flush=True
                )

        train = patched(script(200, in_step=note, rows=512, sync_every=40), (pace, "LINE_SHARE", 0))
        both = [self.start(train, at, of=2) for at in range(2)]
        delivered = self.one_model(*both)[0]["loss"]
        local = [float(re.findall(r"local loss ([\d.e-]+)", provider.log())[-1]) for provider in both]
        self.assertLess(delivered, 1.5 * max(local))

    def test_the_first_lines_say_how_many_syncs_there_will_be(self):
        def until_measured(loop):
            until(lambda: loop._training._syncs._peers.line)

        pause = Pause(0)
        first = self.start(script(60, in_step=until_measured, sync_every=10), 0, of=2)
        other = self.start(script(60, in_step=pause, sync_every=10), 1, of=2)
        first.wait_for("set providers: 1")
        pause.release()
        self.one_model(first, other)
        self.assertIn("expect about 3 syncs, one every 10 steps", first.log())
