/** Decides whether a verification has passed, and words it for both the command and the app. */

import { DekuperError, formatBytes, type ResultStatement } from "@dekuper/protocol";
import { printable } from "../layout.ts";
import { RECEIPT_PATH } from "../sink.ts";
import { outputFolderOf } from "./receipt.ts";
import type { ChainRecord, Verification, VerifiedResult } from "./verify.ts";

/** How many files are named for each kind of finding. */
const MAX_NAMED_FILES = 10;

export const RECEIPT_DISCLAIMER =
  "A receipt proves who signed these files and was paid. It does not prove that the computation was right.";

export const CHAIN_RECORD_MESSAGES: Readonly<Record<ChainRecord, string>> = {
  recorded: "recorded on the chain",
  pending: "signed only: the lease is still open, as on a kept machine",
  other:
    "signed only: the chain records another result of this lease, as after a later run on a kept machine",
  none: "signed only: the lease ended without a result on the chain",
};

export interface Verdict {
  readonly isVerified: boolean;
  readonly headline: string;
  /** Why the verification has failed. */
  readonly problems: readonly string[];
  /** What a passed verification does not cover. With `isStrict`, these are problems too. */
  readonly warnings: readonly string[];
}

const counted = (count: number, noun: string): string =>
  `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

export function verdictOf(found: Verification, { isStrict = false } = {}): Verdict {
  const { verified, results, folder, withheld, absentProviders } = found;
  const isFolder = folder !== undefined;
  const problems = [
    ...listed(found.changed, "changed file", ({ path, cause }) => `${path} was changed: ${cause}.`),
    ...listed(found.missing, "missing file", (path) => `${path} is missing.`),
  ];
  const warnings = listed(found.absentSymlinks, "absent symlink", (path) => `The symlink ${path} is absent.`);
  // An honest folder can retain files from before a move. But beside a partial receipt, an unlisted file could be a signed
  // one that somebody has changed and then withheld.
  const mayHaveExtras = isFolder && withheld + absentProviders === 0 && verified.length > 0;
  (mayHaveExtras ? warnings : problems).push(
    ...listed(found.unsigned, "unlisted file", (path) => `${path} is not in the receipt.`),
  );
  if (isFolder && withheld > 0) warnings.push(`The receipt withholds ${counted(withheld, "other file")}.`);
  if (isFolder && absentProviders > 0)
    warnings.push(`The receipt lacks the files of ${counted(absentProviders, "other provider")}.`);
  if (results.some(({ record }) => record !== "recorded"))
    warnings.push("The chain has not recorded this result, so nothing proves its date.");
  if (isStrict) problems.push(...warnings.splice(0));
  if (problems.length > 0) return { isVerified: false, headline: "Verification failed.", problems, warnings };
  const bytes = formatBytes(verified.reduce((sum, { size }) => sum + size, 0));
  const signers = results.length === 1 ? "provider" : "providers";
  const headline =
    verified.length === 0
      ? "The receipt is genuine. No file was checked."
      : `Verified: ${counted(verified.length, "file")}${isFolder ? ` in ${printable(folder)}/` : ""} (${bytes}), as signed by the ${signers}.`;
  return { isVerified: true, headline, problems, warnings };
}

function listed<Item>(items: readonly Item[], noun: string, describe: (item: Item) => string): string[] {
  const lines = items.slice(0, MAX_NAMED_FILES).map((item) => printable(describe(item)));
  return items.length > lines.length
    ? [...lines, `And ${counted(items.length - lines.length, `more ${noun}`)}.`]
    : lines;
}

/** Names the signed files that loose files were recognised as. */
export const describeLooseFiles = ({ folder, verified }: Verification): string[] =>
  listed(
    folder !== undefined ? [] : verified.filter(({ path, signedAs }) => path !== signedAs),
    "file",
    ({ path, signedAs }) => `${path} is the signed ${signedAs}.`,
  );

/** Says which of the verified files a provider has signed. Returns undefined if it is the receipt's only one. */
export function describeSignedShare(
  { results, verified }: Verification,
  { ranks }: VerifiedResult,
): string | undefined {
  if (results.length === 1) return undefined;
  const own = verified.filter(({ rank }) => ranks.includes(rank));
  const folders = ranks.map(outputFolderOf).join(", ");
  return own.length === 0 ? "none of these files" : `${counted(own.length, "file")} in ${folders}`;
}

export const describeSignedOutcome = ({ outcome, exitCode }: ResultStatement): string =>
  `${outcome}, exit code ${exitCode}`;

/** Explains why there is no receipt. `siblings` are the names beside the `output` folder, if the files lie in one. */
export function missingReceiptError(siblings: readonly string[] | undefined): DekuperError {
  if (siblings === undefined)
    return new DekuperError("RECEIPT_MISSING", `No ${RECEIPT_PATH} of Dekuper came with these files.`, {
      hint: "Name the receipt with `dekuper verify PATH --receipt FILE`.",
    });
  // Only a signed result comes with a log.
  const cause = siblings.includes("log")
    ? "its provider, or the client that fetched it, may run an older release"
    : "checkpoints and copies of an unfinished run get none, because no provider signs them";
  return new DekuperError("RECEIPT_MISSING", `This result has no receipt: ${cause}.`);
}
