"""Exchanges model updates with the processes of the same rank at the other providers, in background threads.

There is no leader: each process long-polls each of its peers. A request carries the requester's status. The
response carries the peer's status and, if there is one, an update that the requester is missing.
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

from dekuper.torch.codec import byte_view, from_bytes
from dekuper.torch.errors import TrainingError
from dekuper.torch.history import PeerStatus, Update, Version
from dekuper.torch.pace import RateEstimator
from dekuper.torch.placement import Placement
from dekuper.torch.ranks import log_line
from dekuper.torch.replica import Replica, UpdatedBlock
from dekuper.torch.wire import Connection

PROTOCOL_VERSION = "protocol 2 (Dekuper 0.3)"
LONG_POLL_SECONDS = 0.5
"""The longest time that a poll request is held open while there is nothing new to report."""
RECONNECT_DELAY_SECONDS = 0.25
UNRESPONSIVE_SECONDS = 6 * LONG_POLL_SECONDS
"""A peer that has sent nothing for this long does not hold up the next sync."""
CONNECT_TIMEOUT_SECONDS = 5
MAX_PROBE_BYTES = 2**24
TARGET_PROBE_SECONDS = 0.5
"""The bandwidth probe sends ever larger payloads until one takes this long or reaches MAX_PROBE_BYTES."""
CONNECTION_ERRORS = (OSError, ValueError, KeyError, TypeError)
"""The exceptions that a lost connection or a malformed message can raise."""


class Peers:
    """The connections to the other providers, and the replica that they keep up to date.

    Hold `lock` while accessing the attributes, and notify its waiters after changing them. Never do tensor
    arithmetic or network I/O while holding it.
    """

    def __init__(
        self, placement: Placement, replica: Replica, model: str, loop_index: int, max_payload_bytes: int
    ) -> None:
        """Starts listening for peers and polling them.

        Peers are accepted only if they have the same `model` description and the same `loop_index`.
        """
        self.lock = threading.Condition()
        self.replica = replica
        self.phase = "joining"
        self.is_ending = False
        self.unsent_steps = 0
        self.connected: dict[int, PeerStatus] = {}
        """The latest status of each provider that is responding to polls, by provider index."""
        self.disconnected_at: dict[int, float] = {}
        """For each provider that disconnected before it finished training, the monotonic time of the disconnection.
        """
        self.mismatched_models: dict[int, str] = {}
        """The model signature of each provider that was rejected for training a different model."""
        self.fatal_error: str | None = None
        """An error message from the sync threads, which the training thread raises at its next step."""
        self.is_peer_in_later_loop = False
        """Whether another provider has already moved on to a later training loop of the script."""
        self.bandwidth = RateEstimator()
        self.sent_bytes = 0
        self.cpu_seconds = 0.0
        self._placement = placement
        self._loop_index = loop_index
        self._max_payload_bytes = max_payload_bytes
        self.model_signature = f"{model}, {PROTOCOL_VERSION}"
        self.origin = self._new_origin_id()
        """The ID under which this process publishes its updates."""
        self._round_trip_seconds = 0.0
        self._in_flight: tuple[float, int] | None = None
        """The send time and total size of this process's unacknowledged updates, used to estimate the bandwidth."""
        self._closed = threading.Event()
        self._poll_connections: dict[int, Connection] = {}
        self._sockets: set[socket.socket] = set()
        self._threads: list[threading.Thread] = []
        try:
            self._server = socket.create_server(placement.addresses[placement.provider])
        except OSError as cause:
            raise TrainingError(f"Cannot listen for syncs: {cause}. Set SYNC_PORT to a free port.") from cause
        self._start_thread(self._run_critical, self._accept_connections)
        for provider in range(placement.provider_count):
            if provider != placement.provider:
                self._start_thread(self._run_critical, self._poll_until_closed, provider)
                self._start_thread(self._probe_bandwidth, provider)

    def status(self) -> PeerStatus:
        version = self.replica.version
        peer_phases = {peer.origin: peer.phase for peer in self.connected.values()}
        steps = version.steps.get(self.origin, 0) + self.unsent_steps
        forgotten = self.replica.dropped_update_counts
        return PeerStatus(self.origin, version, forgotten, self.phase, steps, peer_phases, self.is_ending)

    def needs_full_transfer(self, peer: PeerStatus) -> bool:
        """Returns whether this process or the peer must download full weights before they can exchange updates."""
        is_downloading = "downloading" in (peer.phase, self.phase)
        return is_downloading or not self.status().can_merge(peer, len(self.replica.blocks))

    def are_updates_delivered(self) -> bool:
        """Returns whether every connected peer has acknowledged all of this process's updates.

        Peers that are unresponsive or need the full weights are ignored, so they cannot hold up the others'
        syncs.
        """
        sent = self.replica.version.update_count(self.origin)
        now = time.monotonic()
        return all(
            peer.version.update_count(self.origin) >= sent
            or now - self._poll_connections[provider].last_received_at > UNRESPONSIVE_SECONDS
            or self.needs_full_transfer(peer)
            for provider, peer in self.connected.items()
        )

    def apply_update(self, update: Update, updated_blocks: Sequence[UpdatedBlock] = ()) -> bool:
        """Applies an update to the replica if it is the next in its origin's sequence, and otherwise ignores it.

        Returns False if the update is rejected as an outlier. The caller must not hold the lock: the new
        blocks are computed outside it, and are recomputed if another thread changes the fragment in the
        meantime.
        """
        replica = self.replica
        origin = self.origin
        while replica.version.is_next(update) and origin == self.origin:
            updated_blocks = replica.compute_updated_blocks(update, updated_blocks)
            if replica.is_outlier(update.fragment, update.steps, sum(block.squared_norm for block in updated_blocks)):
                self.fatal_error = (
                    f"Provider {update.origin.partition('.')[0]} has made an absurd update, as a faulty GPU or a "
                    "diverging training does. It was refused, and the last checkpoint is kept."
                )
                return False
            with self.lock:
                replica = self.replica
                if not replica.version.is_next(update) or origin != self.origin:
                    continue
                updated_replica = replica.with_update(update, updated_blocks)
                if updated_replica is None:
                    continue  # Another thread changed the fragment, so compute the blocks again.
                self._trim_and_store(updated_replica)
                if update.origin == self.origin:
                    self._track_own_update(update)
                self.lock.notify_all()
                break
        return True

    def download_replica(self, provider: int, is_cancelled: Callable[[], bool]) -> Replica | None:
        """Downloads a peer's full replica, retrying without a time limit.

        Returns None if the download is cancelled, or if the peer disconnects or starts a download of its own.
        """
        while not is_cancelled() and self._can_serve_weights(provider):
            with suppress(*CONNECTION_ERRORS), self._connect(provider) as connection:
                connection.is_cancelled = is_cancelled
                connection.send({"wants": "weights"})
                return self._parse_replica(*connection.receive())
            time.sleep(RECONNECT_DELAY_SECONDS)
        return None

    def replace_replica(self, replica: Replica) -> None:
        with self.lock:
            self.replica = replica
            self.unsent_steps = 0
            self._in_flight = None
            # The new replica may lack some updates that we published, so use a new origin ID to avoid reusing
            # their sequence numbers.
            self.origin = self._new_origin_id()

    def close(self) -> None:
        with self.lock:
            self._closed.set()
            self.lock.notify_all()
            for stream in (self._server, *self._sockets):
                with suppress(OSError):
                    stream.shutdown(socket.SHUT_RDWR)
        # Wait for the threads that have a connection, because the process aborts if one is running torch code
        # when Python exits. A thread that is stuck in `connect` is harmless and can be left behind.
        deadline = time.monotonic() + 1
        for thread in self._threads:
            thread.join(max(0, deadline - time.monotonic()))
        with self.lock:
            self.lock.wait_for(lambda: not self._sockets)
        self._server.close()

    def _track_own_update(self, update: Update) -> None:
        """Counts the steps of a local update as sent, and its bytes as awaiting acknowledgement."""
        if update.fragment == 0:
            self.unsent_steps -= update.steps
        started_at, size = self._in_flight or (time.monotonic(), 0)
        self._in_flight = (started_at, size + update.size_bytes) if self.connected else None

    def _can_serve_weights(self, provider: int) -> bool:
        peer = self.connected.get(provider)
        return peer is not None and peer.phase != "downloading"

    def _trim_and_store(self, replica: Replica) -> None:
        self.replica = replica.with_trimmed_log([peer.version for peer in self.connected.values()])

    def _new_origin_id(self) -> str:
        return f"{self._placement.provider}.{secrets.token_hex(4)}"

    def _start_thread(self, target: Callable[..., None], *args: object) -> None:
        thread = threading.Thread(target=target, args=args, name="dekuper-sync", daemon=True)
        with self.lock:
            thread.start()
            self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]

    def _run_critical(self, target: Callable[..., None], *args: object) -> None:
        """Runs a thread's function, and makes training fail if it raises.

        If the thread died unnoticed, the providers would wait for each other forever at the end of training.
        """
        try:
            target(*args)
        except Exception as error:
            provider = self._placement.provider
            self.fatal_error = f"The syncs of provider {provider} have failed: {error!r}. The last checkpoint is kept."
            raise

    def _connect(self, provider: int) -> Any:
        return self._handshake(socket.create_connection(self._placement.addresses[provider], CONNECT_TIMEOUT_SECONDS))

    @contextmanager
    def _handshake(self, stream: socket.socket) -> Iterator[Connection]:
        """Yields a connection after checking that both ends train the same model in the same training loop."""
        try:
            with self.lock:
                self._sockets.add(stream)
                if self._closed.is_set():
                    raise ConnectionError("the training has ended")
            connection = Connection(stream, self._max_payload_bytes, self._record_sent_bytes)
            connection.send(
                {"provider": self._placement.provider, "model": self.model_signature, "loop": self._loop_index}
            )
            hello, _ = connection.receive()
            if hello.get("loop", self._loop_index) != self._loop_index:
                self.is_peer_in_later_loop |= hello["loop"] > self._loop_index
                raise ValueError("it is in another loop")
            if hello["model"] != self.model_signature:
                with self.lock:
                    self.mismatched_models[int(hello["provider"])] = hello["model"]
                raise ValueError("it trains another model")
            yield connection
        finally:
            with self.lock:
                self._sockets.discard(stream)
                self.lock.notify_all()
            stream.close()

    def _record_sent_bytes(self, count: int) -> None:
        with self.lock:
            self.sent_bytes += count

    def _timed_iterations(self) -> Iterator[None]:
        """Yields repeatedly until `close` is called, adding the CPU time of each iteration to `cpu_seconds`."""
        while not self._closed.is_set():
            started_at = time.thread_time()
            yield
            with self.lock:
                self.cpu_seconds += time.thread_time() - started_at

    def _accept_connections(self) -> None:
        while not self._closed.is_set():
            try:
                self._start_thread(self._serve_connection, self._server.accept()[0])
            except OSError:
                self._closed.wait(RECONNECT_DELAY_SECONDS)

    def _serve_connection(self, stream: socket.socket) -> None:
        with suppress(*CONNECTION_ERRORS), self._handshake(stream) as connection:
            last_sent_status = None
            for _ in self._timed_iterations():
                request = connection.receive()[0]
                if request["wants"] == "news":
                    last_sent_status = self._answer_poll(
                        connection, PeerStatus.parse(request["status"]), last_sent_status
                    )
                elif request["wants"] == "weights":
                    self._send_weights(connection)
                else:
                    connection.send({})

    def _answer_poll(self, connection: Connection, peer: PeerStatus, last_sent_status: PeerStatus | None) -> PeerStatus:
        """Answers a long poll as soon as there is an update or a status change, or when the poll times out.

        It also relays updates from origins that the peer cannot reach directly. Returns the status that it
        sent.
        """
        deadline = time.monotonic() + LONG_POLL_SECONDS
        with self.lock:
            while True:
                status = self.status()
                update = self._next_update_for(peer, status)
                is_changed = last_sent_status is None or last_sent_status != replace(
                    status, steps=last_sent_status.steps
                )
                if update or is_changed or self._closed.is_set() or time.monotonic() >= deadline:
                    break
                self.lock.wait(deadline - time.monotonic())
        if update:
            fields = [update.origin, update.number, update.fragment, update.steps, update.stamp]
            connection.send({"status": status.to_json(), "update": fields}, [update.buffers, *update.blocks])
        else:
            connection.send({"status": status.to_json()})
        return status

    def _next_update_for(self, peer: PeerStatus, own_status: PeerStatus) -> Update | None:
        if self.needs_full_transfer(peer):
            return None
        for update in self.replica.log:
            if peer.version.is_next(update) and peer.receives_updates_via(own_status, update.origin):
                return update
        return None

    def _send_weights(self, connection: Connection) -> None:
        with self.lock:
            if self.phase == "downloading":
                raise ValueError("these weights are being replaced")
            replica = self.replica
        header = {"version": vars(replica.version), "stamp": replica.buffers_stamp, "peaks": replica.peaks}
        connection.send(header, [replica.buffers, *(byte_view(block) for blocks in replica.blocks for block in blocks)])

    def _parse_replica(self, header: dict[str, Any], payloads: list[bytearray]) -> Replica:
        buffers, *raw = payloads
        ours = self.replica.blocks
        if list(map(len, raw)) != [4 * len(block) for blocks in ours for block in blocks]:
            raise ValueError("its weights are of another model")
        received = iter(raw)
        stamp, origin = header["stamp"]
        blocks = [[from_bytes(next(received), torch.float32) for _ in blocks] for blocks in ours]
        peaks = {int(fragment): (float(peak), int(steps)) for fragment, (peak, steps) in dict(header["peaks"]).items()}
        return Replica(Version.parse(header["version"]), blocks, buffers, (int(stamp), str(origin)), (), peaks)

    def _probe_bandwidth(self, provider: int) -> None:
        """Measures the bandwidth to a provider once, at a time when no weight download competes for it.

        After that, the delivery times of regular updates keep the estimate current.
        """
        while not self._closed.is_set():
            with self.lock:
                if provider not in self.connected or self.needs_full_transfer(self.connected[provider]):
                    self.lock.wait(LONG_POLL_SECONDS)
                    continue
            with suppress(*CONNECTION_ERRORS), self._connect(provider) as connection:
                round_trip = self._time_echo(connection, 0)
                max_size = min(MAX_PROBE_BYTES, self._max_payload_bytes // 4)
                size = max_size // 64
                seconds = 0.0
                while 0 < 4 * size <= max_size and seconds < TARGET_PROBE_SECONDS:
                    size *= 4
                    seconds = self._time_echo(connection, size)
                with self.lock:
                    self._round_trip_seconds = max(self._round_trip_seconds, round_trip)
                    self._record_transfer(size, seconds)
                return
            self._closed.wait(RECONNECT_DELAY_SECONDS)

    def _time_echo(self, connection: Connection, size: int) -> float:
        started_at = time.monotonic()
        connection.send({"wants": "echo"}, [bytearray(size)])
        connection.receive()
        return time.monotonic() - started_at

    def _record_transfer(self, size: int, seconds: float) -> None:
        """Updates the bandwidth estimate with a transfer of `size` bytes that took `seconds`.

        The round-trip latency is subtracted, but at least a quarter of the duration always counts, so that
        jitter cannot make a short transfer look arbitrarily fast.
        """
        self.bandwidth.record(size, max(seconds - self._round_trip_seconds, seconds / 4))

    def _poll_until_closed(self, provider: int) -> None:
        while not self._closed.is_set():
            try:
                with self._connect(provider) as connection:
                    for _ in self._timed_iterations():
                        self._poll(provider, connection)
            except CONNECTION_ERRORS as error:
                with self.lock:
                    last_status = self.connected.pop(provider, None)
                    if last_status:
                        self._in_flight = None
                        self._trim_and_store(self.replica)
                    self.lock.notify_all()
                    if last_status and "finished" not in (last_status.phase, self.phase) and not self._closed.is_set():
                        self.disconnected_at[provider] = time.monotonic()
                        log_line(f"going on without provider {provider}: {error}")
            self._closed.wait(RECONNECT_DELAY_SECONDS)

    def _poll(self, provider: int, connection: Connection) -> None:
        with self.lock:
            ours = self.status()
        connection.send({"wants": "news", "status": ours.to_json()})
        answer, payloads = connection.receive()
        status = PeerStatus.parse(answer["status"])
        with self.lock:
            if provider not in self.connected:
                log_line(f"provider {provider} takes part")
            self.connected[provider] = status
            self._poll_connections[provider] = connection
            self.disconnected_at.pop(provider, None)
            self._trim_and_store(self.replica)
            if self._in_flight and self.are_updates_delivered():
                if not all(map(self.needs_full_transfer, self.connected.values())):
                    sent_at, size = self._in_flight
                    self._record_transfer(size, time.monotonic() - sent_at)
                self._in_flight = None
            self.lock.notify_all()
        if "update" in answer and ours.origin == self.origin:
            origin, *counts = answer["update"]
            buffers, *blocks = payloads
            number, fragment, steps, stamp = map(int, counts)
            if not self.apply_update(Update(str(origin), number, fragment, steps, stamp, blocks, buffers)):
                self._closed.wait()
