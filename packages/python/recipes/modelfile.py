"""Writes Ollama's Modelfile. Ollama does not read Jinja, so its template is made from what the model's own renders."""

import json
from collections.abc import Callable

from jinja2 import TemplateError

Render = Callable[[list[dict]], str]

MARK = "\0text\0"


def quoted(text: str) -> str:
    """Returns an action of Go's templates that prints any text, and that cannot end the Modelfile's own quotes."""
    escaped = json.dumps(text, ensure_ascii=False)
    return "{{ " + "".join(sign if sign.isprintable() else f"\\U{ord(sign):08x}" for sign in escaped) + " }}"


class Template:
    """The fixed texts around the turns of a conversation."""

    def __init__(self, render: Render, system: str | None) -> None:
        def pieces(*roles: str) -> list[str]:
            return render([{"role": role, "content": MARK} for role in roles]).split(MARK)

        self.plain_start, self.before_answer, self.after_answer, self.before_reply = pieces("user", "assistant", "user")
        try:
            self.before_system, self.after_system, _ = pieces("system", "user")
        except (TemplateError, ValueError):  # The template refuses a system message, or drops it.
            self.before_system, self.after_system = self.plain_start, "\n\n"
        if system is not None:
            self.plain_start = self.before_system + system + self.after_system

    def render(self, messages: list[dict]) -> str:
        """Does what Ollama does with `source`."""
        system = [turn["content"] for turn in messages if turn["role"] == "system"]
        text = self.before_system + system[0] + self.after_system if system else self.plain_start
        for turn in messages[len(system) : -1]:
            text += turn["content"] + (self.before_answer if turn["role"] == "user" else self.after_answer)
        return text + messages[-1]["content"] + self.before_reply

    def source(self, added_start: str) -> str:
        start, plain = (quoted(text.removeprefix(added_start)) for text in (self.before_system, self.plain_start))
        return f"""{{{{ if .System }}}}{start}{{{{ .System }}}}{quoted(self.after_system)}
{{{{- else }}}}{plain}{{{{ end }}}}
{{{{- range $index, $_ := .Messages }}}}
{{{{- if eq .Role "user" }}}}{{{{ .Content }}}}
{{{{- if eq (len (slice $.Messages $index)) 1 }}}}{quoted(self.before_reply)}
{{{{- else }}}}{quoted(self.before_answer)}{{{{ end }}}}
{{{{- else if eq .Role "assistant" }}}}{{{{ .Content }}}}{quoted(self.after_answer)}
{{{{- end }}}}
{{{{- end }}}}"""


def count_same_prompts(render: Render, conversations: list[list[dict]]) -> int:
    """Returns for how many of the conversations Ollama would build the prompt that `render` does."""
    try:
        # A row without a system message is not meant to get the default one.
        template = Template(render, None)
    except (TemplateError, ValueError):  # The model's template repeats, drops or rewrites a turn.
        return 0
    return sum(template.render(messages) == render(messages) for messages in conversations)


def modelfile(file: str, template: Template | None, system: str | None, added_start: str, stop: str) -> str:
    """`added_start` is what the tokenizer puts before each prompt. Without a template, the model continues a text."""
    lines = [f"FROM ./{file}", f'TEMPLATE """{template.source(added_start) if template else "{{ .Prompt }}"}"""']
    # A Modelfile has no escapes. The template has the same message as its default, and can hold any text.
    if system and '"""' not in system and system.replace("\n", "").isprintable():
        lines.append(f'SYSTEM """{system}"""')
    # Ollama's default penalty would change the answers.
    lines += [f"PARAMETER stop {json.dumps(stop, ensure_ascii=False)}", "PARAMETER repeat_penalty 1"]
    return "\n".join(lines) + "\n"
