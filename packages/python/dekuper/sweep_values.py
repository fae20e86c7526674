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
    """Returns the argument that sweeps `name` over exactly these values. Lists and dictionaries stay whole."""
    if isinstance(choices, (str, bytes)):
        raise _usage(f"The values of {name} are one text.", f"Write a list, as in [{choices!r}].")
    if isinstance(choices, range):
        return f"{name}=range({choices.start},{choices.stop},{choices.step})"
    plain, write = (_HYDRA_VALUE, _hydra_text_of) if re.search(r"[+./@]", name) else (_PLAIN_VALUE, text_of)
    texts = list(map(write, choices))
    argument = ",".join(text if plain.fullmatch(text) else json.dumps(text, ensure_ascii=False) for text in texts)
    if len(argument.encode()) > _MAX_ARGUMENT_BYTES:
        raise _usage(f"The values of {name} have more than 128 KB.", "Sweep over a range, or call run_commands.")
    return f"{name}={argument}"


def text_of(value: object) -> str:
    """Returns a value as a program reads it in an argument or a variable. Lists and dictionaries become JSON."""
    value = _to_builtin(value)
    if not isinstance(value, (list, tuple, dict)):
        return str(value)
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=_to_json_value)


def _hydra_text_of(value: object, is_nested: bool = False) -> str:
    """Hydra's grammar is JSON's, except that it allows no quotes around a key."""
    value = _to_builtin(value)
    if isinstance(value, dict):
        return "{" + ",".join(f"{key}:{_hydra_text_of(item, True)}" for key, item in value.items()) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(_hydra_text_of(item, True) for item in value) + "]"
    return json.dumps(value, ensure_ascii=False, default=_to_json_value) if is_nested or value is None else str(value)


def _to_builtin(value: object) -> object:
    """Turns an array or a tensor into a list."""
    return _to_json_value(value) if getattr(value, "ndim", 0) else value


def _to_json_value(value: object) -> object:
    return value.tolist() if hasattr(value, "tolist") else str(value)


def _usage(message: str, hint: str) -> DekuperError:
    return DekuperError({"code": "USAGE", "message": message, "hint": hint})
