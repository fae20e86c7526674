"""Writes Python values in the grammar of `--sweep`."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable

from dekuper.command import DekuperError

# Linux refuses a longer argument.
_MAX_ARGUMENT_BYTES = 128_000
_PLAIN_VALUE = re.compile(r"(?!.*\d\.\.-?\d)[\w.+/:=@-]+")
# Hydra reads an override's brackets and quotes itself.
_HYDRA_VALUE = re.compile(r"""(?!.*\d\.\.-?\d)[^,"'()\[\]{}]+|\[.*\]|\$?\{.*\}|".*"|'.*'""")


def sweep_argument(name: str, choices: Iterable[object]) -> str:
    """Returns the argument that sweeps `name` over exactly these values. Lists and dictionaries are written as JSON."""
    if isinstance(choices, (str, bytes)):
        raise _usage(f"The values of {name} are one text.", f"Write a list, as in [{choices!r}].")
    if isinstance(choices, range):
        return f"{name}=range({choices.start},{choices.stop},{choices.step})"
    plain = _HYDRA_VALUE if re.search(r"[+./@]", name) else _PLAIN_VALUE
    texts = [_text_of(value) for value in choices]
    argument = ",".join(text if plain.fullmatch(text) else json.dumps(text, ensure_ascii=False) for text in texts)
    if len(argument.encode()) > _MAX_ARGUMENT_BYTES:
        raise _usage(f"The values of {name} have more than 128 KB.", "Sweep over a range, or call run_commands.")
    return f"{name}={argument}"


def _text_of(value: object) -> str:
    is_nested = isinstance(value, (list, tuple, dict))
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=str) if is_nested else str(value)


def _usage(message: str, hint: str) -> DekuperError:
    return DekuperError({"code": "USAGE", "message": message, "hint": hint})
