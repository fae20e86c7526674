import os
import signal
import socket
import tempfile
from unittest import mock

import torch.distributed as dist
from cluster import WAIT_TIMEOUT_SECONDS, ClusterTest
from regression import signal_at_step, training_script


class SingleProviderTest(ClusterTest):
    @mock.patch.dict(os.environ, DEKUPER_COMMIT_SOCKET="")
    def test_the_weights_are_those_of_a_plain_loop_and_no_socket_opens(self):
        with mock.patch.object(socket, "socket", side_effect=AssertionError):
            plain = self.start(training_script(30, rows=200, plain=True), providers=0)
            self.assert_same_model(
                plain, self.start(training_script(30, rows=200), providers=0), self.start(training_script(30, rows=200))
            )

    def test_sigterm_on_one_rank_stops_all_ranks_and_resuming_gives_identical_weights(self):
        options = {"rows": 400, "accumulate": 2, "workers": 1}
        stop = signal_at_step(9, signal.SIGTERM)

        def stop_rank_one(loop):
            if dist.get_rank() == 1:
                stop(loop)

        stopped = self.start(training_script(20, on_step=stop_rank_one, **options), ranks=2)
        self.assertEqual(stopped.exit_codes(), [143, 143], stopped.log())
        self.assertIn("saved at step 9 ", stopped.log())
        resumed = self.start(training_script(20, **options), ranks=2).results()[0]
        uninterrupted = self.start(training_script(20, **options), ranks=2, disk="other").results()[0]
        self.assertEqual((resumed["digest"], len(resumed["schedule"])), (uninterrupted["digest"], 11))

    def test_the_first_step_is_saved_at_once(self):
        self.start(training_script(20, on_step=signal_at_step(2, signal.SIGKILL))).exit_codes()
        self.assertEqual(self.start(training_script(20)).results()[0]["schedule"][0], (1, 1))

    def test_the_agent_is_notified_of_a_checkpoint(self):
        with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as agent:
            agent.bind(f"{folder}/agent")
            agent.listen()
            agent.settimeout(WAIT_TIMEOUT_SECONDS)
            with mock.patch.dict(os.environ, DEKUPER_COMMIT_SOCKET=f"{folder}/agent"):
                training = self.start(training_script(20, on_step=signal_at_step(2, signal.SIGKILL)))
            with agent.accept()[0] as request:
                self.assertEqual(request.recv(64), b"saved\n")
                os.remove(f"{folder}/agent")
            training.exit_codes()

    def test_a_finished_training_is_not_repeated(self):
        first = self.start(training_script(5))
        first.results()
        self.assertEqual(self.assert_same_model(first, self.start(training_script(5)))[1]["seen"], [])

    def test_the_checkpoint_of_another_model_is_refused(self):
        self.start(training_script(5)).results()
        self.start(training_script(5, width=8)).wait_for("The model does not fit")
