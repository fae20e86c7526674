import { existsSync } from "node:fs";
import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TokenInfo } from "@dekuper/client/internal/account";
import {
  type BilledLease,
  CHAIN_RECORD_MESSAGES,
  describeLooseFiles,
  describeSignedOutcome,
  describeSignedShare,
  describeUnchecked,
  encodeReceipt,
  extractReceipt,
  RECEIPT_DISCLAIMER,
  type Verdict,
  type Verification,
  type VerifiedResult,
  verdictOf,
  verifyFiles,
} from "@dekuper/client/internal/receipts";
import { openWithReceipt } from "@dekuper/client/node/internal/results";
import { DekuperError } from "@dekuper/protocol";
import { readAddress } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { formatBytes, formatMoney, formatTime, shortAddress, shortId } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { joinResults } from "./each-member.ts";

interface VerifyOptions {
  readonly receipt?: string;
  readonly strict?: boolean;
  readonly extract?: string;
  readonly task?: string;
  readonly payer?: string;
}

/** `dekuper verify [PATH]`: checks files against their receipt, and the receipt against the chain. It opens no key. */
export const verify: Handler<VerifyOptions> = async (context, [path], options) => {
  const folders = (options.receipt ?? options.extract) === undefined ? await trialFoldersIn(path || ".") : [];
  if (folders.length === 0) return verifyResult(context, [path ?? ""], options);
  const joined = await joinResults(
    context,
    folders.map((folder) => ({
      title: folder.replace(/\p{Cc}/gu, "?"),
      fields: { path: folder },
      act: () => verifyResult(context, [folder], options),
    })),
  );
  return { ...joined, json: { isVerified: joined.exitCode === 0, trials: joined.json } };
};

/** Returns the trials' folders if this is the folder of a sweep. One that has lost its receipt is among them, and fails. */
async function trialFoldersIn(path: string): Promise<string[]> {
  const isResult = (folder: string): boolean =>
    ["receipt.json", "output"].some((name) => existsSync(join(folder, name)));
  const names = isResult(path) ? [] : await readdir(path).catch(() => []);
  const folders = names
    .filter((name) => /-\d{1,6}$/.test(name))
    .sort((one, other) => one.localeCompare(other, "en", { numeric: true }))
    .map((name) => join(path, name))
    .filter(isResult);
  // A path inside a result is covered by that result's receipt.
  return folders.length > 0 && (await openWithReceipt(path).then(Boolean, () => false)) ? [] : folders;
}

const verifyResult: Handler<VerifyOptions> = async (
  context,
  [path],
  { receipt: given, strict = false, extract, task, payer },
) => {
  const expected = {
    isStrict: strict,
    tasks: task?.split(",").map(readTaskId),
    payer: payer === undefined ? undefined : readAddress(payer, "--payer"),
  };
  const { receipt, receiptPath, selection } = await openWithReceipt(path || ".", given).catch(
    explainFileError,
  );
  const market = await context.readMarket();
  const token = await market.token();
  const found = await verifyFiles(market, receipt, selection, {
    signal: context.signal,
    onProgress: (done, total) =>
      context.progress.step("reading the files", `${formatBytes(done)} of ${formatBytes(total)}`),
  }).catch(explainFileError);
  const verdict = verdictOf(found, expected);
  const extractedTo = verdict.isVerified ? extract : undefined;
  if (extractedTo !== undefined) {
    const partial = extractReceipt(receipt, found);
    await writeFile(extractedTo, encodeReceipt(partial), { flag: "wx" }).catch(explainFileError);
  }
  const { isVerified, problems, warnings } = verdict;
  return {
    json: { isVerified, problems, warnings, receiptPath, extractedTo, ...found },
    exitCode: isVerified ? 0 : 1,
    print: (out) => {
      printVerification(out, found, verdict, token);
      if (extractedTo !== undefined) out.paragraph(`Wrote ${extractedTo}, which reveals no other file.`);
    },
  };
};

function readTaskId(text: string): string {
  if (/^0x[0-9a-f]{64}$/i.test(text)) return text;
  throw new DekuperError("USAGE", `--task: got ${JSON.stringify(text)}, expected 0x and 64 hex digits.`, {
    hint: "Give the whole id, because anybody can order a task whose id begins the same way.",
    details: { got: text },
  });
}

function printVerification(out: Terminal, found: Verification, verdict: Verdict, token: TokenInfo): void {
  out.paragraph(verdict.headline, verdict.isVerified ? "green" : "red");
  for (const problem of verdict.problems) out.paragraph(problem, "red");
  for (const warning of verdict.warnings) out.warningParagraph(warning);
  if (!verdict.isVerified) return;
  for (const line of [...describeLooseFiles(found), ...describeUnchecked(found)]) out.paragraph(line);
  for (const result of found.results) printSignedResult(out, found, result, token);
  if (found.earlierLeases.length > 0) {
    out.line();
    out.paragraph("The payer says that the run also had these leases:");
    for (const lease of found.earlierLeases) out.line(`  ${describeLease(lease, token)}`);
  }
  out.line();
  out.paragraph(RECEIPT_DISCLAIMER);
}

function printSignedResult(
  out: Terminal,
  found: Verification,
  result: VerifiedResult,
  token: TokenInfo,
): void {
  const { taskId, node, provider, payer, statement, record, orderedAt, endedAt, paid, ratePerHour } = result;
  out.line();
  printFields(out, [
    ["task", taskId],
    ["provider", provider === undefined ? node : `${node} (${provider})`],
    ["signed", describeSignedShare(found, result)],
    ["payer", payer],
    ["outcome", describeSignedOutcome(statement)],
    ["result", CHAIN_RECORD_MESSAGES[record]],
    ["billed", `from ${formatTime(orderedAt)}${endedAt === undefined ? "" : ` to ${formatTime(endedAt)}`}`],
    [
      "paid",
      `${formatMoney(paid, token)}${record === "pending" ? " so far" : ""}, at ${formatMoney(ratePerHour, token)} an hour`,
    ],
  ]);
}

const describeLease = ({ taskId, provider, node, paid }: BilledLease, token: TokenInfo): string =>
  `${shortId(taskId)} at ${shortAddress(node)}${provider ? ` (${provider})` : ""}, paid ${formatMoney(paid, token)}`;

const FILE_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: "does not exist",
  EEXIST: "exists already",
};

function explainFileError(cause: NodeJS.ErrnoException): never {
  const { code = "", path } = cause;
  if (path === undefined) throw cause;
  throw new DekuperError(
    "PATH_INVALID",
    `${JSON.stringify(path)} ${FILE_PROBLEMS[code] ?? `cannot be opened (${code})`}.`,
    {
      hint:
        code === "EEXIST" ? "Give --extract the name of a new file." : "Check the path and its permissions.",
      cause,
    },
  );
}
