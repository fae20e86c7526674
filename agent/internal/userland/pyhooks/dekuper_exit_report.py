"""Tells the pod's agent how this program has ended, which a shell script may hide and a blocked exit may delay.

The process connects when it starts, and writes one line when its main script is over, before it waits for any thread,
child or exit handler: `exit`, the exit code, the exception's type and its place, separated by tabs. After a fatal
signal, `faulthandler` writes to the connection instead. Nothing here changes what the program prints or returns.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False  # Importing `typing` would slow down each start of Python.
if TYPE_CHECKING:
    from types import FrameType, TracebackType
    from typing import Any, NoReturn

# This environment variable names the agent's abstract socket. If it is unset, nothing is reported.
SOCKET_VARIABLE = "DEKUPER_EXIT_REPORT"
CONNECT_TIMEOUT_SECONDS = 5
EXIT_NO_SCRIPT = 2
EXIT_INTERRUPTED = 130


class ExitBlocked(KeyboardInterrupt):
    """Interrupts what keeps a finished program from exiting, as Ctrl-C would."""


class ExitReport:
    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self.identity = os.fstat(descriptor).st_ino
        self.pid = os.getpid()
        self.is_sent = False
        self.exit_code = EXIT_NO_SCRIPT if is_script_missing() else 0
        self.system_exit: SystemExit | None = None

    def is_connected(self) -> bool:
        """A program may close all descriptors, and open a file of its own under the same number."""
        try:
            return os.fstat(self.descriptor).st_ino == self.identity
        except OSError:
            return False

    def send(self, exit_code: int, error: BaseException | None) -> bool:
        """Reports the first end of the process that has connected, and returns whether this was it."""
        if self.is_sent or os.getpid() != self.pid or not self.is_connected():
            return False
        self.is_sent = True
        kind, place = (type(error).__name__, own_place(error.__traceback__)) if error is not None else ("", "")
        try:
            os.write(self.descriptor, f"exit\t{exit_code & 255}\t{kind}\t{place}\n".encode(errors="replace"))
        except OSError:
            return False
        return True

    def send_outcome(self) -> bool:
        if self.system_exit is not None:
            # Hydra and many scripts print the exception themselves, and then call `sys.exit(1)`.
            return self.send(self.exit_code, uncaught_exception() or self.system_exit.__context__)
        error = uncaught_exception()
        if error is None:
            return self.send(self.exit_code, None)
        return self.send(EXIT_INTERRUPTED if isinstance(error, KeyboardInterrupt) else 1, error)

    def watch_system_exit(self) -> None:
        """Sees `sys.exit`, `exit` and `raise SystemExit` alike, and only if nothing has caught them.

        Python has no hook for that, but it reads the exception's `code` when no frame is left.
        """
        import gc

        [attributes] = gc.get_referents(vars(SystemExit))
        original = attributes["code"]

        def read_code(error: SystemExit) -> Any:
            code = original.__get__(error)
            if sys._getframe().f_back is None:
                self.system_exit = error
                self.exit_code = code if isinstance(code, int) else int(code is not None)
            return code

        attributes["code"] = property(read_code, original.__set__, original.__delete__)
        (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()

    def watch_shutdown(self) -> None:
        """Wraps the first step of Python's exit, in which it waits for threads. Exit handlers come after it."""
        import threading

        join_threads = vars(threading)["_shutdown"]

        def report_and_join_threads() -> None:
            caller = sys._getframe().f_back
            if caller is not None and caller.f_code.co_name == "_bootstrap":  # A child of multiprocessing.
                is_reported = self.send(caller.f_locals.get("exitcode", 1), None)
            else:
                is_reported = self.send_outcome()
            self.system_exit = None  # Its traceback holds the script's frames, whose files Python must close.
            try:
                if is_reported:
                    allow_interruption()
                join_threads()
            except ExitBlocked:
                pass

        vars(threading)["_shutdown"] = report_and_join_threads

    def watch_immediate_exit(self) -> None:
        exit_now = os._exit

        def report_and_exit(status: int) -> NoReturn:
            try:
                self.send(status, sys.exc_info()[1] or uncaught_exception())
            finally:
                exit_now(status)

        os._exit = report_and_exit

    def watch_fatal_signals(self) -> None:
        import faulthandler

        if not faulthandler.is_enabled():
            faulthandler.enable(self.descriptor, all_threads=False)
        os.register_at_fork(after_in_child=self.disconnect)

    def disconnect(self) -> None:
        """Keeps a fork's fatal signal from counting as its parent's."""
        if self.is_connected():
            nowhere = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nowhere, self.descriptor, inheritable=False)
            os.close(nowhere)


def is_script_missing() -> bool:
    return sys.argv[0].endswith(".py") and not os.path.exists(sys.argv[0])


def uncaught_exception() -> BaseException | None:
    """Python stores it before it calls `sys.excepthook`, whichever that is. pytest and IPython store caught ones."""
    error: BaseException | None = getattr(sys, "last_value", None)
    traceback = getattr(error, "__traceback__", None)
    if traceback is None:
        return error if isinstance(error, SyntaxError) and "IPython" not in sys.modules else None
    frame = traceback.tb_frame
    return error if frame.f_back is None and frame.f_code.co_name in ("<module>", "_run_module_as_main") else None


def own_place(traceback: TracebackType | None) -> str:
    """Returns the innermost line that is neither Python's nor an installed package's, such as `train.py:88`."""
    place, others = "", ("<", os.path.dirname(os.__file__) + "/", os.path.dirname(sys.executable) + "/")
    while traceback is not None:
        file = traceback.tb_frame.f_code.co_filename
        if not file.startswith(others) and "-packages/" not in file:
            place = f"{os.path.basename(file)}:{traceback.tb_lineno}"
        traceback = traceback.tb_next
    return place


def allow_interruption() -> None:
    """The agent sends SIGWINCH, which does no harm once Python has removed its handlers."""
    signal: Any = __import__("_signal")

    def interrupt(number: int, frame: FrameType | None) -> NoReturn:
        raise ExitBlocked("the script has ended, and its exit has been blocked for too long")

    signal.signal(signal.SIGWINCH, interrupt)


def connect(name: str) -> int:
    """Returns once the agent has seen who has started this process. `socket` would be slow to import."""
    import _socket

    connection = _socket.socket(_socket.AF_UNIX)
    try:
        connection.settimeout(CONNECT_TIMEOUT_SECONDS)
        connection.connect("\0" + name)
        if not connection.recv(1):
            raise ConnectionRefusedError
        return connection.detach()
    finally:
        connection.close()


def install(name: str) -> None:
    try:
        __import__("_signal").set_wakeup_fd(-1)  # This fails in a subinterpreter, whose end is not the program's.
        report = ExitReport(connect(name))
    except (OSError, ValueError):  # The program may also have a network namespace of its own.
        return
    report.watch_system_exit()
    report.watch_shutdown()
    report.watch_immediate_exit()
    report.watch_fatal_signals()


if os.environ.get(SOCKET_VARIABLE) and sys.implementation.name == "cpython" and sys.version_info >= (3, 8):
    install(os.environ[SOCKET_VARIABLE])
