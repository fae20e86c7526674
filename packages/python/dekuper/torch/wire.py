"""The message format between providers: a JSON header followed by raw payloads.

Received data is never unpickled.
"""

from __future__ import annotations

import json
import socket
import struct
import time
from collections.abc import Callable, Sequence
from typing import Any

IDLE_TIMEOUT_SECONDS = 15.0
"""A connection counts as broken after this long without data, because one to a lost provider just hangs."""
MAX_HEADER_BYTES = 2**24
LENGTH_PREFIX = struct.Struct("<I")


class Connection:
    """Sends and receives messages over a TCP connection to a peer.

    Its methods raise OSError if the peer disconnects or times out, and ValueError if a message is malformed.
    """

    def __init__(self, stream: socket.socket, max_payload_bytes: int, record_sent_bytes: Callable[[int], None]) -> None:
        stream.settimeout(IDLE_TIMEOUT_SECONDS)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._stream = stream
        self._max_payload_bytes = max_payload_bytes
        self._record_sent_bytes = record_sent_bytes
        self.last_received_at = time.monotonic()
        self.is_cancelled: Callable[[], bool] = lambda: False

    def send(self, header: dict[str, Any], payloads: Sequence[bytearray | memoryview] = ()) -> None:
        text = json.dumps([header, list(map(len, payloads))], separators=(",", ":")).encode()
        for data in (bytearray(LENGTH_PREFIX.pack(len(text)) + text), *payloads):
            remaining = memoryview(data)
            # Avoid `sendall`, whose timeout covers the whole transfer and would abort a slow one that is
            # progressing.
            while remaining:
                remaining = remaining[self._stream.send(remaining) :]
            self._record_sent_bytes(len(data))

    def receive(self) -> tuple[dict[str, Any], list[bytearray]]:
        (length,) = LENGTH_PREFIX.unpack(self._read_exactly(LENGTH_PREFIX.size))
        if length > MAX_HEADER_BYTES:
            raise ValueError(f"a header of {length} bytes is too large")
        header, sizes = json.loads(self._read_exactly(length))
        if sum(map(abs, sizes)) > self._max_payload_bytes:
            raise ValueError("a message is larger than the model")
        return dict(header), [self._read_exactly(size) for size in sizes]

    def _read_exactly(self, size: int) -> bytearray:
        data = bytearray(size)
        remaining = memoryview(data)
        while remaining:
            count = self._stream.recv_into(remaining)
            if count == 0 or self.is_cancelled():
                raise ConnectionError("the connection was closed")
            remaining = remaining[count:]
            self.last_received_at = time.monotonic()
        return data
