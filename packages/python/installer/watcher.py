"""Observes with inotify which uploaded files the builds open, whichever programs they start."""

from __future__ import annotations

import ctypes
import os
import select
import struct
import threading
from collections.abc import Iterable

IN_OPEN, IN_Q_OVERFLOW = 0x20, 0x4000
EVENT_HEADER = struct.Struct("iIII")
POLL_SECONDS = 0.05


class Watcher:
    def __init__(self, folders: Iterable[str]) -> None:
        self.opened: set[str] = set()
        self.is_stopping = False
        libc = ctypes.CDLL(None)
        self.descriptor = libc.inotify_init1(os.O_CLOEXEC) if hasattr(libc, "inotify_init1") else -1
        self.is_complete = False
        if self.descriptor < 0:
            return
        self.folders = {libc.inotify_add_watch(self.descriptor, os.fsencode(path), IN_OPEN): path for path in folders}
        self.is_complete = -1 not in self.folders
        self.reader = threading.Thread(target=self.read_events, daemon=True)
        self.reader.start()

    def read_events(self) -> None:
        while True:
            is_last_round = self.is_stopping
            if select.select([self.descriptor], [], [], 0 if is_last_round else POLL_SECONDS)[0]:
                # This is enough for a full queue of the default size.
                self.record(os.read(self.descriptor, 2**23))
            if is_last_round:
                return

    def record(self, events: bytes) -> None:
        offset = 0
        while offset < len(events):
            watch, mask, _, length = EVENT_HEADER.unpack_from(events, offset)
            offset += EVENT_HEADER.size + length
            if mask & IN_Q_OVERFLOW:
                self.is_complete = False
            else:
                name = os.fsdecode(events[offset - length : offset].rstrip(b"\0"))
                self.opened.add(os.path.normpath(os.path.join(self.folders[watch], name)))

    def stop(self) -> set[str] | None:
        """Returns the files and folders that were opened, or None if some may have gone unnoticed."""
        if self.descriptor >= 0:
            self.is_stopping = True
            self.reader.join()
            os.close(self.descriptor)
        return self.opened if self.is_complete else None
