"""The pool's side beside a server. It stores and loads the adapters that it is sent, and passes all else on."""

from __future__ import annotations

import json
import shutil
import tempfile
import threading
import time
import weakref
import zlib
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from dekuper.pool._folders import unpack
from dekuper.pool._http import ADAPTER, HELD, LOAD, UNLOAD, Address, Answer, Client, Request, json_object, log


class _StoredAdapter:
    """An adapter's folder, which lasts as long as this object."""

    def __init__(self, version: str, scratch: Path) -> None:
        self.version = version
        # vLLM keys its prefix cache by an adapter's name and path, so a new path makes it safe to reuse a name.
        self.folder = Path(tempfile.mkdtemp(dir=scratch))
        weakref.finalize(self, shutil.rmtree, self.folder, True)


class Replica:
    def __init__(self, server: Address, scratch: Path) -> None:
        self._server, self._port = Client(server), server[1]
        self._scratch = scratch
        self._adapters: dict[str, _StoredAdapter] = {}
        self._changing = threading.Lock()

    def route(self, request: Request) -> Answer:
        query = dict(parse_qsl(urlsplit(request.path).query))
        if request.route == HELD:
            return self._held()
        if (request.command, request.route) == ("PUT", ADAPTER):
            return self._load(request, json_object(query.get("load", "")), query.get("version", ""))
        if (request.command, request.route) == ("DELETE", ADAPTER):
            with self._changing:
                self._unload(query.get("name", ""))
            return Answer(200)
        # vLLM may read an adapter again for a request that it has accepted, and dies if the folder is gone.
        in_use = self._adapters.copy()
        answer = self._server.call(request.command, request.path, request.body() or None)
        del in_use
        # Log-probabilities in JSON are most of a rollout's bytes, and shrink to less than half.
        return answer._replace(body=zlib.compress(answer.body, 1), is_deflated=True)

    def _held(self) -> Answer:
        """Lists the versions of a healthy server's adapters by name. It asks, since the server may have restarted."""
        adapters = self._adapters.copy()
        for path in ("/health", "/v1/models"):
            try:
                answer = self._server.call("GET", path)
            except ConnectionRefusedError:
                return Answer.error(503, f"nothing listens on port {self._port}; it is starting, or --port is wrong")
            if answer.status in (401, 403):
                return Answer.error(503, f"{path} needs a key, and the pool sends none; remove --api-key")
            if answer.status != 200:
                return Answer.error(503, f"{path} answers {answer.status}")
        names = [model.get("id") for model in json_object(answer.body).get("data", [])]
        return Answer(200, json.dumps({name: one.version for name, one in adapters.items() if name in names}).encode())

    def _load(self, request: Request, load: dict[str, object], version: str) -> Answer:
        name, size, since = str(load.get("lora_name")), request.unread_bytes, time.monotonic()
        try:
            adapter = _StoredAdapter(version, self._scratch)
            unpack(request.read, adapter.folder)
        except OSError as error:
            return Answer.error(507, f"cannot store {name}: {error}")
        with self._changing:
            if name in self._adapters:
                self._unload(name)
            body = json.dumps({**load, "lora_path": str(adapter.folder), "load_inplace": False})
            answer = self._server.call("POST", LOAD, body.encode())
            if answer.status == 200:
                self._adapters[name] = adapter
                log(f"loaded {name}: {size:,} bytes in {time.monotonic() - since:.2f} s")
        return answer

    def _unload(self, name: str) -> None:
        self._server.call("POST", UNLOAD, json.dumps({"lora_name": name}).encode())
        self._adapters.pop(name, None)
