"""The pool's side beside the trainer, which looks like one vLLM server.

A request reaches a server only after the adapter that it names, and is repeated elsewhere if that server is lost.
Loads and unloads change only the list of adapters here. A thread for each server then brings that server in line with
the list, so the trainer does not wait for a transfer, and newcomers, restarted servers and a restarted trainer need
no steps of their own. One condition guards all state, and is never held during a call.
"""

from __future__ import annotations

import json
import os
import re
import threading
import time
import uuid
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlencode

from dekuper.pool._folders import PackedFolder
from dekuper.pool._http import ADAPTER, FAULTS, HELD, LOAD, UNLOAD, Address, Answer, Client, Request, json_object, log

_CHECK_SECONDS = 1.0
# How often a request may fail at servers that seem healthy. The request itself may be the cause.
_ATTEMPTS = 3
_MAX_CAUSES = 20
# The POST routes that leave a server unchanged, so that any one server can answer them, even twice.
_STATELESS = ("/v1/", "/inference/", "/tokenize", "/detokenize")


@dataclass(eq=False)
class _Adapter:
    name: str
    load: str  # the trainer's request
    files: PackedFolder
    # Tells it from others of its name, such as that of a trainer before its restart.
    version: str = field(default_factory=lambda: uuid.uuid4().hex)
    is_accepted: bool = False
    is_unloaded: bool = False
    refusals: dict[str, Answer] = field(default_factory=dict)  # by server


@dataclass(eq=False)
class _Server:
    name: str
    client: Client
    is_alive: bool = False
    has_joined: bool = False
    causes: set[str] = field(default_factory=set)  # why it is absent, as far as the log has said
    held: dict[str, str] = field(default_factory=dict)  # versions, by name
    # The models of the requests that are assigned to it, oldest first.
    requests: list[str] = field(default_factory=list)
    assigned_at: float = 0
    changed_at: float = 0


class Front:
    def __init__(self, servers: Mapping[str, Address], share: Path, scratch: Path, timeout: float) -> None:
        self._share, self._scratch, self._timeout = Path(os.path.realpath(share)), scratch, timeout
        self._servers = [_Server(name, Client(at, timeout, keeps_alive=True)) for name, at in servers.items()]
        self._adapters: dict[str, _Adapter] = {}  # oldest first
        self._open_requests: Counter[str] = Counter()  # by model
        self._state = threading.Condition()
        for server in self._servers:
            for duty in (self._watch, self._update):
                threading.Thread(target=duty, args=(server,), daemon=True).start()

    def route(self, request: Request) -> Answer:
        method, route, body = request.command, request.route, request.body()
        if route == "/health":
            return Answer(200 if any(server.has_joined for server in self._servers) else 503)
        if route == "/metrics":
            return self._metrics()
        if route in ("/pause", "/resume"):
            # A pause protects requests from weights that change in place. Adapters do not, so servers keep working.
            return Answer(200, json.dumps({"status": f"{route[1:]}d"}).encode())
        if (method, route) == ("POST", LOAD):
            return self._load(json_object(body))
        if (method, route) == ("POST", UNLOAD):
            return self._unload(str(json_object(body).get("lora_name")))
        if method == "POST" and route.startswith(_STATELESS):
            return self._forward(method, request.path, body, str(json_object(body).get("model")))
        # TRL asks for the world size just before it waits for the servers in NCCL.
        if method == "GET" and route != "/get_world_size":
            return self._forward(method, request.path, None, "")
        message = f"{method} {route} is not supported: weights travel only as LoRA adapters, with vLLM's --enable-lora"
        log(message)
        return Answer.error(501, message)

    def _load(self, load: dict[str, object]) -> Answer:
        name, path = load.get("lora_name"), load.get("lora_path")
        if not (name and path and isinstance(name, str) and isinstance(path, str)):
            raise ValueError("expected lora_name and lora_path")
        adapter = _Adapter(name, json.dumps(load), PackedFolder(Path(path), self._share, self._scratch))
        with self._state:
            # Until the servers have taken an adapter, the trainer waits for their verdict, and sees a wrong setting.
            is_proven = any(one.is_accepted for one in self._adapters.values())
            self._adapters.pop(name, None)
            self._adapters[name] = adapter
            self._state.notify_all()
            while not (is_proven or adapter.is_accepted) and self._adapters.get(name) is adapter:
                if refusal := self._refusal_of_all(adapter):
                    del self._adapters[name]
                    self._state.notify_all()
                    return refusal
                self._state.wait()
        return Answer(200, b"{}")

    def _unload(self, name: str) -> Answer:
        with self._state:
            if name not in self._adapters:
                return Answer.error(404, f"no adapter {name} is loaded")
            self._adapters[name].is_unloaded = True
            self._forget_if_unused(name)
        return Answer(200, b"{}")

    def _forget_if_unused(self, name: str) -> None:
        """An unloaded adapter stays while a request names it, because that request may have to be repeated."""
        if name in self._adapters and self._adapters[name].is_unloaded and not self._open_requests[name]:
            del self._adapters[name]
            self._state.notify_all()

    def _refusal_of_all(self, adapter: _Adapter) -> Answer | None:
        refusals = [adapter.refusals.get(server.name) for server in self._servers if server.is_alive]
        return refusals[0] if refusals and all(refusals) else None

    def _forward(self, method: str, path: str, body: bytes | None, model: str) -> Answer:
        with self._state:
            self._open_requests[model] += 1
        try:
            failures = 0
            while True:
                server = self._assign(model)
                if isinstance(server, Answer):
                    return server
                try:
                    answer = server.client.call(method, path, body)
                except FAULTS as error:
                    answer = Answer.error(502, f"{server.name}: {error}")
                with self._state:
                    server.requests.remove(model)
                    if answer.status == 404 and model in self._adapters:
                        server.held.pop(model, None)  # It has restarted since its last health check.
                        self._state.notify_all()
                    elif answer.status < 500:
                        return answer
                    elif not server.has_joined:
                        continue
                failures += 1
                if failures == _ATTEMPTS:
                    return answer
                # A dying server answers with errors. Its next health check takes it out.
                time.sleep(2 * _CHECK_SECONDS)
        finally:
            with self._state:
                self._open_requests -= Counter([model])
                self._forget_if_unused(model)

    def _assign(self, model: str) -> _Server | Answer:
        """Chooses the least busy server, and waits until it has the model.

        Choosing among those that already have it would give a whole step's requests to the first that does.
        """

        def can_serve(server: _Server) -> bool:
            adapter = self._adapters.get(model)
            return server.has_joined and (adapter is None or server.name not in adapter.refusals)

        with self._state:
            while True:
                if servers := list(filter(can_serve, self._servers)):
                    server = min(servers, key=lambda one: (len(one.requests), one.assigned_at))
                    server.requests.append(model)
                    server.assigned_at = time.monotonic()
                    # Each notification wakes all waiting requests, and there may be hundreds.
                    if self._lacks(server, model) and server.requests.count(model) == 1:
                        self._state.notify_all()
                    while can_serve(server) and self._lacks(server, model):
                        self._state.wait()
                    if can_serve(server):
                        return server
                    server.requests.remove(model)
                elif model in self._adapters and (refusal := self._refusal_of_all(self._adapters[model])):
                    return refusal
                else:
                    self._state.wait()

    def _lacks(self, server: _Server, model: str) -> bool:
        return model in self._adapters and server.held.get(model) != self._adapters[model].version

    def _metrics(self) -> Answer:
        """Lists the samples of all servers, like those of one server's engines. TRL sizes its load by them."""

        def samples_of(server: _Server) -> bytes:
            with suppress(*FAULTS):
                text = server.client.call("GET", "/metrics", timeout=min(self._timeout, 10)).body
                label = f"{{server={json.dumps(server.name)},".encode()
                return b"".join(line.replace(b"{", label, 1) + b"\n" for line in re.findall(rb"(?m)^vllm:\S+{.*", text))
            return b""

        with ThreadPoolExecutor(len(self._servers)) as threads:
            samples = threads.map(samples_of, [server for server in self._servers if server.has_joined])
            return Answer(200, b"".join(samples), "text/plain")

    def _watch(self, server: _Server) -> None:
        """Checks a server's health. The mesh holds connections open through an outage, so only silence shows a loss."""
        while True:
            asked_at = time.monotonic()
            try:
                answer = server.client.call("GET", HELD, timeout=self._timeout)
                if answer.status != 200:
                    raise ConnectionError(answer.summary())
                held = json_object(answer.body)
            except FAULTS as error:
                self._lose(server, error)
            else:
                with self._state:
                    # An answer that has crossed a load or an unload may be out of date.
                    if server.changed_at < asked_at and (not server.is_alive or held != server.held):
                        server.is_alive, server.held = True, held
                        self._state.notify_all()
            time.sleep(_CHECK_SECONDS)

    def _lose(self, server: _Server, cause: Exception) -> None:
        with self._state:
            if server.has_joined:
                log(f"lost {server.name} with {len(server.requests)} open requests: {cause}")
                server.causes.add(str(cause))
            self._explain(server, cause)
            if server.is_alive:
                server.is_alive = server.has_joined = False
                for adapter in self._adapters.values():
                    adapter.refusals.pop(server.name, None)
                self._state.notify_all()
        server.client.break_calls()

    def _explain(self, server: _Server, cause: Exception) -> None:
        """Logs each new reason why a server takes no requests. A trainer would wait for it in silence."""
        if not server.has_joined and str(cause) not in server.causes and len(server.causes) < _MAX_CAUSES:
            server.causes.add(str(cause))
            log(f"waiting for {server.name}: {cause}")

    def _update(self, server: _Server) -> None:
        while True:
            with self._state:
                while (change := self._next_change(server)) is None:
                    self._state.wait()
            try:
                if isinstance(change, str):
                    self._remove(server, change)
                else:
                    self._send(server, change)
            except FAULTS as error:
                with self._state:
                    self._explain(server, error)
                time.sleep(_CHECK_SECONDS)  # The next health check says whether the server is lost.

    def _next_change(self, server: _Server) -> _Adapter | str | None:
        """Returns the name of an adapter to remove, or one to send: the newest, or one that a request waits for."""
        if not server.is_alive:
            return None
        for name in server.held:
            if name not in self._adapters:
                return name
        newest = list(self._adapters)[-1:]
        if not any(self._lacks(server, name) for name in newest):
            self._join(server, newest[0] if newest else None)
        for name in server.requests + newest:
            if self._lacks(server, name) and server.name not in self._adapters[name].refusals:
                return self._adapters[name]
        return None

    def _join(self, server: _Server, adapter: str | None) -> None:
        if server.is_alive and not server.has_joined:
            server.has_joined = True
            server.causes.clear()
            log(f"{server.name} has joined" + (f" with {adapter}" if adapter else ""))
            self._state.notify_all()

    def _remove(self, server: _Server, name: str) -> None:
        answer = server.client.call("DELETE", f"{ADAPTER}?{urlencode({'name': name})}")
        if answer.status != 200:
            raise ConnectionError(answer.summary())
        with self._state:
            server.held.pop(name, None)
            server.changed_at = time.monotonic()

    def _send(self, server: _Server, adapter: _Adapter) -> None:
        path = f"{ADAPTER}?{urlencode({'version': adapter.version, 'load': adapter.load})}"
        answer = server.client.call("PUT", path, adapter.files.pieces(), {"Content-Length": str(adapter.files.size)})
        if answer.status == 503:
            raise ConnectionError(answer.summary())
        with self._state:
            server.changed_at = time.monotonic()
            if answer.status == 200:
                server.held[adapter.name] = adapter.version
                adapter.is_accepted = True
                # Even if there is a newer one by now: behind a slow link, there always is.
                self._join(server, adapter.name)
            else:
                adapter.refusals[server.name] = answer
                log(f"{server.name} has refused {adapter.name}: {answer.summary()}")
            self._state.notify_all()
