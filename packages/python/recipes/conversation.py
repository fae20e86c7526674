"""Turns rows into a language model's tokens and labels, with the model's own chat template. It needs no weights."""

import json
import os
import re
from collections.abc import Collection
from functools import lru_cache
from typing import Any

from jinja2 import TemplateError

IGNORED = -100
# A thinking model would otherwise be prompted for thoughts that the rows do not have.
TEMPLATE_ARGUMENTS = {"enable_thinking": False}
PLAIN_TEMPLATE = (
    "{{ bos_token or '' }}{% for message in messages %}{{ message.role + ':\n' + message.content }}"
    "{{ eos_token if message.role == 'assistant' else '\n\n' }}{% endfor %}"
    "{{ 'assistant:\n' if add_generation_prompt else '' }}"
)
PLACEHOLDER = "\0answer\0"


def with_fixed_arguments(template: str) -> str:
    """Returns a template that renders as in training, whatever arguments a server or its caller passes."""
    used = [(name, value) for name, value in TEMPLATE_ARGUMENTS.items() if name in template]
    return "".join(f"{{% set {name} = {json.dumps(value)} %}}" for name, value in used) + template


class RenderError(Exception):
    """The chat template refuses a conversation, or leaves out a part of it."""


class ChatFormat:
    """`stops` are the tokens at which the model stops generating, beside the tokenizer's own."""

    def __init__(self, tokenizer: Any, max_length: int, stops: Collection[int] = ()) -> None:
        self.tokenizer = tokenizer
        self.max_length = max_length
        self.stops = {*stops, tokenizer.eos_token_id}
        self.specials = {id for id, token in tokenizer.added_tokens_decoder.items() if token.content.strip()}
        self._require_all_turns = lru_cache(256)(self._require_all_turns_of)
        self._close = lru_cache(256)(self._close_turn)

    def render(self, turns: list[dict]) -> str:
        try:
            return self.tokenizer.apply_chat_template(turns, tokenize=False, **TEMPLATE_ARGUMENTS)
        except (TemplateError, TypeError) as error:
            raise RenderError(str(error)[:200]) from error

    def tokenize(self, row: dict) -> tuple[list[int], list[int]]:
        """Returns a row's tokens and labels. Each answer is labelled, up to a token that ends its turn."""
        if "text" in row:
            ids = [*self.tokenizer(row["text"]).input_ids, self.tokenizer.eos_token_id]
            return ids, ids
        turns = row["messages"]
        self._require_all_turns(tuple(turn["role"] for turn in turns))
        # Few chat templates mark the answers, so placeholders show where they go.
        blanked = [{**turn, "content": PLACEHOLDER} if turn["role"] == "assistant" else turn for turn in turns]
        text, *gaps = self.render(blanked).split(PLACEHOLDER)
        answers = [turn["content"] for turn in turns if turn["role"] == "assistant"]
        if len(answers) != len(gaps):
            raise RenderError("it does not write each answer once")
        spans = []
        for answer, gap in zip(answers, gaps):
            end_of_turn = self._close(gap, gaps[-1])
            spans.append((len(text), len(text + answer + end_of_turn)))
            text += answer + (gap if gap.startswith(end_of_turn) else end_of_turn + gap)
        tokens = self.tokenizer(text, add_special_tokens=False, return_offsets_mapping=True)
        is_answer = [any(start < last <= end for start, end in spans) for _, last in tokens.offset_mapping]
        return tokens.input_ids, [token if counts else IGNORED for token, counts in zip(tokens.input_ids, is_answer)]

    def encode(self, row: dict) -> dict:
        """Cuts a long row's end, and also its start if the prompt would leave no room for the answer."""
        ids, labels = self.tokenize(row)
        answer = next((at for at, label in enumerate(labels) if label != IGNORED), 0)
        start = max(0, min(answer - self.max_length // 2, len(ids) - self.max_length))
        return {"input_ids": ids[start : start + self.max_length], "labels": labels[start : start + self.max_length]}

    def _require_all_turns_of(self, roles: tuple[str, ...]) -> None:
        """Some templates drop a system message in silence, and those of vision models drop all plain text."""
        text = self.render([{"role": role, "content": f"\0{at}\0"} for at, role in enumerate(roles)])
        for at, role in enumerate(roles):
            if f"\0{at}\0" not in text:
                raise RenderError(f"it leaves out the {role} message")

    def _first_special(self, text: str) -> tuple[int | None, str]:
        """Returns the first special token, and the text up to its end."""
        tokens = self.tokenizer(text, add_special_tokens=False, return_offsets_mapping=True)
        pairs = zip(tokens.input_ids, tokens.offset_mapping)
        return next(((id, text[:end]) for id, (_, end) in pairs if id in self.specials), (None, ""))

    def _close_turn(self, gap: str, last_gap: str) -> str:
        """Returns the text that ends a turn, given what the template writes after this answer and after the last."""
        _, own = self._first_special(gap)
        if own and self._first_special(last_gap)[1]:
            return max(own, os.path.commonprefix([gap, last_gap]).rstrip(), key=len)
        # The template closes no turn. Some such models stop at the token that opens the user's next one.
        roles = ("user", "assistant") * 2
        turns = [{"role": role, "content": PLACEHOLDER if role == "assistant" else "?"} for role in roles]
        id, opening = self._first_special(self.render(turns).split(PLACEHOLDER)[1])
        is_stop = id in self.stops and re.fullmatch(r"\s*\S+\s*", opening)
        return opening if is_stop else self.tokenizer.eos_token
