"""Tiny random models, and a way to run a recipe's script on them in a second or two."""

import copy
import gc
import json
import os
import runpy
import shutil
import socket
import string
import sys
import tempfile
import traceback
from pathlib import Path

import peft  # noqa: F401  Each run is a fork, which inherits the slow imports.
import torch
from tokenizers import Tokenizer, models, processors
from transformers import AutoConfig, AutoModel, AutoModelForCausalLM, PreTrainedTokenizerFast, Trainer  # noqa: F401

RECIPES = Path(__file__).resolve().parents[2] / "packages/python/recipes"
SPECIALS = ["<pad>", "<s>", "</s>", "<|user|>", "<|assistant|>", "<|system|>", "<|end|>", "<|return|>"]
SIZES = {"hidden_size": 64, "num_hidden_layers": 2, "num_attention_heads": 2, "intermediate_size": 64}
CLOSING_TEMPLATE = (
    "{% for m in messages %}<|{{ m.role }}|>{{ m.content }}<|end|>\n{% endfor %}"
    "{{ '<|assistant|>' if add_generation_prompt else '' }}"
)
torch.set_num_threads(1)


def tokenizer_of(template=None):
    """Has a token for each character."""
    vocabulary = {token: id for id, token in enumerate([*SPECIALS, *string.printable])}
    backend = Tokenizer(models.BPE(vocabulary, []))
    backend.post_processor = processors.TemplateProcessing(single="<s> $A", special_tokens=[("<s>", 1)])
    backend.add_special_tokens(SPECIALS)
    names = {"pad_token": "<pad>", "bos_token": "<s>", "eos_token": "</s>"}
    return PreTrainedTokenizerFast(tokenizer_object=backend, chat_template=template, **names)


def save_model(folder, kind, template=CLOSING_TEMPLATE):
    tokenizer = tokenizer_of(template)
    config = AutoConfig.for_model(kind, vocab_size=len(tokenizer), pad_token_id=0, **SIZES)
    torch.manual_seed(0)
    (AutoModelForCausalLM if kind == "llama" else AutoModel).from_config(config).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    return str(folder)


class Task:
    """A task folder, whose checkpoints stay from one run to the next."""

    def __init__(self, folder, script, model, train, test, **env):
        self.folder, self.script = Path(folder), script
        labels = sorted({row["label"] for row in train if "label" in row})
        kind = "labelled-images" if "image" in train[0] else "labelled-text" if labels else "chat"
        kind = "text" if list(train[0]) == ["text"] else kind
        manifest = {"version": 1, "kind": kind, "labels": labels, "skipped": 0, "distinctHeldOut": len(test)}
        (self.folder / "data").mkdir(parents=True)
        (self.folder / "data/dataset.json").write_text(json.dumps(manifest))
        for name, rows in (("train", train), ("test", test)):
            (self.folder / f"data/{name}.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in rows))
        (self.folder / "usage.txt").write_text("")
        self.env = {"MODEL": model, "MODEL_REVISION": "main", "HOME": str(folder), "HF_HUB_OFFLINE": "1"}
        self.env |= {"EPOCHS": "2", "BATCH_SIZE": "8", "MAX_LENGTH": "64", "LORA_RANK": "4", **env}

    def start_from(self, folder, needs_base=False, labels=None):
        """Does what the client does for `--model FOLDER`. A classifier goes on with `labels`."""
        shutil.copytree(folder, self.folder / "start-model", ignore=shutil.ignore_patterns("README.md"))
        self.env |= {"START_VERSION": "1"} | ({} if needs_base else {"MODEL": "start-model", "MODEL_REVISION": None})
        if labels:
            path = self.folder / "data/dataset.json"
            path.write_text(json.dumps({**json.loads(path.read_text()), "labels": labels, "continuesLabels": True}))
        return self

    def export(self, **options):
        """Merges the tuned model in its own folder, and returns the exit code, the output and the report."""
        if self.env["MODEL_REVISION"] and not (self.folder / "base-model").exists():
            (self.folder / "base-model").symlink_to(self.env["MODEL"])
        shutil.copyfile(self.folder / "held-out.jsonl", self.folder / "data/held-out.jsonl")
        exporting = copy.copy(self)
        exporting.script = "export.py"
        env = {"DATA_KIND": "chat", "EXPORT_NAME": "tiny", "EXPORT_FORMAT": "merged", "HELD_OUT_ROWS": "6"}
        code, log = exporting.run(**env | options)
        path = self.folder / "output/export.json"
        return code, log, json.loads(path.read_text()) if path.exists() else None

    def run(self, processes=1, recipes=RECIPES, stop_at=None, before=None, **env):
        """Returns the first exit code and all output. Each process calls `before`, and gets SIGTERM at `stop_at`."""
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
        with tempfile.TemporaryFile("a+") as log:
            gc.freeze()  # Otherwise each fork scans, and so copies, all objects of the imports.
            pids = []
            for rank in range(processes):
                group = {"RANK": rank, "LOCAL_RANK": rank, "WORLD_SIZE": processes, "LOCAL_WORLD_SIZE": processes}
                group |= {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port}
                variables = {**self.env, **env, **(group if processes > 1 else {})}
                pids.append(os.fork() or self._become_script(variables, recipes, stop_at, before, log))
            codes = [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in pids]
            log.seek(0)
            return codes[0], log.read()

    def _become_script(self, variables, recipes, stop_at, before, log):
        code = 1
        try:
            sys.stdout = sys.stderr = log
            os.chdir(self.folder)
            tempfile.tempdir = str(self.folder)
            os.environ.update({name: str(value) for name, value in variables.items() if value is not None})
            sys.path.insert(0, str(recipes))
            for script in Path(recipes).glob("*.py"):
                sys.modules.pop(script.stem, None)
            import training

            def signal_at_step(checkpoints, args, state, *_, **__):
                checkpoints.has_signal |= state.global_step + 1 == stop_at

            training.Checkpoints.on_step_begin = signal_at_step
            if before:
                before()
            runpy.run_path(str(Path(recipes, self.script)))
            code = 0
        except SystemExit as end:
            print(end.code)
            code = end.code if isinstance(end.code, int) else 1
        except BaseException:  # noqa: BLE001  The fork must never return into the test.
            traceback.print_exc()
        finally:
            log.flush()
            os._exit(code)

    @property
    def report(self):
        return json.loads((self.folder / "output/report.json").read_text())
