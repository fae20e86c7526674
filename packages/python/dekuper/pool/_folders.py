"""Carries a folder as one stream, in bounded memory. Each file is a line of JSON, `{"path", "size"}`, and its bytes."""

from __future__ import annotations

import json
import os
import tempfile
import weakref
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Callable

from dekuper.pool._http import PIECE_BYTES, json_object

_MAX_HEADER_BYTES = 2**15


class PackedFolder:
    """A copy of a folder below `share`, which its owner may then change or delete. It lasts as long as this object."""

    def __init__(self, folder: Path, share: Path, scratch: Path) -> None:
        def confined(path: Path) -> Path:
            real = Path(os.path.realpath(path))
            if share not in (real, *real.parents):
                raise ValueError(f"{path} is outside the shared folder {share}")
            return real

        folder = confined(folder)
        if not folder.is_dir():
            raise ValueError(f"{folder} is not a folder")
        self._descriptor, name = tempfile.mkstemp(dir=scratch)
        weakref.finalize(self, os.close, self._descriptor)
        os.unlink(name)
        with open(self._descriptor, "wb", closefd=False) as packed:
            for path in sorted(folder.rglob("*")):
                if confined(path).is_file():
                    with path.open("rb") as file:
                        size = os.fstat(file.fileno()).st_size
                        header = {"path": path.relative_to(folder).as_posix(), "size": size}
                        packed.write(json.dumps(header).encode() + b"\n")
                        packed.writelines(_pieces(file.read, size))
            self.size = packed.tell()

    def pieces(self) -> Iterator[bytes]:
        for offset in range(0, self.size, PIECE_BYTES):
            yield os.pread(self._descriptor, PIECE_BYTES, offset)


def unpack(read: Callable[[int], bytes], folder: Path) -> None:
    """Writes a stream's files into an empty folder. The stream cannot make links, so no path leads out of it."""
    while line := _line(read):
        header = json_object(line)
        name, size = str(header.get("path", "")), header.get("size")
        path = PurePosixPath(name)
        if not path.parts or path.is_absolute() or ".." in path.parts or not isinstance(size, int) or size < 0:
            raise ValueError(f"refused the file {name!r}")
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        with (folder / path).open("xb") as file:
            file.writelines(_pieces(read, size))


def _line(read: Callable[[int], bytes]) -> bytes:
    line = bytearray()
    while len(line) < _MAX_HEADER_BYTES and not line.endswith(b"\n") and (byte := read(1)):
        line += byte
    return bytes(line)


def _pieces(read: Callable[[int], bytes], size: int) -> Iterator[bytes]:
    while size > 0:
        piece = read(min(size, PIECE_BYTES))
        if not piece:
            raise ValueError("a file is shorter than its size")
        size -= len(piece)
        yield piece
