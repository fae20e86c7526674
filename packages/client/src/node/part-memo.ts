import { hash } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Digest, PartNames, Piece, TaskKey, TreeOptions } from "@dekuper/protocol";

const LINE = /^([\w-]{43}) (0x[0-9a-f]{64}) (0x[0-9a-f]{64})$/gm;
/** A memo with more lines than this loses its older half. */
const MOST_LINES = 200_000;

/** Remembers in a file which parts the versions of files gave under a key. Without that file, they are only read again. */
export function partMemo(folder: string, { salt }: TaskKey): TreeOptions["memo"] {
  const file = join(folder, salt.slice(2, 34));
  const lines = [...(tried(() => readFileSync(file, "latin1")) ?? "").matchAll(LINE)];
  if (lines.length > MOST_LINES)
    tried(() =>
      writeFileSync(
        file,
        lines
          .slice(-MOST_LINES / 2)
          .map(([line]) => `${line}\n`)
          .join(""),
      ),
    );
  const known = new Map(
    lines.map(([, id, name, plain]): [string | undefined, PartNames] => [
      id,
      { name: name as Digest, plain: plain as Digest },
    ]),
  );
  tried(() => mkdirSync(folder, { recursive: true, mode: 0o700 }));
  return {
    get: (pieces) => known.get(idOf(pieces)),
    set: (pieces, { name, plain }) => {
      const id = idOf(pieces);
      if (id !== undefined) tried(() => appendFileSync(file, `${id} ${name} ${plain}\n`, { mode: 0o600 }));
    },
  };
}

function idOf(pieces: readonly Piece[]): string | undefined {
  if (pieces.some(({ file }) => file.version === undefined)) return undefined;
  const text = pieces.map(({ file, offset, length }) => `${file.version} ${offset} ${length}`).join("\n");
  return hash("sha256", text, "base64url");
}

function tried<Value>(work: () => Value): Value | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
