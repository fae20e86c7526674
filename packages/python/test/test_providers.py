import signal
import socket
from contextlib import suppress
from unittest import mock

import torch
from cluster import ClusterTest, Pause, impatient
from dekuper.torch import syncs, wire
from regression import script, signal_at

LEARNED = 0.2
"""The untrained model has a loss above 2."""


def out_of_memory_at_updates(receive):
    def failing(connection):
        header, payloads = receive(connection)
        if "update" in header:
            raise MemoryError("no room")
        return header, payloads

    return failing


class AtSeveralProviders(ClusterTest):
    def test_all_ranks_learn_one_model_from_their_own_data_on_the_schedule_of_the_run(self):
        results = self.one_model(*(self.start(script(120, sync_every=3), at, of=2, ranks=2) for at in range(2)))
        seen = [index for result in results for index in result["seen"]]
        self.assertEqual(len(seen), len(set(seen)))
        self.assertEqual(len(seen), results[0]["steps"] * 2 * 16)
        self.assertGreaterEqual(results[0]["steps"], 120)
        self.assertLess(results[0]["loss"], 2 * LEARNED)
        for result in results:
            self.assertTrue(all(step == scheduled for step, scheduled in result["schedule"]), result["schedule"])

    def test_three_with_different_initial_weights_in_bfloat16_learn_one_model(self):
        trainings = [script(600, seed=at, dtype=torch.bfloat16, sync_every=5) for at in range(3)]
        results = self.one_model(*(self.start(train, at, of=3) for at, train in enumerate(trainings)))
        self.assertLess(results[0]["loss"], LEARNED)

    def test_an_update_is_not_sent_back_to_its_origin(self):
        send = wire.Connection.send

        def send_and_tell(connection, header, payloads=()):
            if "update" in header:
                print(f"sent an update of {header['update'][0]}", flush=True)
            send(connection, header, payloads)

        with mock.patch.object(wire.Connection, "send", send_and_tell):
            both = [self.start(script(200, sync_every=5), at, of=2) for at in range(2)]
        self.one_model(*both)
        for at, provider in enumerate(both):
            self.assertIn(f"sent an update of {at}.", provider.log())
            self.assertNotIn(f"sent an update of {1 - at}.", provider.log())

    def test_a_fast_provider_goes_on_while_a_slow_one_is_in_a_step(self):
        slow, fast = Pause(0), Pause(290)
        both = [self.start(script(300, in_step=it, sync_every=5), at, of=2) for at, it in enumerate((slow, fast))]
        fast.wait()
        fast.release()
        slow.release()
        self.assertLess(self.one_model(*both)[0]["loss"], LEARNED)

    def test_a_newcomer_takes_the_model_from_its_peers_when_the_first_provider_is_killed(self):
        pauses = [Pause(150), Pause(150)]
        first = self.start(script(500, in_step=signal_at(30, signal.SIGKILL), sync_every=5), 0, of=3)
        others = [self.start(script(500, in_step=it, sync_every=5), at, of=3) for at, it in enumerate(pauses, 1)]
        first.exit_codes()
        for pause in pauses:
            pause.wait()
        newcomer = self.start(script(500, seed=9), 0, of=3, disk="empty")
        newcomer.wait_for("dekuper: step")
        for pause in pauses:
            pause.release()
        result = self.one_model(newcomer, *others)[0]
        self.assertIn("took the model from provider", newcomer.log())
        self.assertGreater(result["schedule"][0][1], 150)
        self.assertLess(result["loss"], LEARNED)

    def restarted_after(self, number):
        """Ends provider 1 in its step 43, and starts it again. Returns the log of that start."""
        pause = Pause(60)
        survivor = self.start(script(200, in_step=pause, sync_every=5), 0, of=2)
        self.start(script(200, in_step=signal_at(43, number), sync_every=5), 1, of=2).exit_codes()
        again = self.start(script(200, sync_every=5), 1, of=2)
        again.wait_for("dekuper: step")
        pause.release()
        results = self.one_model(survivor, again)
        self.assertEqual(sum(result["own"] for result in results), results[0]["steps"])
        return again.log()

    def test_sigterm_loses_no_step(self):
        self.assertIn("dekuper: step 44 ", self.restarted_after(signal.SIGTERM))

    def test_a_killed_provider_catches_up_by_updates_alone(self):
        self.assertNotIn("took the model", self.restarted_after(signal.SIGKILL))

    def test_no_step_is_lost_when_all_providers_stop_and_start_again(self):
        train = script(100, in_step=signal_at(13, signal.SIGTERM), sync_every=5)
        pause = Pause(0)
        late = self.start(script(100, in_step=lambda loop: (pause(loop), signal_at(7, signal.SIGTERM)(loop))), 1, of=2)
        early = self.start(train, 0, of=2)
        pause.wait()
        self.assertEqual(early.exit_codes(), [143])
        pause.release()
        self.assertEqual(late.exit_codes(), [143])
        results = self.one_model(*(self.start(script(100), at, of=2) for at in range(2)))
        self.assertEqual([result["own"] - len(result["schedule"]) for result in results], [13, 7])

    def test_the_others_make_the_steps_of_one_whose_connections_stand_still(self):
        pause = Pause(10)

        def survive():
            wire.SILENCE_SECONDS, syncs.LINGER_SECONDS = 2, 0
            return script(200, in_step=pause)()

        survivor, frozen = self.start(survive, 1, of=2), self.start(script(200, in_step=Pause(1)), 0, of=2)
        pause.wait()
        frozen.signal(signal.SIGSTOP)
        pause.release()
        self.assertGreaterEqual(survivor.results()[0]["own"], 199)

    def test_one_that_cannot_take_an_update_ends_with_the_cause(self):
        with mock.patch.object(wire.Connection, "receive", out_of_memory_at_updates(wire.Connection.receive)):
            broken = self.start(script(10**6, sync_every=5), 0, of=2)
        other = self.start(script(10**6, sync_every=5), 1, of=2)
        self.assertEqual(broken.exit_codes(), [1])
        self.assertIn("The syncs of provider 0 have failed: MemoryError('no room')", broken.log())
        other.wait_for("going on without provider 0")

    def test_one_that_is_killed_near_the_end_still_gets_the_final_model(self):
        pause = Pause(0)
        survivor = self.start(script(40, in_step=pause), 1, of=2)
        self.start(script(40, in_step=signal_at(3, signal.SIGKILL)), 0, of=2).exit_codes()
        survivor.wait_for("going on without provider 0")
        pause.release()
        survivor.wait_for("waiting for provider 0")
        self.assertEqual(self.one_model(survivor, self.start(script(40), 0, of=2))[1]["seen"], [])

    def test_of_two_that_trained_apart_the_one_with_more_steps_prevails(self):
        for at, steps in enumerate((50, 90)):
            train = script(200, in_step=signal_at(steps, signal.SIGTERM), sync_every=5)
            self.start(impatient(train), at, of=2).exit_codes()
        both = [self.start(script(200), at, of=2) for at in range(2)]
        self.one_model(*both)
        self.assertEqual(["took the model" in provider.log() for provider in both], [True, False])

    def test_one_that_finds_nobody_ends_after_the_steps_of_the_run(self):
        [result] = self.start(impatient(script(300, sync_every=5)), 1, of=2).results()
        self.assertEqual(result["own"], 300)
        self.assertLess(result["loss"], LEARNED)

    def test_a_run_of_one_provider_goes_on_at_two(self):
        self.start(script(100, in_step=signal_at(40, signal.SIGTERM))).exit_codes()
        results = self.one_model(*(self.start(script(100), at, of=2) for at in range(2)))
        self.assertEqual(results[0]["steps"] - sum(len(result["schedule"]) for result in results), 40)

    def test_another_model_and_stray_bytes_do_not_disturb_a_run(self):
        pause = Pause(5)
        running = self.start(impatient(script(20, in_step=pause)), 0, of=2)
        pause.wait()
        self.start(script(20, width=8), 1, of=2).wait_for("Provider 0 trains another model")
        for data in (b"GET / HTTP/1.1\r\n\r\n", b"\2\0\0\0{}", b"\x11\0\0\0[{},[9999999999]]"):
            with socket.create_connection(("127.0.0.2", self.port)) as stream, suppress(ConnectionResetError):
                stream.sendall(data)
                while stream.recv(4096):
                    pass
        pause.release()
        self.assertEqual(running.results()[0]["steps"], 20)
        self.assertNotIn("Traceback", running.log())
