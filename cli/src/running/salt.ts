import { createHash } from "node:crypto";
import { join, resolve } from "node:path";
import type { RecordFormat } from "@dekuper/client";
import { tryReadRecord, writeRecord } from "@dekuper/client/node";
import { bytesToHex, type Hex, isHash } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../processes.ts";
import type { Session } from "../session.ts";

interface Begun {
  readonly salt: Hex;
  readonly process: ProcessIdentity | undefined;
}

const BEGUN: RecordFormat<Begun> = {
  name: "record of an upload",
  version: 1,
  fields: { salt: "string", process: "object?" },
};

/**
 * Returns the salt for a task file's next run. It stays the same until a run uses it. The same data with the
 * same salt gives the same parts, so an interrupted upload can continue.
 * @throws `VERSION_UNSUPPORTED` if a newer release wrote this record or that of any run
 */
export async function saltOf(session: Pick<Session, "folder" | "runs">, taskFile: string): Promise<Hex> {
  const name = createHash("sha256").update(resolve(taskFile)).digest("hex").slice(0, 32);
  const record = join(session.folder, "begun", `${name}.json`);
  const runs = await session.runs.all();
  const begun = tryReadRecord(BEGUN, record); // a damaged one only makes the upload begin again
  const isFree =
    begun !== undefined &&
    isHash(begun.salt) &&
    (begun.process === undefined || begun.process.pid === process.pid || !isAlive(begun.process)) &&
    !runs.some(({ spec }) => spec.salt === begun.salt);
  const salt = isFree ? begun.salt : bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
  writeRecord(BEGUN, record, { salt, process: identify(process.pid) });
  return salt;
}
