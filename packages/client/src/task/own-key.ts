/**
 * Keeps the user's spending keys out of a task. A provider that had one could take the account's money and read all its
 * runs, so no approval covers it. Keys are recognised by their content, whatever the file or the variable is called.
 */

import { DekuperError, msg, onCommandLine, type SourceFile, type TaskFile } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { escapeControls } from "../model/access.ts";
import type { SpendingKey } from "../model/keys.ts";

const KEY_BYTES = 32;
/** Every format of a key file fits into this size, so all such files are searched. */
const MAX_KEY_FILE_BYTES = 1024;
/** Larger files may quote a key, as settings and scripts do. The limits keep a data set from being read twice. */
const QUOTING_FILES = { maxBytes: 256 * 1024, count: 4096, totalBytes: 16 * 2 ** 20 } as const;

/** Gives each byte a character of its own. */
const bytewise = (bytes: Uint8Array): string => new TextDecoder("latin1").decode(bytes);

export class OwnKeyGuard {
  readonly #hex: RegExp;
  /** The keys as raw bytes and in base64. */
  readonly #literals: readonly string[];
  readonly #addresses: RegExp;

  /** `otherSecrets` are further keys, as bytes. */
  constructor(keys: readonly SpendingKey[], otherSecrets: readonly Uint8Array[] = []) {
    const all = keys.flatMap((key) => [key, key.dataKey ?? []].flat());
    const secrets = [...all.map((key) => key.reveal()), ...otherSecrets];
    // A key file may be in UTF-16.
    this.#hex = new RegExp(secrets.map((one) => [...bytesToHex(one).slice(2)].join("\\0?")).join("|"), "i");
    this.#literals = secrets.flatMap((one) => [
      bytewise(one),
      btoa(String.fromCharCode(...one)).slice(0, 42),
    ]);
    this.#addresses = new RegExp(all.map(({ account }) => account.address.slice(2)).join("|"), "i");
  }

  /** Throws `NOT_ALLOWED` if a variable or any other field contains a key. */
  checkTask({ env = {}, ...fields }: TaskFile & { readonly env?: Readonly<Record<string, string>> }): void {
    for (const [name, value] of Object.entries(env))
      if (this.#isIn(value)) throw ownKeyError(`The variable ${name}`, "Remove it from the task.");
    for (const [name, value] of Object.entries(fields))
      if (this.#isIn(JSON.stringify(value ?? null)))
        throw ownKeyError(`The task's \`${name}\``, "Remove it from there.");
  }

  /** Throws `NOT_ALLOWED` if a file contains a key. */
  async checkFiles(files: Iterable<SourceFile>): Promise<void> {
    let { count, totalBytes }: Record<"count" | "totalBytes", number> = QUOTING_FILES;
    for (const file of files) {
      if (file.size < KEY_BYTES || file.size > QUOTING_FILES.maxBytes) continue;
      if (file.size > MAX_KEY_FILE_BYTES) {
        if (count === 0 || totalBytes < file.size) continue;
        count--;
        totalBytes -= file.size;
      }
      if (this.#isIn(await textOf(file)))
        throw ownKeyError(
          file.onDisk ?? file.path,
          "Remove it from the inputs, or name it in .dekuperignore.",
        );
    }
  }

  #isIn(text: string): boolean {
    const isKeystore = text.includes('"ciphertext"') && this.#addresses.test(text);
    return isKeystore || this.#hex.test(text) || this.#literals.some((one) => text.includes(one));
  }
}

async function textOf(file: SourceFile): Promise<string> {
  try {
    return bytewise(await file.read(0, file.size));
  } catch {
    return ""; // the upload reports a file that cannot be read
  }
}

const ownKeyError = (holder: string, remedy: string): DekuperError =>
  new DekuperError(
    "NOT_ALLOWED",
    `${escapeControls(holder)} contains your spending key, which is never uploaded.`,
    {
      details: { reason: "own-key" },
      hint: msg`${remedy} If the task has to pay for runs, give it the key of an allowance${onCommandLine(": see `dekuper allowance --help`")}.`,
    },
  );
