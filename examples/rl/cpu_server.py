"""A stand-in for `vllm serve --enable-lora` on CPUs. It runs only cpu_model.py, and has only the routes that TRL calls."""

import json
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import numpy as np
from cpu_model import EOS, HEADS, LAYERS, MAX_TOKENS, WIDTH, base_weights
from safetensors.numpy import load_file

Weights = dict[str, np.ndarray]

BASE = base_weights()
HEAD = WIDTH // HEADS
TURNS = np.exp(1j * np.outer(range(MAX_TOKENS), 10_000 ** -(np.arange(0, HEAD, 2) / HEAD))).astype("c8")
CONFIG = {
    "lora_config": {"max_lora_rank": 512, "max_loras": 8},
    "parallel_config": {"data_parallel_size": 1},
    "model_config": {"dtype": "torch.float32"},
}
adapters: dict[str, Weights] = {}
engine = threading.Lock()
answered = 0


def merged(folder: Path) -> Weights:
    config = json.loads((folder / "adapter_config.json").read_text())
    lora, weights = load_file(folder / "adapter_model.safetensors"), dict(BASE)
    for name in BASE:
        down, up = (lora.get(f"base_model.model.{name}.lora_{side}.weight") for side in "AB")
        if down is not None:
            weights[name] = BASE[name] + config["lora_alpha"] / config["r"] * up @ down
    return weights


def normed(x: np.ndarray) -> np.ndarray:
    return x / np.sqrt((x * x).mean(-1, keepdims=True) + 1e-6)


def log_softmax(x: np.ndarray) -> np.ndarray:
    x = x - x.max(-1, keepdims=True)
    return x - np.log(np.exp(x).sum(-1, keepdims=True))


def rotated(x: np.ndarray, start: int) -> np.ndarray:
    pairs = (x[..., : HEAD // 2] + 1j * x[..., HEAD // 2 :]) * TURNS[start : start + x.shape[1]]
    return np.concatenate([pairs.real, pairs.imag], -1)


def forward(weights: Weights, ids: list[int], start: int, cache: np.ndarray) -> np.ndarray:
    """Reads tokens from position `start` on, and returns the log-probabilities of the next."""
    x, end = weights["model.embed_tokens"][ids], start + len(ids)
    mask = np.triu(np.full((len(ids), end), -np.inf, "f4"), start + 1)
    for layer, (keys, values) in enumerate(cache):

        def project(name: str, rows: np.ndarray, layer: int = layer) -> np.ndarray:
            return rows @ weights[f"model.layers.{layer}.{name}_proj"].T

        inputs = normed(x)
        q, k, v = (project(f"self_attn.{name}", inputs).reshape(-1, HEADS, HEAD).swapaxes(0, 1) for name in "qkv")
        keys[:, start:end], values[:, start:end] = rotated(k, start), v
        attention = np.exp(log_softmax(rotated(q, start) @ keys[:, :end].swapaxes(1, 2) / HEAD**0.5 + mask))
        x = x + project("self_attn.o", (attention @ values[:, :end]).swapaxes(0, 1).reshape(-1, WIDTH))
        inputs = normed(x)
        gate = project("mlp.gate", inputs)
        x = x + project("mlp.down", gate * (1 + np.tanh(gate / 2)) / 2 * project("mlp.up", inputs))
    return log_softmax(weights["lm_head"] @ normed(x[-1]))


def complete(weights: Weights, request: dict[str, Any]) -> dict[str, Any]:
    random, cache = np.random.default_rng(request["seed"]), np.zeros((LAYERS, 2, HEADS, MAX_TOKENS, HEAD), "f4")
    ids: list[int] = []
    unread, start, chosen, likeliest = request["prompt"], 0, [], []
    while len(ids) < request["max_tokens"] and EOS not in ids:
        logs = forward(weights, unread, start, cache)
        ids.append(int(np.argmax(logs + random.gumbel(size=len(logs)))))
        chosen.append(float(logs[ids[-1]]))
        top = [*np.argsort(-logs)[: request["logprobs"]], ids[-1]]
        likeliest.append({f"token_id:{one}": float(logs[one]) for one in top})
        unread, start = ids[-1:], start + len(unread)
    return {"choices": [{"token_ids": ids, "logprobs": {"token_logprobs": chosen, "top_logprobs": likeliest}}]}


def answer(route: str, request: dict[str, Any]) -> object:
    global answered
    if route == "/v1/completions":
        weights = adapters[request["model"]]
        with engine:
            if answered % 1000 == 0:
                print(f"rollout {answered + 1} uses {request['model']}", flush=True)
            answered += 1
            return complete(weights, request)
    if route == "/v1/load_lora_adapter":
        adapters[request["lora_name"]] = merged(Path(request["lora_path"]))
        return {}
    if route == "/v1/unload_lora_adapter":
        del adapters[request["lora_name"]]
        return {}
    if route in ("/health", "/pause", "/resume"):
        return {}
    models = [{"id": name, "max_model_len": MAX_TOKENS} for name in ["base", *adapters]]
    return {"/server_info": {"vllm_config": CONFIG}, "/v1/models": {"data": models}}[route]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            status, body = 200, answer(self.path.partition("?")[0], request)
        except KeyError as error:
            status, body = 404, {"error": f"{error} is unknown"}
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    do_GET = do_POST

    def log_message(self, *_: object) -> None:
        pass


print("This is a stand-in for vLLM, with a tiny random model.", flush=True)
ThreadingHTTPServer.request_queue_size = 1024
ThreadingHTTPServer(("127.0.0.1", int(os.environ.get("PORT", "8000"))), Handler).serve_forever()
