import signal
import socket
from contextlib import suppress
from unittest import mock

import dekuper.torch
import torch
from cluster import ClusterTest, Pause, model_digest, without_join_wait
from dekuper.torch import syncs, wire
from regression import signal_at_step, training_script

CONVERGED_LOSS = 0.2
"""A loss below this value shows that training worked. The untrained model has a loss above 2."""


def out_of_memory_at_updates(receive):
    def failing_receive(connection):
        header, payloads = receive(connection)
        if "update" in header:
            raise MemoryError("no room")
        return header, payloads

    return failing_receive


def deaf_until_the_end(joined, deaf):
    """Returns a script whose sync threads get no time during its steps, as in a loop that is shorter than a poll."""

    def train():
        net = torch.nn.Linear(1, 1, bias=False)
        torch.nn.init.zeros_(net.weight)
        optimizer = torch.optim.SGD(net.parameters(), 0.1)
        loop = dekuper.torch.across(net, optimizer, [0], steps=10, sync_every=100)
        for _ in loop:
            if loop.own_steps == 0:
                joined(loop)
                coordinator = loop._training._syncs
                coordinator._peers.lock.acquire()
                deaf(loop)

                def listen_and_wait(*args, coordinator=coordinator):
                    del coordinator._wait_while
                    coordinator._peers.lock.release()
                    return coordinator._wait_while(*args)

                coordinator._wait_while = listen_and_wait
            optimizer.zero_grad()
            net.weight.sum().backward()
            optimizer.step()
        return {"digest": model_digest(net), "weight": net.weight.item()}

    return train


class MultipleProvidersTest(ClusterTest):
    def test_all_ranks_learn_one_model_from_their_own_data_on_the_schedule_of_the_run(self):
        results = self.assert_same_model(
            *(self.start(training_script(120, sync_every=3), index, providers=2, ranks=2) for index in range(2))
        )
        seen = [index for result in results for index in result["seen"]]
        self.assertEqual(len(seen), len(set(seen)))
        self.assertEqual(len(seen), results[0]["steps"] * 2 * 16)
        self.assertGreaterEqual(results[0]["steps"], 120)
        self.assertLess(results[0]["loss"], 2 * CONVERGED_LOSS)
        for result in results:
            self.assertTrue(all(step == scheduled for step, scheduled in result["schedule"]), result["schedule"])

    def test_three_providers_with_different_initial_weights_converge_in_bfloat16(self):
        trainings = [training_script(600, seed=index, dtype=torch.bfloat16, sync_every=5) for index in range(3)]
        results = self.assert_same_model(
            *(self.start(train, index, providers=3) for index, train in enumerate(trainings))
        )
        self.assertLess(results[0]["loss"], CONVERGED_LOSS)

    def test_an_update_is_not_sent_back_to_its_origin(self):
        send = wire.Connection.send

        def send_and_log(connection, header, payloads=()):
            if "update" in header:
                print(f"sent an update of {header['update'][0]}", flush=True)
            send(connection, header, payloads)

        with mock.patch.object(wire.Connection, "send", send_and_log):
            both = [self.start(training_script(200, sync_every=5), index, providers=2) for index in range(2)]
        self.assert_same_model(*both)
        for index, provider in enumerate(both):
            self.assertIn(f"sent an update of {index}.", provider.log())
            self.assertNotIn(f"sent an update of {1 - index}.", provider.log())

    def test_a_slow_provider_does_not_block_a_fast_one(self):
        slow = Pause(0)
        fast = Pause(290)
        both = [
            self.start(training_script(300, on_step=pause, sync_every=5), index, providers=2)
            for index, pause in enumerate((slow, fast))
        ]
        fast.wait()
        fast.release()
        slow.release()
        self.assertLess(self.assert_same_model(*both)[0]["loss"], CONVERGED_LOSS)

    def test_the_final_model_is_the_mean_when_the_steps_end_before_any_news_arrives(self):
        joined, deaf = [Pause(0), Pause(0)], [Pause(0), Pause(0)]
        both = [self.start(deaf_until_the_end(joined[index], deaf[index]), index, providers=2) for index in range(2)]
        for pauses in (joined, deaf):
            for pause in pauses:
                pause.wait()
            for pause in pauses:
                pause.release()
        # Each provider has moved the weight by 10 steps of 0.1. The sum of their updates would be twice as far.
        self.assertAlmostEqual(self.assert_same_model(*both)[0]["weight"], -1, delta=0.05)

    def test_a_newcomer_takes_the_model_from_its_peers_when_the_first_provider_is_killed(self):
        pauses = [Pause(150), Pause(150)]
        first = self.start(
            training_script(500, on_step=signal_at_step(30, signal.SIGKILL), sync_every=5), 0, providers=3
        )
        others = [
            self.start(training_script(500, on_step=pause, sync_every=5), index, providers=3)
            for index, pause in enumerate(pauses, 1)
        ]
        first.exit_codes()
        for pause in pauses:
            pause.wait()
        newcomer = self.start(training_script(500, seed=9), 0, providers=3, disk="empty")
        newcomer.wait_for("dekuper: step")
        for pause in pauses:
            pause.release()
        result = self.assert_same_model(newcomer, *others)[0]
        self.assertIn("took the model from provider", newcomer.log())
        self.assertGreater(result["schedule"][0][1], 150)
        self.assertLess(result["loss"], CONVERGED_LOSS)

    def restart_after_signal(self, number):
        """Sends provider 1 a signal during its step 43, restarts it, and returns the log of the restarted provider."""
        pause = Pause(60)
        survivor = self.start(training_script(200, on_step=pause, sync_every=5), 0, providers=2)
        self.start(training_script(200, on_step=signal_at_step(43, number), sync_every=5), 1, providers=2).exit_codes()
        restarted = self.start(training_script(200, sync_every=5), 1, providers=2)
        restarted.wait_for("dekuper: step")
        pause.release()
        results = self.assert_same_model(survivor, restarted)
        self.assertEqual(sum(result["own"] for result in results), results[0]["steps"])
        return restarted.log()

    def test_sigterm_loses_no_step(self):
        self.assertIn("dekuper: step 44 ", self.restart_after_signal(signal.SIGTERM))

    def test_a_killed_provider_catches_up_by_updates_alone(self):
        self.assertNotIn("took the model", self.restart_after_signal(signal.SIGKILL))

    def test_no_step_is_lost_when_all_providers_stop_and_start_again(self):
        train = training_script(100, on_step=signal_at_step(13, signal.SIGTERM), sync_every=5)
        pause = Pause(0)

        def pause_then_stop(loop):
            pause(loop)
            signal_at_step(7, signal.SIGTERM)(loop)

        late = self.start(training_script(100, on_step=pause_then_stop), 1, providers=2)
        early = self.start(train, 0, providers=2)
        pause.wait()
        self.assertEqual(early.exit_codes(), [143])
        pause.release()
        self.assertEqual(late.exit_codes(), [143])
        results = self.assert_same_model(*(self.start(training_script(100), index, providers=2) for index in range(2)))
        self.assertEqual([result["own"] - len(result["schedule"]) for result in results], [13, 7])

    def test_the_other_providers_take_over_the_steps_of_a_frozen_provider(self):
        pause = Pause(10)

        def train_with_short_timeouts():
            wire.IDLE_TIMEOUT_SECONDS = 2
            syncs.LOST_PEER_GRACE_SECONDS = 0
            return training_script(200, on_step=pause)()

        survivor = self.start(train_with_short_timeouts, 1, providers=2)
        frozen = self.start(training_script(200, on_step=Pause(1)), 0, providers=2)
        pause.wait()
        frozen.signal(signal.SIGSTOP)
        pause.release()
        self.assertGreaterEqual(survivor.results()[0]["own"], 199)

    def test_a_provider_that_fails_to_receive_an_update_exits_with_the_cause(self):
        with mock.patch.object(wire.Connection, "receive", out_of_memory_at_updates(wire.Connection.receive)):
            broken = self.start(training_script(10**6, sync_every=5), 0, providers=2)
        other = self.start(training_script(10**6, sync_every=5), 1, providers=2)
        self.assertEqual(broken.exit_codes(), [1])
        self.assertIn("The syncs of provider 0 have failed: MemoryError('no room')", broken.log())
        other.wait_for("going on without provider 0")

    def test_a_provider_killed_near_the_end_still_gets_the_final_model(self):
        pause = Pause(0)
        survivor = self.start(training_script(40, on_step=pause), 1, providers=2)
        self.start(training_script(40, on_step=signal_at_step(3, signal.SIGKILL)), 0, providers=2).exit_codes()
        survivor.wait_for("going on without provider 0")
        pause.release()
        survivor.wait_for("waiting for provider 0")
        self.assertEqual(
            self.assert_same_model(survivor, self.start(training_script(40), 0, providers=2))[1]["seen"], []
        )

    def test_the_provider_with_more_steps_wins_when_models_have_diverged(self):
        for index, steps in enumerate((50, 90)):
            train = training_script(200, on_step=signal_at_step(steps, signal.SIGTERM), sync_every=5)
            self.start(without_join_wait(train), index, providers=2).exit_codes()
        both = [self.start(training_script(200), index, providers=2) for index in range(2)]
        self.assert_same_model(*both)
        self.assertEqual(["took the model" in provider.log() for provider in both], [True, False])

    def test_a_provider_without_peers_completes_all_steps_alone(self):
        [result] = self.start(without_join_wait(training_script(300, sync_every=5)), 1, providers=2).results()
        self.assertEqual(result["own"], 300)
        self.assertLess(result["loss"], CONVERGED_LOSS)

    def test_a_single_provider_run_resumes_at_two_providers(self):
        self.start(training_script(100, on_step=signal_at_step(40, signal.SIGTERM))).exit_codes()
        results = self.assert_same_model(*(self.start(training_script(100), index, providers=2) for index in range(2)))
        self.assertEqual(results[0]["steps"] - sum(len(result["schedule"]) for result in results), 40)

    def test_another_model_and_stray_bytes_do_not_disturb_a_run(self):
        pause = Pause(5)
        running = self.start(without_join_wait(training_script(20, on_step=pause)), 0, providers=2)
        pause.wait()
        self.start(training_script(20, width=8), 1, providers=2).wait_for("Provider 0 trains another model")
        for data in (b"GET / HTTP/1.1\r\n\r\n", b"\2\0\0\0{}", b"\x11\0\0\0[{},[9999999999]]"):
            with socket.create_connection(("127.0.0.2", self.port)) as stream, suppress(ConnectionResetError):
                stream.sendall(data)
                while stream.recv(4096):
                    pass
        pause.release()
        self.assertEqual(running.results()[0]["steps"], 20)
        self.assertNotIn("Traceback", running.log())
