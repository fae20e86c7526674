import os
import signal
import socket
import tempfile
from unittest import mock

import torch.distributed as dist
from cluster import PATIENCE_SECONDS, ClusterTest
from regression import script, signal_at


class AtOneProvider(ClusterTest):
    @mock.patch.dict(os.environ, DEKUPER_COMMIT_SOCKET="")
    def test_the_weights_are_those_of_a_plain_loop_and_no_socket_opens(self):
        with mock.patch.object(socket, "socket", side_effect=AssertionError):
            plain = self.start(script(30, rows=200, plain=True), of=0)
            self.one_model(plain, self.start(script(30, rows=200), of=0), self.start(script(30, rows=200)))

    def test_sigterm_at_one_rank_stops_all_and_the_next_start_ends_with_the_same_bits(self):
        options = {"rows": 400, "accumulate": 2, "workers": 1}
        stop = signal_at(9, signal.SIGTERM)
        stopped = self.start(script(20, in_step=lambda loop: dist.get_rank() == 1 and stop(loop), **options), ranks=2)
        self.assertEqual(stopped.exit_codes(), [143, 143], stopped.log())
        self.assertIn("saved at step 9 ", stopped.log())
        resumed = self.start(script(20, **options), ranks=2).results()[0]
        whole = self.start(script(20, **options), ranks=2, disk="other").results()[0]
        self.assertEqual((resumed["digest"], len(resumed["schedule"])), (whole["digest"], 11))

    def test_the_first_step_is_saved_at_once(self):
        self.start(script(20, in_step=signal_at(2, signal.SIGKILL))).exit_codes()
        self.assertEqual(self.start(script(20)).results()[0]["schedule"][0], (1, 1))

    def test_the_agent_hears_of_a_save(self):
        with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as agent:
            agent.bind(f"{folder}/agent")
            agent.listen()
            agent.settimeout(PATIENCE_SECONDS)
            with mock.patch.dict(os.environ, DEKUPER_COMMIT_SOCKET=f"{folder}/agent"):
                training = self.start(script(20, in_step=signal_at(2, signal.SIGKILL)))
            with agent.accept()[0] as request:
                self.assertEqual(request.recv(64), b"saved\n")
                os.remove(f"{folder}/agent")
            training.exit_codes()

    def test_a_finished_training_is_not_repeated(self):
        (first := self.start(script(5))).results()
        self.assertEqual(self.one_model(first, self.start(script(5)))[1]["seen"], [])

    def test_the_checkpoint_of_another_model_is_refused(self):
        self.start(script(5)).results()
        self.start(script(5, width=8)).wait_for("The model does not fit")
