"""Trains a LoRA adapter for a language model: on the answers of conversations, or on all of a plain text."""

from progress import say

say("Loading PyTorch and Transformers.")

import contextlib
import json
import os
import shutil
import warnings
from pathlib import Path

import torch
from base_model import BITS, load_base, without_adapter
from conversation import IGNORED, PLAIN_TEMPLATE, TEMPLATE_ARGUMENTS, ChatFormat, RenderError
from peft import LoraConfig, PeftModel, get_peft_model
from precision import HAS_GPU
from report import OUTPUT, finish, judge
from training import MODEL, PROCESS, REVISION, START, TEST, TRAIN, Rows, max_length_of, measure_lengths, once, train
from transformers import AutoConfig, AutoTokenizer, DataCollatorForSeq2Seq, GenerationConfig
from validation import BestWeights, set_aside

TOKENS_AT_ONCE = 2048 if HAS_GPU else 512
SAMPLES, SAMPLE_TOKENS = (8, 200) if HAS_GPU else (3, 24)
# Each token of an answer is scored, so few rows give a steady loss.
MAX_VALIDATION_ROWS = 200
PROBED_ROWS = 4
# Sample answers quote the data, and the checkpoints are a part of the result. The home folder is private.
FIRST_ANSWERS = Path.home() / "answers-before.json"
# No later run could download a base model from the user's folder, so the result gets a copy of it.
OWN_BASE = without_adapter(START) if START and not REVISION else None
BASE = str(OWN_BASE or MODEL)
ADAPTER = START if START and (START / "adapter_config.json").exists() else None


def stop_tokens() -> list[int]:
    with contextlib.suppress(OSError):  # the model has no generation_config.json
        ids = GenerationConfig.from_pretrained(BASE, revision=REVISION).eos_token_id
        return [ids] if isinstance(ids, int) else ids or []
    return []


warnings.filterwarnings("ignore", "Could not find a config file")  # PEFT asks the Hub at each save
has_own_tokenizer = ADAPTER and (ADAPTER / "tokenizer_config.json").exists()
tokenizer = AutoTokenizer.from_pretrained(
    ADAPTER if has_own_tokenizer else BASE, revision=REVISION, padding_side="right"
)
tokenizer.pad_token = tokenizer.pad_token or tokenizer.eos_token
tokenizer.chat_template = tokenizer.chat_template or PLAIN_TEMPLATE
max_length = max_length_of(AutoConfig.from_pretrained(BASE, revision=REVISION), tokenizer)
chat = ChatFormat(tokenizer, max_length, stop_tokens())


def count_tokens(rows: list[dict]) -> list[int]:
    try:
        return [len(chat.tokenize(row)[0]) for row in rows]
    except RenderError as error:
        raise SystemExit(
            f"The chat template of {MODEL} cannot render the rows: {error}\nChoose another model, or change the rows."
        ) from None


# This renders every row, so it comes before the weights are loaded.
lengths = once("lengths", lambda: measure_lengths(count_tokens, max_length))

probes = [chat.encode(TRAIN[index])["input_ids"] for index in range(min(len(TRAIN), PROBED_ROWS))]
base = load_base(BASE, PROCESS.device if HAS_GPU else "cpu", probes, REVISION)
dtype = base.dtype
if ADAPTER:
    model = PeftModel.from_pretrained(base, ADAPTER, is_trainable=True, torch_device="cpu")
else:
    rank = int(os.environ["LORA_RANK"])
    lora = LoraConfig(task_type="CAUSAL_LM", r=rank, lora_alpha=2 * rank, target_modules="all-linear")
    model = get_peft_model(base, lora)
model.active_peft_config.base_model_name_or_path, model.active_peft_config.revision = (MODEL, REVISION)


def collate(rows: list[dict]) -> dict:
    return DataCollatorForSeq2Seq(tokenizer)([chat.encode(row) for row in rows])


def losses(rows: list[dict]) -> list[tuple[float, int]]:
    """Returns each row's total loss, and the number of tokens that count."""
    batch = {name: tensor.to(PROCESS.device) for name, tensor in collate(rows).items()}
    targets = batch.pop("labels")[:, 1:]
    return [
        (torch.nn.functional.cross_entropy(logits.float(), own, reduction="sum").item(), int((own != IGNORED).sum()))
        for logits, own in zip(model(**batch).logits[:, :-1], targets)
    ]


def question_of(row: dict) -> dict:
    if "text" in row:
        middle = min(len(row["text"]) // 2 + 1, 400)
        start = row["text"][:middle].rsplit(" ", 1)[0] or row["text"][:middle]
        return {"input": start, "expected": row["text"][len(start) :]}
    return {"input": row["messages"][-2]["content"], "expected": row["messages"][-1]["content"]}


def generate(row: dict) -> str:
    if "text" in row:
        ids = tokenizer(question_of(row)["input"]).input_ids
    else:
        ids = tokenizer.apply_chat_template(row["messages"][:-1], add_generation_prompt=True, **TEMPLATE_ARGUMENTS)
        ids = ids["input_ids"]
    count = min(SAMPLE_TOKENS, max_length // 2)
    prompt = torch.tensor([ids[count - max_length :]], device=PROCESS.device)
    output = model.generate(
        input_ids=prompt, attention_mask=torch.ones_like(prompt), max_new_tokens=count, do_sample=False, use_cache=True
    )
    return tokenizer.decode(output[0, prompt.shape[1] :], skip_special_tokens=True)


def validate(rows: Rows) -> dict:
    model.eval()
    totals, counts = zip(*rows.map("Scoring the validation rows", losses, rows_at_once))
    return {"loss": sum(totals) / sum(counts)}


def evaluate() -> dict:
    model.eval()
    totals, counts = zip(*TEST.map("Scoring the held-out rows", losses, rows_at_once))
    loss = sum(totals) / sum(counts)
    scores = {"loss": loss, "perplexity": torch.tensor(loss).exp().item()}
    answers = TEST.map("Writing sample answers", lambda rows: [generate(*rows)], 1, SAMPLES)
    return {"scores": scores, "losses": totals, "answers": answers}


def evaluate_before() -> dict:
    """Returns what may be saved with the checkpoints."""
    result = evaluate()
    answers = result.pop("answers")
    if PROCESS.is_main_process:
        FIRST_ANSWERS.write_text(json.dumps(answers))
    return result


rows_at_once = max(1, TOKENS_AT_ONCE // lengths["longest"])
before = once("before", evaluate_before)
saves_memory = base.supports_gradient_checkpointing and (HAS_GPU or lengths["longest"] > TOKENS_AT_ONCE)
best = BestWeights(model, set_aside(MAX_VALIDATION_ROWS), validate, does_start_compete=ADAPTER is not None)
settings = {"activation_checkpointing": saves_memory, "ddp_find_unused_parameters": False}
facts = train(model, dtype, collate, rows_at_once, best, **settings)
after = evaluate()

if OWN_BASE and PROCESS.is_main_process:
    shutil.copytree(OWN_BASE, OUTPUT / "model", dirs_exist_ok=True)
# An older checkpoint has the first answers itself, and a run that got only the checkpoint has none.
saved = json.loads(FIRST_ANSWERS.read_text()) if FIRST_ANSWERS.exists() else [""] * len(after["answers"])
answers = enumerate(zip(before.get("answers", saved), after["answers"]))
finish(
    "text-generation",
    [model, tokenizer],
    scores={"before": before["scores"], "after": after["scores"]},
    samples=[{**question_of(TEST[index]), "before": old, "after": new} for index, (old, new) in answers],
    truncated=lengths["truncated"],
    verdict=judge([old - new for old, new in zip(before["losses"], after["losses"])]),
    inputs={"maxLength": max_length, "templateArguments": TEMPLATE_ARGUMENTS, "bits": BITS},
    **facts,
)
