/** Makes the receipt of a result that is being downloaded. It reads the providers' manifests, and no file's content. */

import {
  canonicalJson,
  deliveryProofOf,
  digestOf,
  inParallel,
  isDekuperError,
  type LeaseRef,
  openBundle,
  openManifest,
  type SigningDomain,
} from "@dekuper/protocol";
import { PARALLEL_TRANSFERS } from "../../base/transfer-window.ts";
import type { DownloadListing } from "../download.ts";
import { RECEIPT_PATH, type ResultSink } from "../sink.ts";
import { encodeReceipt } from "./in-toto.ts";
import {
  matchesStatement,
  type Receipt,
  type ReceiptResult,
  revealOnly,
  type WorkerManifest,
} from "./receipt.ts";

/** Why a provider's files are in no receipt. */
const PROBLEMS = {
  unsigned: "a provider has not signed the files' digests",
  mismatch: "a provider's list of files does not match its signature",
  partial: "this is one provider's share of the run; fetch it on the machine that launched it",
} as const;
type Problem = keyof typeof PROBLEMS;

type SignedStatement = Pick<ReceiptResult, "statement" | "signature">;

export interface IssuedReceipt {
  /** Undefined if no provider's files can be proven. */
  readonly receipt?: Receipt | undefined;
  /** Why the receipt is missing, or lacks a provider. */
  readonly problem?: string | undefined;
}

/** `signed` has the providers' statements by site. A faulty manifest is no error, because the user still needs the files. */
export async function issueReceipt(
  { chainId, taskRegistry }: SigningDomain,
  signed: ReadonlyMap<number, SignedStatement>,
  listing: DownloadListing,
  former: readonly LeaseRef[] = [],
  sharedFolders?: readonly string[],
): Promise<IssuedReceipt> {
  const outcomes = await Promise.all(
    listing.bundles.map((bundle) =>
      proveSite(bundle, signed.get(bundle.site) as SignedStatement, listing).catch(
        (error: unknown): Problem => {
          if (isDekuperError(error, "BLOB_CORRUPT") || isDekuperError(error, "BLOB_NOT_FOUND"))
            return "mismatch";
          throw error;
        },
      ),
    ),
  );
  const results = outcomes.filter((outcome) => typeof outcome !== "string");
  const [problem] = outcomes.flatMap((outcome) => (typeof outcome === "string" ? PROBLEMS[outcome] : []));
  if (results.length === 0) return { problem };
  const earlierLeases = former.map(({ taskId, index }) => ({ taskId, index }));
  // An entry whose name another worker has taken is not delivered, so it must not count as missing.
  const { files, links } = listing.layout;
  const ranks = new Map([...files, ...links].map(({ path, origin }) => [path, origin?.rank]));
  const whole = { chainId, taskRegistry, results, earlierLeases, ...(sharedFolders && { sharedFolders }) };
  return { receipt: revealOnly(whole, (name, rank) => ranks.get(name) === rank), problem };
}

async function proveSite(
  { site, list, read }: DownloadListing["bundles"][number],
  { statement, signature }: SignedStatement,
  { taskKey, trees }: DownloadListing,
): Promise<ReceiptResult | Problem> {
  const bundle = await openBundle(taskKey, list);
  if (bundle.share === undefined) return "unsigned";
  if (bundle.share.site !== site) return "partial";
  const workers: WorkerManifest[] = [];
  await inParallel(bundle.workers.entries(), PARALLEL_TRANSFERS, async ([position, { tree }]) => {
    const { root, index } = (tree && trees.get(tree)) ?? {};
    const entries = root?.manifest && index ? await openManifest(taskKey, root.manifest, index, read) : [];
    workers[position] = { entries, withheld: [] };
  });
  const result = { ...bundle.share, statement, signature, proof: deliveryProofOf(list), workers };
  return matchesStatement(result) ? result : "mismatch";
}

/** Adds a receipt to the version that a sink is receiving. */
export async function writeReceipt(receipt: Receipt, sink: ResultSink): Promise<void> {
  const content = digestOf(
    canonicalJson([receipt.results.map(({ signature }) => signature), receipt.earlierLeases]),
  );
  const file = { path: RECEIPT_PATH, mode: 0o644, mtime: 0, content };
  if (await sink.has(file)) return;
  const to = await sink.file(file);
  try {
    for (const piece of encodeReceipt(receipt)) await to.write(piece);
  } catch (error) {
    await to.abort();
    throw error;
  }
  await to.close();
}
