"""Finds a GGUF file's loss and best guess at each token of some answers. Arguments: the file, threads, a JSON file.

llama.cpp's server gives no probabilities for a given text, so this calls its library. It is a process of its own,
because torch brings other versions of the libraries that llama.cpp needs. The JSON file has `[prompt, answer]`
pairs, which the result replaces.
"""

import ctypes
import json
import sys
from ctypes import POINTER, c_bool, c_char_p, c_float, c_int8, c_int32, c_void_p
from pathlib import Path
from typing import Any

from llama_install import PREFIX
from progress import counted

library = ctypes.CDLL(str(PREFIX / "lib/libllama.so"))
BATCH = 256


class Parameters(ctypes.Structure):
    """Larger than both of llama.h's parameter structures. The names are those of the context's first fields."""

    _fields_ = (
        *((name, c_int32) for name in ("n_ctx", "n_batch", "n_ubatch", "n_seq_max", "n_threads", "n_threads_batch")),
        ("rest", c_void_p * 64),
    )


class Batch(ctypes.Structure):
    _fields_ = (
        ("n_tokens", c_int32),
        ("token", POINTER(c_int32)),
        *((name, c_void_p) for name in ("embd", "pos", "n_seq_id", "seq_id")),
        ("logits", POINTER(c_int8)),
    )


def call(name: str, result: Any, *arguments: Any) -> Any:
    function = getattr(library, f"llama_{name}")
    function.restype = result
    value = function(*arguments)
    if result is c_void_p and not value:
        raise SystemExit(f"llama_{name} failed.")
    return c_void_p(value) if result is c_void_p else value


def main() -> None:
    import numpy as np  # only after llama.cpp has loaded its own C++ library

    cases = json.loads(Path(sys.argv[3]).read_bytes())
    call("backend_init", None)
    defaults = call("model_default_params", Parameters)
    model = call("model_load_from_file", c_void_p, c_char_p(sys.argv[1].encode()), defaults)
    words = call("vocab_n_tokens", c_int32, call("model_get_vocab", c_void_p, model))
    settings = call("context_default_params", Parameters)
    settings.n_ctx = max(len(prompt + answer) for prompt, answer in cases)
    settings.n_threads = settings.n_threads_batch = int(sys.argv[2])
    context = call("init_from_model", c_void_p, model, settings)

    losses, guesses = [], []
    for prompt, answer in counted("Scoring", cases):
        call("memory_clear", None, call("get_memory", c_void_p, context), c_bool(True))
        tokens = prompt + answer
        for first in range(0, len(tokens) - 1, BATCH):
            places = range(first, min(first + BATCH, len(tokens) - 1))
            wanted = [place + 1 >= len(prompt) for place in places]
            ids = (c_int32 * BATCH)(*(tokens[place] for place in places))
            batch = Batch(n_tokens=len(places), token=ids, logits=(c_int8 * BATCH)(*wanted))
            if call("decode", c_int32, context, batch) != 0:
                raise SystemExit("llama_decode failed.")
            for index in (index for index, is_wanted in enumerate(wanted) if is_wanted):
                logits = np.ctypeslib.as_array(call("get_logits_ith", POINTER(c_float), context, index), [words])
                top = logits.max()
                losses.append(float(top + np.log(np.exp(logits - top).sum()) - logits[tokens[first + index + 1]]))
                guesses.append(int(logits.argmax()))
    Path(sys.argv[3]).write_text(json.dumps([losses, guesses]))


main()
