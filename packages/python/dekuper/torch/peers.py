"""Keeps a replica level with those of the same rank at the other providers, in background threads. No provider leads.

Each process polls each of its peers. A request has the sender's status. The answer has the other's status, and an
update that the sender lacks.
"""

from __future__ import annotations

import secrets
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

import torch

from dekuper.torch.codec import from_bytes, memory_of
from dekuper.torch.errors import TrainingError
from dekuper.torch.history import Status, Update, Version
from dekuper.torch.pace import Speed
from dekuper.torch.placement import Placement
from dekuper.torch.ranks import say
from dekuper.torch.replica import Replica, Sum
from dekuper.torch.wire import Connection

PROTOCOL = "protocol 2 (Dekuper 0.3)"
POLL_SECONDS = 0.5
"""A request is answered after so long, also if there is no news."""
REDIAL_SECONDS = 0.25
PROBE_BYTES, PROBE_SECONDS = 2**24, 0.5
"""The first measurement of a line sends more and more, until it reaches one of these."""
BROKEN = (OSError, ValueError, KeyError, TypeError)
"""What a lost connection or a malformed message raises."""


class Peers:
    """Hold `lock` to use the attributes, and notify it of changes. Nobody computes or sends while holding it."""

    def __init__(self, placement: Placement, replica: Replica, model: str, loop: int, max_payload: int) -> None:
        """`model` describes the model, and must be the same at all providers. `loop` counts the script's loops."""
        self.lock = threading.Condition()
        self.replica = replica
        self.phase = "joining"
        self.unsent_steps = 0
        self.present: dict[int, Status] = {}
        """The providers that answer."""
        self.lost_at: dict[int, float] = {}
        """When providers went missing in the middle of the training."""
        self.mismatches: dict[int, str] = {}
        """The models of providers that train another one."""
        self.refusal: str | None = None
        """Why this process takes no more updates."""
        self.is_overtaken = False
        """Whether a provider is in a later loop."""
        self.line = Speed()
        self.sent_bytes = 0
        self.cpu_seconds = 0.0
        self._placement, self._loop, self._max_payload = placement, loop, max_payload
        self.model = f"{model}, {PROTOCOL}"
        self.origin = self._new_origin()
        self._round_trip = 0.0
        self._in_flight: tuple[float, int] | None = None
        """Since when own updates are on their way, and their bytes."""
        self._closed = threading.Event()
        self._polled: dict[int, Connection] = {}
        self._sockets: set[socket.socket] = set()
        self._threads: list[threading.Thread] = []
        try:
            self._server = socket.create_server(placement.addresses[placement.provider])
        except OSError as cause:
            raise TrainingError(f"Cannot listen for syncs: {cause}. Set SYNC_PORT to a free port.") from cause
        self._spawn(self._vital, self._accept)
        for provider in range(placement.providers):
            if provider != placement.provider:
                self._spawn(self._vital, self._follow, provider)
                self._spawn(self._probe, provider)

    def status(self) -> Status:
        version, hears = self.replica.version, {peer.origin: peer.phase for peer in self.present.values()}
        steps = version.steps.get(self.origin, 0) + self.unsent_steps
        return Status(self.origin, version, self.replica.forgotten, self.phase, steps, hears)

    def is_apart(self, peer: Status) -> bool:
        """Says whether the peer or this process needs the other's weights."""
        is_downloading = "downloading" in (peer.phase, self.phase)
        return is_downloading or not self.status().can_merge(peer, len(self.replica.blocks))

    def is_delivered(self) -> bool:
        """Says whether all peers that take updates have ours. One that has sent no byte for several polls is left out."""
        sent, now = self.replica.version.count(self.origin), time.monotonic()
        return all(
            peer.version.count(self.origin) >= sent
            or now - self._polled[provider].heard_at > 6 * POLL_SECONDS
            or self.is_apart(peer)
            for provider, peer in self.present.items()
        )

    def add(self, update: Update, sums: Sequence[Sum] = ()) -> bool:
        """Adds the update if it is the next of its origin. Returns False if it is refused. Call it without the lock."""
        replica, origin = self.replica, self.origin
        while replica.version.is_next(update) and origin == self.origin:
            sums = replica.sums(update, sums)
            if replica.is_absurd(update.fragment, update.steps, sum(one.square for one in sums)):
                self.refusal = (
                    f"Provider {update.origin.partition('.')[0]} has made an absurd update, as a faulty GPU or a "
                    "diverging training does. It was refused, and the last checkpoint is kept."
                )
                return False
            with self.lock:
                replica = self.replica
                after = replica.version.is_next(update) and origin == self.origin and replica.after(update, sums)
                if after:  # Otherwise another thread has changed the fragment meanwhile.
                    self._keep(after)
                    if update.origin == self.origin:
                        self.unsent_steps -= update.steps if update.fragment == 0 else 0
                        since, size = self._in_flight or (time.monotonic(), 0)
                        self._in_flight = (since, size + update.size) if self.present else None
                    self.lock.notify_all()
                    break
        return True

    def download(self, provider: int, is_cancelled: Callable[[], bool]) -> Replica | None:
        """Returns a peer's replica, however long that takes. Returns None if the peer is lost, or downloads itself."""
        while not is_cancelled() and getattr(self.present.get(provider), "phase", "downloading") != "downloading":
            with suppress(*BROKEN), self._dial(provider) as connection:
                connection.is_cancelled = is_cancelled
                connection.send({"wants": "weights"})
                return self._replica_in(*connection.receive())
            time.sleep(REDIAL_SECONDS)
        return None

    def adopt(self, replica: Replica) -> None:
        with self.lock:
            self.replica, self.unsent_steps, self._in_flight = replica, 0, None
            self.origin = self._new_origin()  # The new replica may lack updates of the old origin.

    def close(self) -> None:
        with self.lock:
            self._closed.set()
            self.lock.notify_all()
            for stream in (self._server, *self._sockets):
                with suppress(OSError):
                    stream.shutdown(socket.SHUT_RDWR)
        # A thread that is inside torch when Python ends aborts the process. One that hangs in `connect` is harmless.
        deadline = time.monotonic() + 1
        for thread in self._threads:
            thread.join(max(0, deadline - time.monotonic()))
        with self.lock:
            self.lock.wait_for(lambda: not self._sockets)
        self._server.close()

    def _keep(self, replica: Replica) -> None:
        self.replica = replica.trimmed([peer.version for peer in self.present.values()])

    def _new_origin(self) -> str:
        return f"{self._placement.provider}.{secrets.token_hex(4)}"

    def _spawn(self, work: Callable[..., None], *args: object) -> None:
        thread = threading.Thread(target=work, args=args, name="dekuper-sync", daemon=True)
        with self.lock:
            thread.start()
            self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]

    def _vital(self, work: Callable[..., None], *args: object) -> None:
        """Ends the training if the work fails. Without it, all providers would wait for each other at the end."""
        try:
            work(*args)
        except Exception as error:
            provider = self._placement.provider
            self.refusal = f"The syncs of provider {provider} have failed: {error!r}. The last checkpoint is kept."
            raise

    def _dial(self, provider: int) -> Any:
        return self._open(socket.create_connection(self._placement.addresses[provider], 5))

    @contextmanager
    def _open(self, stream: socket.socket) -> Iterator[Connection]:
        """Compares the loops and the models of both ends."""
        try:
            with self.lock:
                self._sockets.add(stream)
                if self._closed.is_set():
                    raise ConnectionError("the training has ended")
            connection = Connection(stream, self._max_payload, self._count_sent)
            connection.send({"provider": self._placement.provider, "model": self.model, "loop": self._loop})
            hello, _ = connection.receive()
            if hello.get("loop", self._loop) != self._loop:
                self.is_overtaken |= hello["loop"] > self._loop
                raise ValueError("it is in another loop")
            if hello["model"] != self.model:
                with self.lock:
                    self.mismatches[int(hello["provider"])] = hello["model"]
                raise ValueError("it trains another model")
            yield connection
        finally:
            with self.lock:
                self._sockets.discard(stream)
                self.lock.notify_all()
            stream.close()

    def _count_sent(self, count: int) -> None:
        with self.lock:
            self.sent_bytes += count

    def _until_closed(self) -> Iterator[None]:
        """Drives a thread's loop, and counts its processor time."""
        while not self._closed.is_set():
            since = time.thread_time()
            yield
            with self.lock:
                self.cpu_seconds += time.thread_time() - since

    def _accept(self) -> None:
        while not self._closed.is_set():
            try:
                self._spawn(self._serve, self._server.accept()[0])
            except OSError:
                self._closed.wait(REDIAL_SECONDS)

    def _serve(self, stream: socket.socket) -> None:
        with suppress(*BROKEN), self._open(stream) as connection:
            told = None
            for _ in self._until_closed():
                request = connection.receive()[0]
                if request["wants"] == "news":
                    told = self._send_news(connection, Status.parse(request["status"]), told)
                elif request["wants"] == "weights":
                    self._send_weights(connection)
                else:
                    connection.send({})

    def _send_news(self, connection: Connection, peer: Status, told: Status | None) -> Status:
        """Waits until there is something to say. Relays the updates of origins that the peer does not hear itself."""
        deadline = time.monotonic() + POLL_SECONDS
        with self.lock:
            while True:
                status, log = self.status(), () if self.is_apart(peer) else self.replica.log
                update = next(
                    (it for it in log if peer.version.is_next(it) and peer.gets_from(status, it.origin)), None
                )
                is_changed = told is None or told != replace(status, steps=told.steps)
                if update or is_changed or self._closed.is_set() or time.monotonic() >= deadline:
                    break
                self.lock.wait(deadline - time.monotonic())
        if update:
            fields = [update.origin, update.number, update.fragment, update.steps, update.stamp]
            connection.send({"status": status.fields(), "update": fields}, [update.buffers, *update.blocks])
        else:
            connection.send({"status": status.fields()})
        return status

    def _send_weights(self, connection: Connection) -> None:
        with self.lock:
            if self.phase == "downloading":
                raise ValueError("these weights are being replaced")
            replica = self.replica
        header = {"version": vars(replica.version), "stamp": replica.buffers_stamp, "peaks": replica.peaks}
        connection.send(header, [replica.buffers, *(memory_of(block) for blocks in replica.blocks for block in blocks)])

    def _replica_in(self, header: dict[str, Any], payloads: list[bytearray]) -> Replica:
        (buffers, *raw), ours = payloads, self.replica.blocks
        if list(map(len, raw)) != [4 * len(block) for blocks in ours for block in blocks]:
            raise ValueError("its weights are of another model")
        received, (stamp, origin) = iter(raw), header["stamp"]
        blocks = [[from_bytes(next(received), torch.float32) for _ in blocks] for blocks in ours]
        peaks = {int(at): (float(peak), int(steps)) for at, (peak, steps) in dict(header["peaks"]).items()}
        return Replica(Version.parse(header["version"]), blocks, buffers, (int(stamp), str(origin)), (), peaks)

    def _probe(self, provider: int) -> None:
        """Measures the line once, while no weights travel. From then on, the updates do."""
        while not self._closed.is_set():
            with self.lock:
                if provider not in self.present or self.is_apart(self.present[provider]):
                    self.lock.wait(POLL_SECONDS)
                    continue
            with suppress(*BROKEN), self._dial(provider) as connection:
                round_trip, most = self._time(connection, 0), min(PROBE_BYTES, self._max_payload // 4)
                size, seconds = most // 64, 0.0
                while 0 < 4 * size <= most and seconds < PROBE_SECONDS:
                    size *= 4
                    seconds = self._time(connection, size)
                with self.lock:
                    self._round_trip = max(self._round_trip, round_trip)
                    self._note_line(size, seconds)
                return
            self._closed.wait(REDIAL_SECONDS)

    def _time(self, connection: Connection, size: int) -> float:
        since = time.monotonic()
        connection.send({"wants": "echo"}, [bytearray(size)])
        connection.receive()
        return time.monotonic() - since

    def _note_line(self, size: int, seconds: float) -> None:
        self.line.note(size, max(seconds - self._round_trip, seconds / 4))

    def _follow(self, provider: int) -> None:
        while not self._closed.is_set():
            try:
                with self._dial(provider) as connection:
                    for _ in self._until_closed():
                        self._poll(provider, connection)
            except BROKEN as error:
                with self.lock:
                    last = self.present.pop(provider, None)
                    if last:
                        self._in_flight = None
                        self._keep(self.replica)
                    self.lock.notify_all()
                    if last and "finished" not in (last.phase, self.phase) and not self._closed.is_set():
                        self.lost_at[provider] = time.monotonic()
                        say(f"going on without provider {provider}: {error}")
            self._closed.wait(REDIAL_SECONDS)

    def _poll(self, provider: int, connection: Connection) -> None:
        with self.lock:
            ours = self.status()
        connection.send({"wants": "news", "status": ours.fields()})
        answer, payloads = connection.receive()
        status = Status.parse(answer["status"])
        with self.lock:
            if provider not in self.present:
                say(f"provider {provider} takes part")
            self.present[provider], self._polled[provider] = status, connection
            self.lost_at.pop(provider, None)
            self._keep(self.replica)
            if self._in_flight and self.is_delivered():
                if not all(map(self.is_apart, self.present.values())):
                    self._note_line(self._in_flight[1], time.monotonic() - self._in_flight[0])
                self._in_flight = None
            self.lock.notify_all()
        if "update" in answer and ours.origin == self.origin:
            (origin, *counts), (buffers, *blocks) = answer["update"], payloads
            number, fragment, steps, stamp = map(int, counts)
            if not self.add(Update(str(origin), number, fragment, steps, stamp, blocks, buffers)):
                self._closed.wait()
