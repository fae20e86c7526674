/** Writes and reads a receipt as an in-toto Statement: the files are its subjects, and the signed results its predicate. */

import {
  DekuperError,
  IN_TOTO_STATEMENT,
  MAX_PART_BYTES,
  type ManifestEntry,
  newerThanThis,
  parseLongJson,
  pathProblem,
  type ReceiptSubject,
  receiptSchema,
  symlinkContent,
} from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { outputFolderOf, type Receipt, rankOf, signedEntries } from "./receipt.ts";

const PREDICATE_FAMILY = "urn:dekuper:receipt:";
const PREDICATE_TYPE = `${PREDICATE_FAMILY}v1`;
/** A receipt of millions of files exceeds the longest string, so it is written in pieces of this many characters. */
const PIECE_LENGTH = 2 ** 20;

const algorithmFor = (size: number): keyof ReceiptSubject["digest"] =>
  size > MAX_PART_BYTES ? "sha256Blocks8MiB" : "sha256";

/** Yields a receipt's JSON, which has one line for each file. */
export function* encodeReceipt(receipt: Receipt): Generator<Uint8Array> {
  const results = receipt.results.map((result) => ({
    ...result,
    workers: result.workers.map(({ withheld }) => ({ withheld })),
  }));
  const head = {
    _type: IN_TOTO_STATEMENT,
    predicateType: PREDICATE_TYPE,
    predicate: { ...receipt, results },
  };
  let text = `${JSON.stringify(head, undefined, 2).slice(0, -"\n}".length)},\n  "subject": [`;
  let separator = "";
  for (const { name, size, digest, salt, rank, target } of signedEntries(receipt)) {
    const subject: ReceiptSubject = {
      name,
      digest: { [algorithmFor(size)]: digest },
      annotations: { size, salt, worker: rank, symlink: target },
    };
    text += `${separator}\n    ${JSON.stringify(subject)}`;
    separator = ",";
    if (text.length < PIECE_LENGTH) continue;
    yield stringToBytes(text);
    text = "";
  }
  yield stringToBytes(`${text}\n  ]\n}\n`);
}

/**
 * Reads a receipt, without verifying it. Returns undefined for JSON of another kind, such as a user's file of the same name.
 * Throws `RECEIPT_INVALID` or `VERSION_UNSUPPORTED`.
 */
export function decodeReceipt(bytes: Uint8Array): Receipt | undefined {
  const json = parseText(bytes);
  const type = (json as { readonly predicateType?: unknown } | null | undefined)?.predicateType;
  if (typeof type !== "string" || !type.startsWith(PREDICATE_FAMILY)) return undefined;
  if (type !== PREDICATE_TYPE) throw newerThanThis("The receipt");
  const { data, error } = receiptSchema.safeParse(json);
  if (data === undefined)
    throw damagedError(`${error.issues[0]?.path.join(".")}: ${error.issues[0]?.message}`);
  const { predicate, subject } = data;
  if (new Set(subject.map(({ name }) => name)).size < subject.length)
    throw damagedError("it lists a file twice");
  if (new Set(predicate.results.map(({ site }) => site)).size < predicate.results.length)
    throw damagedError("it has two results for the same workers");
  if (new Set(predicate.results.map(({ providers, workers }) => `${providers} ${workers.length}`)).size > 1)
    throw damagedError("its results are of different runs");
  const unclaimed = Map.groupBy(subject, ({ annotations }) => annotations.worker);
  const results = predicate.results.map((result) => ({
    ...result,
    workers: result.workers.map(({ withheld }, position) => {
      const entries = unclaimed.get(rankOf(result, position))?.map(entryOf) ?? [];
      unclaimed.delete(rankOf(result, position));
      return { entries, withheld };
    }),
  }));
  if (unclaimed.size > 0) throw damagedError("it lists files of a worker that no provider has signed for");
  return { ...predicate, results };
}

function parseText(bytes: Uint8Array): unknown {
  const hasByteOrderMark = bytes[0] === 0xef;
  try {
    return parseLongJson(hasByteOrderMark ? bytes.subarray(3) : bytes, Number.POSITIVE_INFINITY);
  } catch {
    if (!new TextDecoder().decode(bytes.subarray(0, 256)).includes(PREDICATE_FAMILY)) return undefined;
    throw damagedError("its JSON is invalid or cut off");
  }
}

function entryOf({
  name,
  digest: digests,
  annotations: { size, salt, worker, symlink },
}: ReceiptSubject): ManifestEntry {
  const path = name.slice(outputFolderOf(worker).length);
  if (!name.startsWith(outputFolderOf(worker)) || pathProblem(path) !== undefined)
    throw damagedError("a file's name is not a path in its worker's output");
  const digest = digests[algorithmFor(size)];
  // Other tools would trust a second digest, which nobody has signed.
  if (digest === undefined || Object.keys(digests).length > 1)
    throw damagedError(`${name} must have one digest, ${algorithmFor(size)}`);
  if (symlink === undefined) return { path, size, digest, salt };
  if (symlinkContent(symlink).digest !== digest)
    throw damagedError(`the target of ${name} does not match its digest`);
  return { path, size, digest, salt, target: symlink };
}

const damagedError = (cause: string): DekuperError =>
  new DekuperError("RECEIPT_INVALID", `The receipt is damaged: ${cause}.`);
