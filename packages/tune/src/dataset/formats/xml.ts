/** Reads the XML files of a workbook as streams. */
import { Parser } from "htmlparser2";
import { dataError } from "../problems.ts";
import { chunksOf, MAX_ROW_LENGTH, textOf } from "./lines.ts";
import type { ZipFile } from "./zip.ts";

export type Attributes = Readonly<Record<string, string>>;

export interface Visitor {
  open?(tag: string, attributes: Attributes): void;
  /** `text` is what the element has after its last child. */
  close?(tag: string, text: string): void;
}

export const isTrue = (attribute: string | undefined): boolean => attribute === "1" || attribute === "true";

/** Yields after each piece of the file. Tags lose their namespaces. */
export async function* visit(file: ZipFile | undefined, { open, close }: Visitor): AsyncGenerator<void> {
  if (file === undefined) return;
  const local = (tag: string): string => tag.slice(tag.indexOf(":") + 1);
  let text = "";
  const parser = new Parser(
    {
      onopentag(tag, attributes) {
        text = "";
        open?.(local(tag), attributes);
      },
      ontext(more) {
        text += more;
      },
      onclosetag: (tag) => close?.(local(tag), text),
    },
    { xmlMode: true },
  );
  for await (const piece of textOf(chunksOf(file.stream()))) {
    parser.write(piece);
    if (text.length > MAX_ROW_LENGTH)
      throw dataError("format", "The workbook has a cell that is too long.", "Save it again in Excel.");
    yield;
  }
}

export async function visitAll(file: ZipFile | undefined, visitor: Visitor): Promise<void> {
  for await (const _ of visit(file, visitor));
}

/** A workbook writes the characters that XML forbids as in `_x000D_`. */
export const unescaped = (text: string): string =>
  text
    .replace(/_x([\dA-F]{4})_/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/\r\n?/g, "\n");

/** Collects the runs of one rich text. `rPh` holds a pronunciation, which the cell does not show. */
export function richText(): Required<Visitor> & { take(): string } {
  let [whole, isPhonetic] = ["", false];
  return {
    open(tag) {
      if (tag === "rPh") isPhonetic = true;
    },
    close(tag, text) {
      if (tag === "rPh") isPhonetic = false;
      if (tag === "t" && !isPhonetic) whole += text;
    },
    take() {
      const text = whole && unescaped(whole);
      whole = "";
      return text;
    },
  };
}
