"""The little of HTTP that both sides of the pool need: bodies of a known length, and answers that fit in memory."""

from __future__ import annotations

import json
import os
import select
import socket
import socketserver
import zlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from typing import Any, Callable, NamedTuple, Tuple

Address = Tuple[str, int]

# vLLM's routes.
LOAD = "/v1/load_lora_adapter"
UNLOAD = "/v1/unload_lora_adapter"
# The routes between the pool's two sides. These may be of different releases, so a change must only add.
HELD = "/dekuper/adapters"
ADAPTER = "/dekuper/adapter"

PIECE_BYTES = 2**20
MAX_BODY_BYTES = 2**28
# What a call raises if the other side is gone, or talks nonsense.
FAULTS = (OSError, HTTPException, ValueError, zlib.error)


def log(line: str) -> None:
    with suppress(OSError):
        os.write(2, f"pool: {line}\n".encode(errors="replace"))


def json_object(text: bytes | str) -> dict[str, Any]:
    value = json.loads(text)
    if isinstance(value, dict):
        return value
    raise ValueError("expected a JSON object")


class Answer(NamedTuple):
    status: int
    body: bytes = b""
    content_type: str = "application/json"
    is_deflated: bool = False

    @staticmethod
    def error(status: int, message: str) -> Answer:
        return Answer(status, json.dumps({"error": {"message": message, "code": status}}).encode())

    def summary(self) -> str:
        text = self.body.decode(errors="replace")
        with suppress(ValueError, KeyError, TypeError):
            text = str(json_object(text)["error"]["message"])
        return f"{self.status} {text[:300]!r}"


class Request(BaseHTTPRequestHandler):
    server: Listener
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    unread_bytes = 0

    @property
    def route(self) -> str:
        return self.path.partition("?")[0]

    def read(self, size: int) -> bytes:
        """Returns the next `size` bytes of the body, or all that are left."""
        size = min(size, self.unread_bytes)
        data = self.rfile.read(size)
        if len(data) < size:
            raise ConnectionError("the request was cut off")
        self.unread_bytes -= size
        return data

    def body(self) -> bytes:
        if self.unread_bytes > MAX_BODY_BYTES:
            raise ValueError("the request is too large")
        return self.read(self.unread_bytes)

    def _respond(self) -> None:
        try:
            self.unread_bytes = max(0, int(self.headers.get("Content-Length", 0)))
            answer = self.server.route(self)
        except ValueError as error:
            answer = Answer.error(400, str(error))
        except FAULTS as error:
            answer = Answer.error(503, repr(error))
        # A caller that is still sending would see a broken connection instead of the answer.
        while self.read(PIECE_BYTES):
            pass
        self.send_response(answer.status)
        self.send_header("Content-Type", answer.content_type)
        self.send_header("Content-Length", str(len(answer.body)))
        # The rest of such a request's body would be read as the next request.
        if answer.status == 400 or "Transfer-Encoding" in self.headers:
            self.send_header("Connection", "close")
        if answer.is_deflated:
            self.send_header("Content-Encoding", "deflate")
        self.end_headers()
        self.wfile.write(answer.body)

    do_GET = do_POST = do_PUT = do_DELETE = _respond

    def handle(self) -> None:
        with suppress(OSError):  # The caller has gone.
            super().handle()

    def log_message(self, *_: object) -> None:
        pass


Route = Callable[[Request], Answer]


class Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 1024
    route: Route

    def __init__(self, address: Address) -> None:
        super().__init__(address, Request)


class Client:
    """With `keeps_alive`, it reuses its connections, because opening one at another provider costs a round trip."""

    def __init__(self, address: Address, connect_timeout: float | None = None, keeps_alive: bool = False) -> None:
        self._address = address
        self._connect_timeout = connect_timeout
        self._keeps_alive = keeps_alive
        self._sockets: set[socket.socket] = set()
        self._idle: list[HTTPConnection] = []

    def call(
        self,
        method: str,
        path: str,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Answer:
        connection = self._take_idle() or HTTPConnection(*self._address, timeout=self._connect_timeout)
        if connection.sock is None:
            connection.connect()
        own, is_reusable = connection.sock, False
        self._sockets.add(own)
        try:
            own.settimeout(timeout)
            connection.request(method, path, body, {"Content-Type": "application/json", **(headers or {})})
            with connection.getresponse() as response:
                data = response.read(MAX_BODY_BYTES)
                if response.length or response.read(1):
                    raise HTTPException("the answer was cut off, or is too large")
            is_reusable = self._keeps_alive and not response.will_close
        finally:
            self._sockets.discard(own)
            if is_reusable:
                self._idle.append(connection)
            else:
                connection.close()
        if response.getheader("Content-Encoding") == "deflate":
            inflater = zlib.decompressobj()
            data = inflater.decompress(data, MAX_BODY_BYTES)
            if not inflater.eof:
                raise HTTPException("the answer is too large")
        return Answer(response.status, data, response.getheader("Content-Type", "application/json"))

    def break_calls(self) -> None:
        """Makes the calls that are under way fail, and closes the idle connections."""
        while idle := self._take_idle():
            idle.close()
        for one in self._sockets.copy():
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def _take_idle(self) -> HTTPConnection | None:
        """Returns an idle connection that the other side has not closed."""
        with suppress(IndexError):
            while connection := self._idle.pop():
                poll = select.poll()
                poll.register(connection.sock, select.POLLIN)
                if not poll.poll(0):
                    return connection
                connection.close()
        return None
