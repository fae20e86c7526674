/** One whole row as the model will see it, for the command and the app. */
import { counted } from "./problems.ts";
import type { Row } from "./rows.ts";
import { ADDED_TOKENS, countTokens, offsetOfToken } from "./tokens.ts";

/** In characters. */
const MAX_SHOWN_LENGTH = 8_000;
const SHOWN_END_LENGTH = 100;

export interface ExamplePart {
  readonly name: string;
  /** Keeps its line breaks, but cannot steer a terminal or reorder its neighbours. */
  readonly text: string;
  /** The model learns to give this part. */
  readonly isLearned: boolean;
  /** This part lies beyond the length limit, so the model never sees it. */
  readonly isCut?: true;
}

function partsOf(row: Row): ExamplePart[] {
  const part = (name: string, text: string, isLearned = false): ExamplePart => ({ name, text, isLearned });
  if ("messages" in row)
    return row.messages.map(({ role, content }) => part(role, content, role === "assistant"));
  if (!("label" in row)) return [part("text", row.text, true)];
  return ["text" in row ? part("text", row.text) : part("image", row.image), part("label", row.label, true)];
}

/** Cuts as conversation.py does: the end, and also the start if the prompt would leave no room for the answer. */
function cutParts(row: Row, maxLength: number): ExamplePart[] {
  const parts = partsOf(row);
  if ("image" in row) return parts;
  const label = "label" in row ? parts.splice(1) : [];
  const added = "text" in row ? ADDED_TOKENS.text : ADDED_TOKENS.message;
  const starts = [0];
  for (const { text } of parts) starts.push((starts.at(-1) ?? 0) + added + countTokens(text));
  const answer = starts[parts.findIndex(({ isLearned }) => isLearned)] ?? 0;
  const first = Math.max(0, Math.min(answer - (maxLength >> 1), (starts.at(-1) ?? 0) - maxLength));
  const pieces = parts.flatMap((part, at) => {
    const offsetOf = (token: number): number => offsetOfToken(part.text, token - (starts[at] ?? 0) - added);
    const [from, to] = [offsetOf(first), offsetOf(first + maxLength)];
    const cut = (text: string) =>
      ({ name: `${part.name}, cut off`, text, isLearned: false, isCut: true }) as const;
    return [
      cut(part.text.slice(0, from)),
      { ...part, text: part.text.slice(from, to) },
      cut(part.text.slice(to)),
    ];
  });
  return [...pieces.filter(({ text }) => text !== ""), ...label];
}

/** With `maxLength`, in tokens, the text beyond about that limit is a part of its own. */
export function exampleOf(row: Row, maxLength = Number.POSITIVE_INFINITY): ExamplePart[] {
  let room = MAX_SHOWN_LENGTH;
  return cutParts(row, maxLength).map((part) => {
    const length = part.isCut ? 2 * SHOWN_END_LENGTH : Math.max(room, 2 * SHOWN_END_LENGTH);
    const hidden = part.text.length - length;
    room -= Math.min(length, part.text.length);
    const shown =
      hidden > SHOWN_END_LENGTH
        ? `${part.text.slice(0, length - SHOWN_END_LENGTH)}… (${counted(hidden, "more character")}) …${part.text.slice(-SHOWN_END_LENGTH)}`
        : part.text;
    const text = shown
      .toWellFormed()
      .replace(/\r\n/g, "\n")
      .replaceAll("\t", "  ")
      .replace(/(?!\n)[\p{Cc}\p{Bidi_Control}]/gu, "?");
    return { ...part, text };
  });
}
