"""The pool's command line. It starts one side of the pool in the background, and then becomes the given command."""

from __future__ import annotations

import argparse
import os
import re
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from contextlib import suppress
from pathlib import Path
from typing import Callable

from dekuper.pool._front import Front
from dekuper.pool._http import Address, Listener, Route, log
from dekuper.pool._replica import Replica

_REPLICA_PORT = 8642
_VLLM_PORT = 8000
_LOOPBACK = "127.0.0.1"
_SIGNALS = ("HUP", "INT", "QUIT", "ABRT", "USR1", "USR2", "ALRM", "TERM", "XCPU")


def _port(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < 2**16:
        raise argparse.ArgumentTypeError(f"got {text!r}, expected a port")
    return int(text)


def _seconds(text: str) -> float:
    if not re.fullmatch(r"\d{1,6}(\.\d+)?", text) or float(text) == 0:
        raise argparse.ArgumentTypeError(f"got {text!r}, expected seconds above 0")
    return float(text)


def _address(text: str) -> Address:
    host, _, port = text.rpartition(":")
    if not host:
        raise argparse.ArgumentTypeError(f"got {text!r}, expected HOST:PORT")
    return host, _port(port)


def _servers(text: str) -> dict[str, Address]:
    """Returns the seats of a role, or the one server at HOST:PORT, by their names in the log."""
    if ":" in text:
        return {text: _address(text)}
    members = os.environ.get("DEKUPER_MEMBERS", "")
    seats = [seat for seat in members.split(",") if re.fullmatch(rf"{re.escape(text)}(-\d+)?", seat)]
    if not members:
        raise argparse.ArgumentTypeError(f"{text!r} names a role, but this is no run with roles; give HOST:PORT")
    if not seats:
        raise argparse.ArgumentTypeError(f"the run has no role {text!r}; its members are {members}")
    return {seat: (seat, _REPLICA_PORT) for seat in seats}


def _parse(words: list[str]) -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(
        prog="python -m dekuper.pool", description="Makes several rollout servers look like one to a trainer."
    )
    sides = parser.add_subparsers(dest="side", required=True, prog=parser.prog)
    connect = sides.add_parser(
        "connect", help="run a trainer", usage="%(prog)s SERVERS... --share FOLDER [options] -- COMMAND..."
    )
    connect.add_argument("servers", nargs="+", type=_servers, metavar="SERVERS", help="a role, or HOST:PORT")
    connect.add_argument("--share", required=True, metavar="FOLDER", help="the only folder that adapters may come from")
    connect.add_argument("--port", type=_port, default=_VLLM_PORT, help="where the trainer calls (default: 8000)")
    connect.add_argument(
        "--timeout", type=_seconds, default=30, metavar="SECONDS", help="when a silent server is lost (default: 30)"
    )
    serve = sides.add_parser("serve", help="run a rollout server", usage="%(prog)s [options] -- COMMAND...")
    serve.add_argument("--port", type=_port, default=_VLLM_PORT, help="where the command listens (default: 8000)")
    serve.add_argument(
        "--listen",
        type=_address,
        default=("0.0.0.0", _REPLICA_PORT),
        metavar="HOST:PORT",
        help=f"where the trainer's pool calls (default: 0.0.0.0:{_REPLICA_PORT})",
    )
    at = words.index("--") if "--" in words else len(words)
    options, command = parser.parse_args(words[:at]), words[at + 1 :]
    if not command:
        parser.error("expected a command after --")
    return options, command


def _listen(address: Address) -> Listener:
    # The pool of a command that has just ended holds its port a moment longer.
    for _ in range(30):
        with suppress(OSError):
            return Listener(address)
        time.sleep(0.1)
    try:
        return Listener(address)
    except OSError as error:
        sys.exit(f"pool: cannot listen on {address[0]}:{address[1]}: {error.strerror}")


def _serve_in_background(listener: Listener, make_route: Callable[[Path], Route]) -> None:
    """Serves from a detached process for as long as this one lives.

    A pod chooses the signal for each process by its handlers and its children. As neither the command's parent nor
    its child, the pool leaves signals and the exit code as they would be without it, and it serves to the end of the
    command's grace period.
    """
    command_pid = os.getpid()
    if child := os.fork():
        os.waitpid(child, 0)
        listener.server_close()
        return
    try:
        for name in _SIGNALS:
            signal.signal(signal.Signals[f"SIG{name}"], signal.SIG_IGN)
        if os.fork():
            return
        # Snapshots include /tmp, but not /var/tmp.
        parent = "/var/tmp" if "TMPDIR" not in os.environ and os.access("/var/tmp", os.W_OK) else None
        scratch = Path(tempfile.mkdtemp(prefix=".dekuper-pool-", dir=parent))
        listener.route = make_route(scratch)
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        while _is_running(command_pid):
            time.sleep(0.1)
        shutil.rmtree(scratch, ignore_errors=True)
    except Exception:  # noqa: BLE001 - The exit below would hide it.
        traceback.print_exc()
    finally:
        os._exit(0)


def _is_running(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError:
        return False
    # A caller that reads the command's output to its end reaps the command only after the pool has gone.
    with suppress(OSError):
        return not Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].startswith(b"Z")
    return True


def _main() -> None:
    options, command = _parse(sys.argv[1:])
    # Trainers and servers speak HTTP on their first worker only. A second pool would unload the first one's adapters.
    if os.environ.get("NODE_RANK", "0") == "0":
        if options.side == "serve":
            _serve_in_background(
                _listen(options.listen), lambda scratch: Replica((_LOOPBACK, options.port), scratch).route
            )
        else:
            servers = {name: address for found in options.servers for name, address in found.items()}
            _serve_in_background(
                _listen((_LOOPBACK, options.port)),
                lambda scratch: Front(servers, Path(options.share), scratch, options.timeout).route,
            )
    # Python ignores these two, and the command would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        log(f"cannot run {command[0]}: {error.strerror}")
        sys.exit(127 if isinstance(error, FileNotFoundError) else 126)


if __name__ == "__main__":
    _main()
