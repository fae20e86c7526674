import { createHash } from "node:crypto";
import { join, resolve } from "node:path";
import { bytesToHex, type Hex } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../processes.ts";
import type { Session } from "../session.ts";
import { writeWhole } from "../write-whole.ts";
import { readRecord } from "./read-record.ts";

interface Begun {
  readonly salt: Hex;
  readonly process: ProcessIdentity | undefined;
}

/**
 * Returns the salt for a task file's next run. It stays the same until a run uses it. The same data with the
 * same salt gives the same parts, so an interrupted upload can continue.
 */
export async function saltOf(session: Pick<Session, "folder" | "runs">, taskFile: string): Promise<Hex> {
  const name = createHash("sha256").update(resolve(taskFile)).digest("hex").slice(0, 32);
  const record = join(session.folder, "begun", `${name}.json`);
  const begun = readRecord<Begun>(record);
  const isFree =
    begun !== undefined &&
    (begun.process === undefined || begun.process.pid === process.pid || !isAlive(begun.process)) &&
    !(await session.runs.all()).some(({ spec }) => spec.salt === begun.salt);
  const salt = isFree ? begun.salt : bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
  writeWhole(record, JSON.stringify({ salt, process: identify(process.pid) } satisfies Begun));
  return salt;
}
