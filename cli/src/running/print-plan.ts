import {
  commandWords,
  type InputFacts,
  networkWords,
  type Proposal,
  type ProviderRecord,
  shortfallWords,
  warningsOf,
} from "@dekuper/client";
import { handOverSeconds, parseImage, privateBytesOf, type RemoteInput } from "@dekuper/protocol";
import {
  formatBytes,
  formatCost,
  formatMoney,
  formatResources,
  formatSeconds,
  plural,
  shortAddress,
} from "../output/format.ts";
import { printFields, printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import { linkFields } from "./link-fields.ts";
import { costWith, hiredOf, shortfallWith } from "./offers.ts";
import { projectFields, silenceWarning } from "./project-fields.ts";
import { resumeFields, unusedWords } from "./resume-words.ts";

/** Maximum number of offers to show on a terminal. */
const SHOWN = 8;
const SHOWN_DECLINED = 20;

/** Maximum number of unsent files to name. */
const SHOWN_NAMES = 6;

/** Describes which files the provider gets, and which it does not. */
function inputFields(facts: InputFacts): [string, string | undefined][] {
  const { files, bytes, largest, leftOut, commits } = facts;
  const most =
    files > 1 && largest ? `; the largest is ${largest.path} with ${formatBytes(largest.size)}` : "";
  return [
    ["sends", `${plural(files, "file")}, ${formatBytes(bytes)}${most}`],
    ...shareFields(facts),
    ["with", commits.map((name) => name.replace(/(@\w{8})\w+$/, "$1")).join(", ") || undefined],
    ["stays here", leftOut.length === 0 ? undefined : leftOutWords(facts)],
  ];
}

/** Names each worker's share. Of many workers, it names the smallest and the largest. */
function shareFields({ shares = [] }: InputFacts): [string, string][] {
  const all = shares.map((share, rank) => ({ ...share, rank }));
  const bySize = all.toSorted((one, other) => one.bytes - other.bytes);
  const isCut = all.length > SHOWN;
  const lines = (isCut ? bySize.toSpliced(1, all.length - 2) : all).map(
    ({ rank, files, bytes }) => `worker-${rank} gets ${plural(files, "file")}, ${formatBytes(bytes)}`,
  );
  if (isCut) lines.push(`the other ${all.length - 2} lie in between`);
  return lines.map((line, at) => [at === 0 ? "split" : "", line]);
}

/** Lists the first files that are not sent. */
export function leftOutWords({ leftOut }: InputFacts): string {
  const others = leftOut.length > SHOWN_NAMES ? ` and ${leftOut.length - SHOWN_NAMES} more` : "";
  return `${leftOut.slice(0, SHOWN_NAMES).join(", ")}${others}`;
}

/** Says that the balance ends before the run or the sweep does. Undefined if it is enough. */
export function balanceWarning(found: Proposal): string | undefined {
  const { token, trials } = found;
  const shortfall = shortfallWith(found);
  if (shortfall === undefined) return undefined;
  if (trials === 1) return shortfallWords(shortfall, token);
  return `Your balance ends before the ${trials} trials do. Add ${formatCost(shortfall.missing, token)} so that all reach their time limit.`;
}

/** Prints what will run, the offers with the cheapest first, the cost, the reasons of the other providers, and all warnings. */
export function printPlan(out: Terminal, found: Proposal): void {
  const { task } = found;
  printOffers(out, found);
  const warnings = [
    task.missingNetwork && networkWords(task.missingNetwork),
    ...warningsOf(task, hiredOf(found)?.chosen ?? []).map(({ message }) => message),
    silenceWarning(task),
    unusedWords(found),
    balanceWarning(found),
  ];
  for (const warning of warnings) {
    if (warning === undefined) continue;
    out.line();
    out.paragraph(warning, "yellow");
  }
}

function fetchedWords({ from, select }: RemoteInput): string {
  const { path, include, exclude } = select ?? {};
  const address = [from.replace(/([@=]\w{8})\w+$/, "$1"), path, include?.join(" and ")]
    .filter(Boolean)
    .join("/");
  return exclude === undefined ? address : `${address} without ${exclude.join(" and ")}`;
}

function recordWords({ runs, failed }: ProviderRecord): string {
  return `${runs} there, ${failed === 0 ? "each with" : `${failed} without`} a result`;
}

function printOffers(out: Terminal, found: Proposal): void {
  const { task, offers, declined, account, token } = found;
  const { spec } = task;
  const needs = formatResources(spec.resources);
  const paidBytes = privateBytesOf(spec.remoteInputs);
  const isElastic = spec.minWorkers !== undefined;
  const count = isElastic ? `${spec.minWorkers} to ${spec.workers}` : `${spec.workers}`;
  const hired = hiredOf(found);
  const where = found.hires > 1 ? ` at ${found.hires} providers` : "";
  const workers = hired !== undefined && found.hires > 1 ? `${hired.workers}` : count;
  const pods = spec.workers === 1 ? needs : `${workers} workers${where} with ${needs} each`;
  out.line(`${out.bold(spec.name)}: ${pods}, ${formatSeconds(spec.duration)} at most`);
  printFields(out, [
    ["command", commandWords(task)],
    ...resumeFields(found.resume),
    ...(task.inputFacts === undefined ? [] : inputFields(task.inputFacts)),
    ["fetches", spec.remoteInputs?.map(fetchedWords).join(", ")],
    [
      "paid time",
      paidBytes > 0 ? `downloading ${formatBytes(paidBytes)} of that, which needs your HF_TOKEN` : undefined,
    ],
    ...projectFields(task, hired?.chosen[0]),
    ["reaches", spec.network?.join(", ")],
    [
      "output",
      `up to ${formatBytes(spec.output.maxBytes)}${spec.workers > 1 ? " from each worker" : ""} (output.maxSize)`,
    ],
  ]);
  if (hired !== undefined) {
    out.line();
    printTable(
      out,
      [
        { title: "PROVIDER" },
        { title: "REGION", spare: 1 },
        ...(isElastic ? [{ title: "WORKERS", right: true }] : []),
        {
          title: hired.chosen[0]?.workers === 1 || found.hires > 1 ? "PER HOUR" : "ALL WORKERS, PER HOUR",
          right: true,
        },
        { title: "STARTS" },
      ],
      offers
        .slice(0, SHOWN)
        .map(({ provider, node, region, workers, ratePerHour, hasImage }) => [
          provider || shortAddress(node),
          region ?? "-",
          ...(isElastic ? [`${workers}`] : []),
          formatCost(ratePerHour, token),
          found.isWaiting
            ? "when it is free"
            : hasImage
              ? "at once"
              : spec.login
                ? "once it has the image, on paid time"
                : "after it has the image",
        ]),
    );
    if (offers.length > SHOWN) out.line(out.dim(`and ${offers.length - SHOWN} more`));
    out.line();
    const { lastsSeconds, ...own } = costWith(hired, found);
    const { atMost } = (found.warm || found.isWaiting ? found.price : undefined) ?? own;
    const free = formatMoney(account.free, token);
    const saving = formatSeconds(handOverSeconds(found.task.spec));
    printFields(out, [
      ...hired.chosen.flatMap(({ provider, node, paid, record }) => [
        [
          "data to",
          found.warm
            ? `${provider}, which keeps a machine for you`
            : `${provider}, which has earned ${paid === 0n ? "nothing yet" : formatMoney(paid, token)}`,
        ] as const,
        ["its node", node] as const,
        ["your runs", record && recordWords(record)] as const,
      ]),
      ...offers
        .slice(found.hires, SHOWN)
        .map(({ provider, node }, at) => [at === 0 ? "or else" : "", `${node} ${provider}`] as const),
      [
        "passed over",
        offers
          .slice(found.hires)
          .filter(({ record }) => record?.isPassedOver)
          .map(({ provider }) => `${provider} gave your last run there no result`)
          .join("; ") || undefined,
      ],
      [
        "cost",
        `${out.bold(formatCost(atMost, token))} at most, with ${found.warm ? "the machine's earlier runs and " : ""}${saving} to save the result; you pay by the second`,
      ],
      [
        "login",
        spec.login &&
          `The ${found.hires > 1 ? "providers that you hire get" : "provider that you hire gets"} ${spec.login.username}'s login for ${parseImage(spec.image).host}`,
      ],
      ["hires", found.hires > 1 ? `the first ${found.hires} providers, in one transaction` : undefined],
      ...linkFields(found),
      ["balance", shortfallWith(found) ? free : `${free}, enough for ${formatSeconds(lastsSeconds)}`],
    ]);
  }
  if (declined.length === 0) return;
  out.line();
  printTable(
    out,
    [{ title: "DECLINED" }, { title: "WHY", wraps: true }],
    declined
      .slice(0, SHOWN_DECLINED)
      .map(({ provider, node, words }) => [provider || shortAddress(node), words]),
  );
  if (declined.length > SHOWN_DECLINED) out.line(out.dim(`and ${declined.length - SHOWN_DECLINED} more`));
}
