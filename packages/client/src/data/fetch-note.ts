import { isDekuperError, jobRefOf, type RunNote, runNoteSchema, tryParseJson } from "@dekuper/protocol";
import { base64 } from "@scure/base";
import { bytesToString, concat, sha256, toHex } from "viem";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { NodeLeaseRef } from "../model/run.ts";
import type { PeerConnections } from "../transport/connections.ts";

/** Derives the key that encrypts one order's notes. No node ever receives it. */
export const noteKeyOf = (key: SpendingKey, { taskId }: NodeLeaseRef): ReturnType<typeof taskKeyOf> =>
  taskKeyOf(key, sha256(concat([toHex("note"), taskId])));

const MISSING_NOTE_CODES: readonly string[] = ["NOT_FOUND", "BLOB_CORRUPT"];

/** Returns the note of a lease's job, or undefined if its node has none. Throws if the node does not answer. */
export async function fetchNote(
  { links, key }: { readonly links: Pick<PeerConnections, "ask">; readonly key: SpendingKey },
  lease: NodeLeaseRef,
  signal?: AbortSignal,
): Promise<RunNote | undefined> {
  const { node } = lease;
  try {
    const { note } = await links.ask(node, "note", jobRefOf(lease), signal);
    if (note === undefined) return undefined;
    const text = bytesToString(await noteKeyOf(key, lease).open(base64.decode(note)));
    // Validate the note, because the holder of an allowance can put anything in it.
    return runNoteSchema.safeParse(tryParseJson(text)).data;
  } catch (error) {
    if (isDekuperError(error) && MISSING_NOTE_CODES.includes(error.code)) return undefined;
    throw error;
  }
}
