"""Converts a model to GGUF with llama.cpp's own tools, and tries that file with llama.cpp."""

import json
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import torch
from fidelity import SAMPLE_TOKENS, SAMPLES, Case, Trial
from llama_install import BUILD, PREFIX
from progress import Meter, counted

THREADS = str(torch.get_num_threads())
SHOWN_CHARACTERS = 2000
# llama-server answers so, with the text behind it, if that is not UTF-8, as when the limit cuts a character in two.
UNPARSED = "Failed to parse input at pos 0: "


def run(doing: str, *command: Any, writes: Path | None = None) -> None:
    """Shows the size of the file that the command `writes`, or else its own output."""
    meter = Meter(f"Writing {writes and writes.name}")
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = subprocess.Popen(list(map(str, command)), stdout=log if writes else None, stderr=log)
        while process.poll() is None:
            if writes and writes.exists() and writes.stat().st_size > 1e6:
                meter.show(f"{writes.stat().st_size / 1e6:,.0f} MB")
            time.sleep(0.1)
        if process.returncode != 0:
            log.seek(0)
            raise SystemExit(f"{log.read()[-SHOWN_CHARACTERS:]}\nError: llama.cpp b{BUILD} could not {doing}.")


def convert(folder: Path, path: Path, name: str, quantization: str) -> None:
    """The converter writes 8 bits and more itself. Smaller types need a second step."""
    is_direct = quantization in ("q8_0", "f16", "bf16", "f32")
    first = path if is_direct else folder / "unquantized.gguf"
    options = ["--outfile", first, "--outtype", quantization if is_direct else "auto", "--model-name", name]
    run("convert this model", sys.executable, PREFIX / "bin/convert_hf_to_gguf.py", folder, *options, writes=first)
    if not is_direct:
        run(
            "quantize this model",
            PREFIX / "bin/llama-quantize",
            first,
            path,
            quantization.upper(),
            THREADS,
            writes=path,
        )


class Server(HTTPConnection):
    """A connection to llama-server, through a socket that only this pod can reach."""

    def __init__(self, path: Path) -> None:
        super().__init__("localhost")
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(str(self.path))

    def ask(self, route: str, **body: Any) -> dict:
        try:
            self.request("POST", route, json.dumps(body), {"Content-Type": "application/json"})
            response = self.getresponse()
            answer = json.load(response)
        finally:
            self.close()
        message = answer.get("error", {}).get("message", "")
        if route == "/completion" and message.startswith(UNPARSED):
            return {"content": message.removeprefix(UNPARSED)}
        if response.status != 200:
            raise HTTPException(f"llama-server refused {route}: {answer}")
        return answer


@contextmanager
def serving(path: Path, scratch: Path, context: int) -> Iterator[Server]:
    server, log = Server(scratch / "llama.sock"), scratch / "llama.log"
    # Thinking is on, as in Ollama, so that only the file's own template can turn it off.
    options = f"--threads {THREADS} --ctx-size {context} --parallel 1 --cache-ram 0 --reasoning on --offline".split()
    command = [str(PREFIX / "bin/llama-server"), "--model", str(path), "--host", str(server.path), *options]
    with log.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:
        try:
            while process.poll() is None:
                with suppress(OSError, HTTPException):  # it is still loading
                    server.ask("/tokenize", content="")
                    break
                time.sleep(0.2)
            else:
                said = log.read_text(errors="replace")[-SHOWN_CHARACTERS:]
                raise SystemExit(f"{said}\nError: llama.cpp b{BUILD} could not load the exported file.")
            yield server
        finally:
            process.kill()


def try_file(path: Path, scratch: Path, cases: list[Case]) -> Trial:
    """Prompts come from the file's own chat template and tokenizer, as they will for its users."""
    pairs = scratch / "scores.json"
    pairs.write_text(json.dumps([[case.prompt, case.answer] for case in cases]))
    run("score the file", sys.executable, Path(__file__).with_name("llama_losses.py"), path, THREADS, pairs)
    losses, guesses = json.loads(pairs.read_bytes())
    trial = Trial([], losses, guesses, [])
    with serving(path, scratch, 2 * max(len(case.prompt) for case in cases) + SAMPLE_TOKENS) as server:
        for case in cases:
            text = case.question.get("text") or server.ask("/apply-template", **case.question)["prompt"]
            trial.prompts.append(server.ask("/tokenize", content=text, add_special=True)["tokens"])
        for prompt in counted("Writing sample answers", trial.prompts[:SAMPLES]):
            answer = server.ask("/completion", prompt=prompt, n_predict=SAMPLE_TOKENS, temperature=0)
            trial.samples.append(answer["content"])
    return trial
