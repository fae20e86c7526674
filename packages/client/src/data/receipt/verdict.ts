/** Decides whether a verification has passed, and words it for both the command and the app. */

import { DekuperError, formatBytes, msg, onCommandLine, type ResultStatement } from "@dekuper/protocol";
import { type Address, isAddressEqual } from "viem";
import { printable } from "../layout.ts";
import { RECEIPT_PATH } from "../sink.ts";
import { outputFolderOf } from "./receipt.ts";
import { isDesktopFile } from "./selection.ts";
import type { ChainRecord, Verification, VerifiedResult } from "./verify.ts";

/** How many files are named for each kind of finding. Unsigned files are all named. */
const MAX_NAMED_FILES = 10;

export const RECEIPT_DISCLAIMER =
  "A receipt proves who signed these files and was paid. It does not prove that the computation was right.";

export const CHAIN_RECORD_MESSAGES: Readonly<Record<ChainRecord, string>> = {
  recorded: "recorded on the chain",
  pending: "signed only: the lease is still open, as while its machine runs further jobs",
  other: "signed only: the chain shows only other results of this lease",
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

/** What the user demands of a result. Anybody can get a genuine receipt for any files, by paying for a task that copies them. */
export interface Expectations {
  readonly isStrict?: boolean | undefined;
  /** The full ids of the tasks that may have signed the files. */
  readonly tasks?: readonly string[] | undefined;
  readonly payer?: Address | undefined;
}

export function verdictOf(found: Verification, expected: Expectations = {}): Verdict {
  const { verified, results, folder, withheld, absentProviders } = found;
  const isFolder = folder !== undefined;
  const problems = [
    ...unexpectedOrigins(found, expected),
    ...listed(found.changed, "changed file", ({ path, cause }) => `${path} was changed: ${cause}.`),
    ...listed(found.missing, "missing file", (path) => `${path} is missing.`),
  ];
  const warnings = listed(found.absentSymlinks, "absent symlink", (path) => `The symlink ${path} is absent.`);
  // An added file changes what a model's folder loads as much as an edited one does. A note beside the output does not,
  // and neither does what a desktop leaves behind.
  for (const path of found.unsigned) {
    const mayBeExtra =
      isFolder && verified.length > 0 && (!path.startsWith(`${folder}/`) || isDesktopFile(path));
    (mayBeExtra ? warnings : problems).push(`${printable(path)} is not in the receipt.`);
  }
  if (found.omitted > 0)
    warnings.push(
      printable(
        `This is only ${folder}/ under another name. The receipt lists ${counted(found.omitted, "other file")}.`,
      ),
    );
  if (isFolder && withheld > 0) warnings.push(`The receipt withholds ${counted(withheld, "other file")}.`);
  if (isFolder && absentProviders > 0)
    warnings.push(`The receipt lacks the files of ${counted(absentProviders, "other provider")}.`);
  if (results.some(({ record }) => record !== "recorded"))
    warnings.push("The chain has not recorded this result, so nothing proves its date.");
  if (verified.length + problems.length === 0)
    problems.push(
      "The receipt is genuine, but there is no signed file to check. Providers sign the output, and no checkpoint.",
    );
  if (expected.isStrict) for (const warning of warnings.splice(0)) problems.push(warning);
  if (problems.length > 0) return { isVerified: false, headline: "Verification failed.", problems, warnings };
  const bytes = formatBytes(verified.reduce((sum, { size }) => sum + size, 0));
  const signers = results.length === 1 ? "provider" : "providers";
  const headline = `Verified: ${counted(verified.length, "file")}${isFolder ? ` in ${printable(folder)}/` : ""} (${bytes}), as signed by the ${signers}.`;
  return { isVerified: true, headline, problems, warnings };
}

/** Earlier leases do not count, because anybody can add them to a receipt. Nor does a task that signed none of these files. */
function unexpectedOrigins({ results, verified }: Verification, { tasks, payer }: Expectations): Set<string> {
  const ranks = new Set(verified.map(({ rank }) => rank));
  const problems = new Set<string>();
  for (const result of results.filter((one) => one.ranks.some((rank) => ranks.has(rank)))) {
    if (tasks?.every((task) => task.toLowerCase() !== result.taskId.toLowerCase()))
      problems.add(`Files come from another task: ${result.taskId}.`);
    if (payer !== undefined && !isAddressEqual(payer, result.payer))
      problems.add(`The payer is ${result.payer}, not ${payer}.`);
  }
  return problems;
}

/** Names a result's logs and the files in its side folders, and the shared folders. A crowded folder is named as a whole. */
export function describeUnchecked({ unchecked, sharedFolders = [] }: Verification): string[] {
  const names = [...Map.groupBy(unchecked, (path) => path.split("/", 1).join())].flatMap(([folder, paths]) =>
    paths.length > MAX_NAMED_FILES ? `all ${counted(paths.length, "file")} in ${folder}/` : paths,
  );
  return [
    ...(names.length > 0 ? [`Not signed, so not checked: ${names.join(", ")}.`] : []),
    ...(sharedFolders.length > 0
      ? [`Unverified inputs: the task could read the shared folders ${sharedFolders.join(", ")}.`]
      : []),
  ].map((line) => printable(line));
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
      hint: msg`${onCommandLine("Name the receipt with `dekuper verify PATH --receipt FILE`.")}`,
    });
  // Only a signed result comes with a log.
  const cause = siblings.includes("log")
    ? "it was deleted, or the provider has not signed these files' digests"
    : "checkpoints and copies of an unfinished run get none, because no provider signs them";
  return new DekuperError("RECEIPT_MISSING", `This result has no receipt: ${cause}.`);
}
