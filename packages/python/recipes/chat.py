"""Trains a LoRA adapter for a language model: on the answers of conversations, or on all of a plain text."""

import os
import warnings

import torch
from peft import LoraConfig, get_peft_model
from report import finish, judge
from training import DTYPE, HAS_GPU, MODEL, PROCESS, REVISION, TEST, max_length_of, measure_lengths, once, train
from transformers import AutoModelForCausalLM, AutoTokenizer, DataCollatorForSeq2Seq

IGNORED = -100
PLACEHOLDER = "\0answer\0"
TOKENS_AT_ONCE = 2048 if HAS_GPU else 512
SAMPLES, SAMPLE_TOKENS = (8, 200) if HAS_GPU else (3, 24)
PLAIN_TEMPLATE = (
    "{{ bos_token or '' }}{% for message in messages %}{{ message.role + ':\n' + message.content }}"
    "{{ eos_token if message.role == 'assistant' else '\n\n' }}{% endfor %}"
    "{{ 'assistant:\n' if add_generation_prompt else '' }}"
)

warnings.filterwarnings("ignore", "Could not find a config file")  # PEFT asks the Hub at each save
tokenizer = AutoTokenizer.from_pretrained(MODEL, revision=REVISION, padding_side="right")
tokenizer.pad_token = tokenizer.pad_token or tokenizer.eos_token
tokenizer.chat_template = tokenizer.chat_template or PLAIN_TEMPLATE
device_map = {"": PROCESS.device} if HAS_GPU else None
base = AutoModelForCausalLM.from_pretrained(MODEL, revision=REVISION, dtype=DTYPE, device_map=device_map)
rank = int(os.environ["LORA_RANK"])
lora = LoraConfig(task_type="CAUSAL_LM", r=rank, lora_alpha=2 * rank, target_modules="all-linear")
model = get_peft_model(base, lora, revision=REVISION)
max_length = max_length_of(base, tokenizer)


def tokenize(row: dict) -> tuple[list[int], list[int]]:
    """Returns a row's tokens and labels."""
    if "text" in row:
        ids = [*tokenizer(row["text"]).input_ids, tokenizer.eos_token_id]
        return ids, ids
    # Few chat templates mark the answers, so placeholders show where they go.
    turns = row["messages"]
    blanked = [{**turn, "content": PLACEHOLDER} if turn["role"] == "assistant" else turn for turn in turns]
    text, *gaps = tokenizer.apply_chat_template(blanked, tokenize=False).split(PLACEHOLDER)
    spans = []
    for answer, gap in zip((turn["content"] for turn in turns if turn["role"] == "assistant"), gaps, strict=True):
        end_of_turn = os.path.commonprefix([gap, gaps[-1]]).rstrip()
        spans.append((len(text), len(text + answer + end_of_turn)))
        text += answer + gap
    tokens = tokenizer(text, add_special_tokens=False, return_offsets_mapping=True)
    is_answer = [any(start < last <= end for start, end in spans) for _, last in tokens.offset_mapping]
    return tokens.input_ids, [token if counts else IGNORED for token, counts in zip(tokens.input_ids, is_answer)]


def truncate(ids: list[int], labels: list[int]) -> dict:
    """Cuts a long row's end, and also its start if the prompt would leave no room for the answer."""
    answer = next((at for at, label in enumerate(labels) if label != IGNORED), 0)
    start = max(0, min(answer - max_length // 2, len(ids) - max_length))
    return {"input_ids": ids[start : start + max_length], "labels": labels[start : start + max_length]}


def collate(rows: list[dict]) -> dict:
    return DataCollatorForSeq2Seq(tokenizer)([truncate(*tokenize(row)) for row in rows])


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
        ids = tokenizer.apply_chat_template(row["messages"][:-1], add_generation_prompt=True, enable_thinking=False)
        ids = ids["input_ids"]
    count = min(SAMPLE_TOKENS, max_length // 2)
    prompt = torch.tensor([ids[count - max_length :]], device=PROCESS.device)
    output = model.generate(
        input_ids=prompt, attention_mask=torch.ones_like(prompt), max_new_tokens=count, do_sample=False, use_cache=True
    )
    return tokenizer.decode(output[0, prompt.shape[1] :], skip_special_tokens=True)


def evaluate() -> dict:
    model.eval()
    totals, counts = zip(*TEST.map(losses, rows_at_once))
    loss = sum(totals) / sum(counts)
    scores = {"loss": loss, "perplexity": torch.tensor(loss).exp().item()}
    return {"scores": scores, "losses": totals, "answers": TEST.map(lambda rows: [generate(*rows)], 1, SAMPLES)}


lengths = once("lengths", lambda: measure_lengths(lambda rows: [len(tokenize(row)[0]) for row in rows], max_length))
rows_at_once = max(1, TOKENS_AT_ONCE // lengths["longest"])
before = once("before", evaluate)
saves_memory = base.supports_gradient_checkpointing and (HAS_GPU or lengths["longest"] > TOKENS_AT_ONCE)
facts = train(model, collate, rows_at_once, activation_checkpointing=saves_memory, ddp_find_unused_parameters=False)
after = evaluate()

answers = enumerate(zip(before["answers"], after["answers"]))
finish(
    "text-generation",
    [model, tokenizer],
    scores={"before": before["scores"], "after": after["scores"]},
    samples=[{**question_of(TEST[index]), "before": old, "after": new} for index, (old, new) in answers],
    truncated=lengths["truncated"],
    verdict=judge([old - new for old, new in zip(before["losses"], after["losses"])]),
    **facts,
)
