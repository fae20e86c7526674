"""Runs both sides of dekuper.pool as programs, between a trainer's calls and mocks of vLLM, all on loopback."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from shutil import rmtree
from urllib.parse import urlencode

POOL = [sys.executable, "-B", "-m", "dekuper.pool"]
PATIENCE = 120


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def until(what, holds):
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise AssertionError(f"Timed out waiting for {what}.")
        time.sleep(0.02)


def call(port, method, path, body=None):
    with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body)
        response = connection.getresponse()
        return response.status, response.read().decode()


def checksum(path):
    with path.open("rb") as file:
        value = 0
        while piece := file.read(2**20):
            value = zlib.crc32(piece, value)
        return value


class Vllm(BaseHTTPRequestHandler):
    """Answers like vLLM 0.35. A completion tells what the adapter's file holds at that moment."""

    def answer(self, server, request):
        name = request.get("lora_name")
        if self.path == "/health":
            server.gates["health"].wait()
            return 200, ""
        if server.needs_key:
            return 401, {"error": "Unauthorized"}
        if self.path == "/v1/models":
            return 200, {"data": [{"id": one} for one in ["base", *server.adapters]]}
        if self.path == "/metrics":
            return 200, '# HELP vllm:kv_cache_usage_perc\nvllm:kv_cache_usage_perc{engine="0"} 0.5\n'
        if self.path == "/v1/load_lora_adapter":
            server.gates["load"].wait()
            if name in server.adapters or name in server.refused:
                return 400, {"error": f"cannot load {name}"}
            server.adapters[name] = Path(request["lora_path"])
            server.loads.append(name)
            return 200, "Success"
        if self.path == "/v1/unload_lora_adapter":
            return (200, "Success") if server.adapters.pop(name, None) else (404, {})
        if self.path != "/v1/completions" or request["model"] not in server.adapters:
            return 404, {}
        folder = server.adapters[request["model"]]
        server.requests.append(request)
        server.gates["completion"].wait()
        return request.get("status", 200), {"weights": (folder / "weights").read_text(), "port": server.server_port}

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        self.server.paths.append(self.path)
        with suppress(OSError):
            status, answer = self.answer(self.server, request)
            self.send_response(status)
            self.end_headers()
            self.wfile.write((answer if isinstance(answer, str) else json.dumps(answer)).encode())

    do_GET = do_POST

    def log_message(self, *_):
        pass


class Side:
    """One side of the pool, around a command that only waits."""

    def __init__(self, test, *arguments):
        self.scratch = test.folder()
        self.log_file = test.folder() / "log"
        with self.log_file.open("w") as log:
            self.process = subprocess.Popen(
                [*POOL, *arguments, "--", "sh", "-c", "echo begun; exec sleep 1000"],
                stdout=subprocess.PIPE,
                stderr=log,
                env={**os.environ, "TMPDIR": str(self.scratch)},
            )
        test.addCleanup(self.stop)
        test.assertEqual(self.process.stdout.readline(), b"begun\n", self.log())

    def log(self):
        return self.log_file.read_text()

    def until_logged(self, pattern):
        until(pattern, lambda: re.search(pattern, self.log()))

    def stop(self):
        if self.process.returncode is None:
            self.process.kill()
            self.process.communicate()  # The pool holds the pipe until it has ended too.

    def peak_mib(self):
        """Finds the pool's process by the pipe that it shares with the command."""
        pipe = os.readlink(f"/proc/{self.process.pid}/fd/1")
        for link in Path("/proc").glob("[0-9]*/fd/1"):
            with suppress(OSError):
                if os.readlink(link) == pipe and link.parts[2] != str(self.process.pid):
                    return int(re.search(r"VmHWM:\s*(\d+)", (link.parent.parent / "status").read_text())[1]) / 1024


class Replica:
    def __init__(self, test):
        self.test, self.port = test, free_port()
        self.name = f"127.0.0.1:{self.port}"

    def start(self, refused=(), needs_key=False, port=None):
        self.vllm = vllm = ThreadingHTTPServer(("127.0.0.1", 0), Vllm)
        vllm.adapters, vllm.loads, vllm.requests, vllm.paths, vllm.refused = {}, [], [], [], refused
        vllm.needs_key = needs_key
        vllm.gates = {name: threading.Event() for name in ("health", "load", "completion")}
        for gate in vllm.gates.values():
            gate.set()
            self.test.addCleanup(gate.set)
        threading.Thread(target=vllm.serve_forever, args=(0.02,), daemon=True).start()
        self.test.addCleanup(vllm.server_close)
        self.test.addCleanup(vllm.shutdown)
        self.side = Side(self.test, "serve", "--port", str(port or vllm.server_port), "--listen", self.name)
        return self


class PoolTest(unittest.TestCase):
    def setUp(self):
        self.share, self.port = self.folder(), free_port()
        self.threads = ThreadPoolExecutor(8)
        self.addCleanup(self.threads.shutdown)

    def folder(self):
        path = tempfile.mkdtemp()
        self.addCleanup(rmtree, path)
        return Path(path)

    def connect(self, *replicas, timeout=PATIENCE):
        options = ["--share", str(self.share), "--port", str(self.port), "--timeout", str(timeout)]
        self.trainer = Side(self, "connect", *(one.name for one in replicas), *options)
        for one in replicas:
            if hasattr(one, "side"):
                self.trainer.until_logged(f"{one.name} has joined")

    def started(self, count):
        replicas = [Replica(self).start() for _ in range(count)]
        self.connect(*replicas)
        return replicas

    def post(self, path, **body):
        return call(self.port, "POST", path, body)

    def load(self, name, weights=None):
        (self.share / name).mkdir(exist_ok=True)
        (self.share / name / "weights").write_text(weights or f"of {name}")
        return self.post("/v1/load_lora_adapter", lora_name=name, lora_path=str(self.share / name))

    def unload(self, name):
        self.assertEqual(self.post("/v1/unload_lora_adapter", lora_name=name)[0], 200)
        rmtree(self.share / name)

    def complete(self, model):
        status, text = self.post("/v1/completions", model=model)
        self.assertEqual(status, 200, text)
        return json.loads(text)


class Adapters(PoolTest):
    def test_each_server_gets_the_folder_and_a_share_of_the_requests(self):
        replicas = self.started(2)
        (self.share / "v1/deep").mkdir(parents=True)
        (self.share / "v1/deep/empty ü").touch()
        self.assertEqual(self.load("v1")[0], 200)
        self.assertEqual({self.complete("v1")["weights"] for _ in range(4)}, {"of v1"})
        for one in replicas:
            self.assertEqual(len(one.vllm.requests), 2)
            self.assertIn(one.side.scratch, one.vllm.adapters["v1"].parents)
            self.assertTrue((one.vllm.adapters["v1"] / "deep/empty ü").is_file())

    def test_the_trainer_goes_on_during_a_transfer_and_only_requests_for_that_adapter_wait(self):
        [replica] = self.started(1)
        self.load("v1")
        replica.vllm.gates["load"].clear()
        self.assertEqual([self.post("/pause?mode=keep")[0], self.load("v2")[0]], [200, 200])
        rmtree(self.share / "v2")
        waiting = self.threads.submit(self.complete, "v2")
        self.assertEqual(self.complete("v1")["weights"], "of v1")
        self.assertFalse(waiting.done())
        replica.vllm.gates["load"].set()
        self.assertEqual(waiting.result()["weights"], "of v2")
        self.assertNotIn("/pause?mode=keep", replica.vllm.paths)

    def test_an_unloaded_adapter_leaves_the_server_and_its_disk(self):
        [replica] = self.started(1)
        self.load("v1")
        folder = replica.vllm.adapters["v1"]
        self.unload("v1")
        until("the removal", lambda: not replica.vllm.adapters and not folder.exists())
        self.assertEqual(self.post("/v1/completions", model="v1")[0], 404)

    def test_a_refusal_of_all_servers_reaches_the_trainer(self):
        self.connect(Replica(self).start(refused=["v1", "v3"]))
        self.assertEqual(self.load("v1"), (400, '{"error": "cannot load v1"}'))
        self.assertEqual([self.load("v2")[0], self.load("v3")[0]], [200, 200])
        self.assertEqual(self.post("/v1/completions", model="v3"), (400, '{"error": "cannot load v3"}'))

    def test_a_server_that_refuses_an_adapter_gets_no_requests_for_it(self):
        good, bad = Replica(self).start(), Replica(self).start(refused=["v1"])
        self.connect(bad, good)
        self.assertEqual(self.load("v1")[0], 200)
        self.assertEqual({self.complete("v1")["port"] for _ in range(3)}, {good.vllm.server_port})
        self.trainer.until_logged(f"{bad.name} has refused v1: 400")

    @unittest.skipUnless(sys.platform == "linux", "reads /proc")
    def test_a_large_folder_needs_little_memory(self):
        [replica] = self.started(1)
        (self.share / "v1").mkdir()
        with (self.share / "v1/large").open("wb") as file:
            file.writelines(bytes([at]) * (2**20 + 1) for at in range(128))
        self.load("v1")
        self.assertEqual(checksum(replica.vllm.adapters["v1"] / "large"), checksum(self.share / "v1/large"))
        self.assertLess(max(self.trainer.peak_mib(), replica.side.peak_mib()), 64)


class Losses(PoolTest):
    def test_the_log_says_once_why_each_server_has_never_joined(self):
        absent, locked, elsewhere = Replica(self), Replica(self).start(needs_key=True), Replica(self)
        elsewhere.start(port=free_port())
        names = [one.name for one in (absent, locked, elsewhere)]
        self.trainer = Side(self, "connect", *names, "--share", str(self.share), "--port", str(self.port))
        for name, cause in zip(names, ("Connection refused", "remove --api-key", "nothing listens on port")):
            self.trainer.until_logged(f"waiting for {name}: .*{cause}")
        until("more checks", lambda: locked.vllm.paths.count("/v1/models") >= 3)
        locked.vllm.needs_key = False
        self.trainer.until_logged(f"{locked.name} has joined")
        self.assertEqual(self.trainer.log().count("waiting for"), 3, self.trainer.log())

    def test_a_late_server_gets_the_newest_adapter_first_and_older_ones_on_demand(self):
        early, late = Replica(self).start(), Replica(self)
        self.connect(early, late)
        for name in ("v1", "v2", "v3"):
            self.load(name)
        late.start()
        self.trainer.until_logged(f"{late.name} has joined with v3")
        self.assertEqual([self.complete("v2")["weights"] for _ in range(2)], ["of v2"] * 2)
        self.assertEqual(late.vllm.loads, ["v3", "v2"])

    def test_a_request_outlasts_its_only_server_and_the_unload_of_its_adapter(self):
        [replica] = self.started(1)
        self.load("v1")
        replica.vllm.gates["completion"].clear()
        waiting = self.threads.submit(self.complete, "v1")
        until("the request", lambda: replica.vllm.requests)
        self.load("v2")
        self.unload("v1")
        replica.side.stop()
        until("the loss", lambda: call(self.port, "GET", "/health")[0] == 503)
        replica.start()
        self.assertEqual(waiting.result(), {"weights": "of v1", "port": replica.vllm.server_port})
        until("the unload", lambda: list(replica.vllm.adapters) == ["v2"])

    def test_the_requests_of_a_silent_server_go_to_another_and_it_may_return(self):
        silent, other = Replica(self).start(), Replica(self)
        self.connect(silent, other, timeout=1)
        self.load("v1")
        silent.vllm.gates["completion"].clear()
        waiting = self.threads.submit(self.complete, "v1")
        until("the request", lambda: silent.vllm.requests)
        silent.vllm.gates["health"].clear()
        other.start()
        self.assertEqual(waiting.result()["port"], other.vllm.server_port)
        silent.vllm.gates["health"].set()
        self.trainer.until_logged(f"lost {silent.name}(.|\n)*{silent.name} has joined with v1")

    def test_a_server_that_restarts_behind_its_pool_gets_the_adapter_again(self):
        [replica] = self.started(1)
        self.load("v1")
        replica.vllm.adapters.clear()
        self.assertEqual(self.complete("v1")["weights"], "of v1")

    def test_a_restarted_trainer_replaces_the_adapters_of_its_earlier_attempt(self):
        [replica] = self.started(1)
        self.load("v1", "before")
        self.load("v2")
        replica.vllm.gates["completion"].clear()
        orphan = self.threads.submit(self.complete, "v2")
        until("the request", lambda: replica.vllm.requests)
        folder = replica.vllm.adapters["v2"]
        self.trainer.stop()
        self.assertIsNotNone(orphan.exception())
        self.connect(replica)
        self.assertEqual(self.load("v1", "after")[0], 200)
        self.assertEqual((list(replica.vllm.adapters), folder.exists()), (["v1"], True))
        replica.vllm.gates["completion"].set()
        self.assertEqual(self.complete("v1")["weights"], "after")
        until("the removal", lambda: not folder.exists())

    def test_a_request_that_always_fails_gets_its_error(self):
        [replica] = self.started(1)
        self.load("v1")
        for status, attempts in ((400, 1), (500, 3)):
            replica.vllm.requests.clear()
            self.assertEqual(self.post("/v1/completions", model="v1", status=status)[0], status)
            self.assertEqual(len(replica.vllm.requests), attempts)


class Routes(PoolTest):
    def test_requests_to_a_server_share_its_connections(self):
        (replica,) = self.started(1)
        for _ in range(20):
            self.assertEqual(call(self.port, "GET", "/v1/models")[0], 200)
        # This table also lists the connections that were closed a moment ago.
        rows = [line.split()[1:3] for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        ours = {frozenset(ends) for ends in rows if any(end.endswith(f":{replica.port:04X}") for end in ends)}
        self.assertLess(len(ours), 10)

    def test_metrics_list_every_server(self):
        lines = [f'vllm:kv_cache_usage_perc{{server="{one.name}",engine="0"}} 0.5\n' for one in self.started(2)]
        self.assertEqual(call(self.port, "GET", "/metrics"), (200, "".join(lines)))

    def test_full_weights_are_refused_with_the_reason(self):
        self.connect(Replica(self))
        self.assertEqual([call(self.port, "GET", "/get_world_size")[0], self.post("/update_weights")[0]], [501, 501])
        self.assertIn("only as LoRA adapters", self.trainer.log())

    def test_nothing_outside_the_shared_folder_is_sent(self):
        [replica] = self.started(1)
        private = self.folder()
        (private / "key").write_text("private")
        (self.share / "folder-link").symlink_to(private)
        (self.share / "v1").mkdir()
        (self.share / "v1/file-link").symlink_to(private / "key")
        for path in (private, self.share / ".." / private.name, self.share / "folder-link", self.share / "v1"):
            status, text = self.post("/v1/load_lora_adapter", lora_name="v1", lora_path=str(path))
            self.assertEqual((status, "outside the shared folder" in text), (400, True), path)
        for body in ("", "[]", "{}", json.dumps({"lora_name": "v1", "lora_path": str(self.share / "none")})):
            self.assertEqual(call(self.port, "POST", "/v1/load_lora_adapter", body)[0], 400, body)
        self.assertEqual(replica.vllm.loads, [])

    def test_a_bad_stream_leaves_no_file_at_the_server(self):
        replica = Replica(self).start()
        outside = replica.side.scratch / "outside"
        route = "/dekuper/adapter?" + urlencode({"version": "1", "load": '{"lora_name": "v1"}'})
        for path, size in (("../../outside", 1), (str(outside), 1), ("", 1), ("short", 2), ("a", -1), ("a", "1")):
            stream = json.dumps({"path": path, "size": size}) + "\nx"
            self.assertEqual(call(replica.port, "PUT", route, stream)[0], 400, stream)
        self.assertEqual([path for path in replica.side.scratch.rglob("*") if path.is_file()], [])
        self.assertEqual(replica.vllm.loads, [])


class Command(PoolTest):
    def run_pool(self, *arguments, **env):
        env = {**os.environ, "TMPDIR": str(self.share), **env}
        return subprocess.run([*POOL, *arguments], capture_output=True, text=True, env=env, check=False)

    def serve(self, *command, **env):
        return self.run_pool(
            "serve", "--port", str(free_port()), "--listen", f"127.0.0.1:{self.port}", "--", *command, **env
        )

    def test_the_command_keeps_its_arguments_and_its_end_and_nothing_stays_behind(self):
        ended = self.serve("sh", "-c", 'echo "$@"; exit 7', "sh", "--port", "--")
        self.assertEqual((ended.returncode, ended.stdout, ended.stderr), (7, "--port --\n", ""))
        self.assertEqual(self.serve("sh", "-c", "kill -PIPE $$").returncode, -signal.SIGPIPE)
        self.assertEqual(self.serve("no-such-program").returncode, 127)
        self.assertEqual(list(self.share.iterdir()), [])

    def test_the_pool_serves_while_the_command_handles_a_signal_to_all_processes(self):
        script = f"""
import http.client, os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.killpg(0, signal.SIGTERM)
signal.sigwait([signal.SIGTERM])
connection = http.client.HTTPConnection("127.0.0.1", {self.port})
connection.request("POST", "/resume")
print(connection.getresponse().status)
"""
        line = ["connect", Replica(self).name, "--share", ".", "--port", str(self.port), "--", sys.executable, "-c"]
        env = {**os.environ, "TMPDIR": str(self.share)}
        self.assertEqual(subprocess.check_output([*POOL, *line, script], start_new_session=True, env=env), b"200\n")

    def test_only_the_first_worker_has_a_pool(self):
        with socket.create_server(("127.0.0.1", self.port)):
            self.assertEqual(self.serve("true", NODE_RANK="1").returncode, 0)
            self.assertIn(f"cannot listen on 127.0.0.1:{self.port}", self.serve("true", NODE_RANK="0").stderr)

    def test_a_mistake_in_the_line_is_explained(self):
        members = "trainer,rollouts-0,rollout-big-0"
        for line, env, message in (
            ("connect rollout --share . -- true", {"DEKUPER_MEMBERS": members}, f"its members are {members}"),
            ("connect rollout --share . -- true", {"DEKUPER_MEMBERS": ""}, "no run with roles"),
            ("connect 127.0.0.1:x --share . -- true", {}, "expected a port"),
            ("connect 127.0.0.1:1 --share . --timeout 0 -- true", {}, "expected seconds above 0"),
            ("serve", {}, "expected a command after --"),
        ):
            ended = self.run_pool(*line.split(), **env)
            self.assertEqual((ended.returncode, message in ended.stderr), (2, True), ended.stderr)


if __name__ == "__main__":
    unittest.main()
