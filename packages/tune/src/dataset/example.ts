/** One whole row as the model will see it, for the command and the app. */
import { counted } from "./problems.ts";
import type { Row } from "./rows.ts";

/** In characters. A default model reads less than this of a row. */
const MAX_SHOWN_LENGTH = 8_000;

export interface ExamplePart {
  readonly name: string;
  /** Keeps its line breaks, but cannot steer a terminal or reorder its neighbours. */
  readonly text: string;
  /** The model learns to give this part. */
  readonly isLearned: boolean;
}

export function exampleOf(row: Row): ExamplePart[] {
  let room = MAX_SHOWN_LENGTH;
  const part = (name: string, whole: string, isLearned: boolean): ExamplePart => {
    const shown = whole.slice(0, Math.max(room, 200)).toWellFormed();
    room -= shown.length;
    const rest =
      whole.length > shown.length ? `… (${counted(whole.length - shown.length, "more character")})` : "";
    const text = shown
      .replace(/\r\n/g, "\n")
      .replaceAll("\t", "  ")
      .replace(/(?!\n)[\p{Cc}\p{Bidi_Control}]/gu, "?");
    return { name, text: text + rest, isLearned };
  };
  if ("messages" in row)
    return row.messages.map(({ role, content }) => part(role, content, role === "assistant"));
  if (!("label" in row)) return [part("text", row.text, true)];
  return [
    "text" in row ? part("text", row.text, false) : part("image", row.image, false),
    part("label", row.label, true),
  ];
}
