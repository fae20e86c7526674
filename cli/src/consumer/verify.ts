import { writeFile } from "node:fs/promises";
import {
  type BilledLease,
  CHAIN_RECORD_MESSAGES,
  describeLooseFiles,
  describeSignedOutcome,
  describeSignedShare,
  encodeReceipt,
  extractReceipt,
  RECEIPT_DISCLAIMER,
  type TokenInfo,
  type Verdict,
  type Verification,
  type VerifiedResult,
  verdictOf,
  verifyFiles,
} from "@dekuper/client/internal";
import { openWithReceipt } from "@dekuper/client/node/internal";
import { DekuperError } from "@dekuper/protocol";
import { formatBytes, formatCost, formatTime, shortAddress, shortId } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";

/** `dekuper verify [PATH]`: checks files against their receipt, and the receipt against the chain. It opens no key. */
export const verify: Handler<{ receipt?: string; strict?: boolean; extract?: string }> = async (
  context,
  [path],
  { receipt: given, strict = false, extract },
) => {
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
  const verdict = verdictOf(found, { isStrict: strict });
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

function printVerification(out: Terminal, found: Verification, verdict: Verdict, token: TokenInfo): void {
  out.paragraph(verdict.headline, verdict.isVerified ? "green" : "red");
  for (const problem of verdict.problems) out.paragraph(problem, "red");
  for (const warning of verdict.warnings) out.paragraph(warning, "yellow");
  if (!verdict.isVerified) return;
  for (const line of describeLooseFiles(found)) out.paragraph(line);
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
      `${formatCost(paid, token)}${record === "pending" ? " so far" : ""}, at ${formatCost(ratePerHour, token)} an hour`,
    ],
  ]);
}

const describeLease = ({ taskId, provider, node, paid }: BilledLease, token: TokenInfo): string =>
  `${shortId(taskId)} at ${shortAddress(node)}${provider ? ` (${provider})` : ""}, paid ${formatCost(paid, token)}`;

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
