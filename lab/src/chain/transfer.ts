/** Copies a chain in geth's export format, which is consistent while it mines, and which later versions of geth can read. */
import { createReadStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { DekuperError } from "@dekuper/protocol";
import { Geth, type Head, readHead } from "./geth.ts";
import { askGeth } from "./ipc.ts";

/** Writes the blocks of a running geth into `file`, which ends with `.gz`. Returns the last of them. */
export async function exportChain(folder: string, file: string, signal?: AbortSignal): Promise<Head> {
  try {
    const head = await readHead(folder);
    await askGeth(folder, "admin_exportChain", [file, 1, head.number], signal);
    await pipeline(createReadStream(file), createGunzip().resume(), { signal }); // geth ignores a failure of its last write
    return head;
  } catch (cause) {
    throw failed("exported", cause);
  }
}

/** Executes the blocks of `file` in a chain that has only its genesis. Returns the last of them. */
export async function importChain(
  folder: string,
  file: string,
  onBlock?: (number: number) => void,
  signal?: AbortSignal,
): Promise<Head> {
  await using geth = await Geth.start(folder, signal);
  // The import reports any failure.
  using _progress = setInterval(
    () =>
      readHead(folder).then(
        ({ number }) => onBlock?.(number),
        () => undefined,
      ),
    1_000,
  );
  await askGeth(folder, "admin_importChain", [file], signal).catch((cause: unknown) => {
    throw failed("imported", cause);
  });
  await geth.flush();
  return await readHead(folder);
}

const failed = (verb: string, cause: unknown): DekuperError =>
  new DekuperError("COMPONENT_FAILED", `The chain could not be ${verb}: ${(cause as Error).message}.`, {
    hint: "The lab is unchanged. Check that the disk has room, and try again.",
    cause,
  });
