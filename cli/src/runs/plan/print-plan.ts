/**
 * Prints the plan that the user sees before paying: the task, the chosen providers, the maximum cost and all warnings. The
 * compact default layout comes from short-plan.ts. `--verbose` prints the task in full, with the offers and the reasons
 * why other providers declined.
 */

import type { Proposal } from "@dekuper/client";
import { warningsOf } from "@dekuper/client";
import { describeShortfall } from "@dekuper/client/internal/account";
import {
  describePassedOver,
  type FoundOffer,
  type ProviderTrackRecord,
} from "@dekuper/client/internal/offers";
import { describeCopy, estimateCopy } from "@dekuper/client/internal/runs";
import { describeCommand, describeSetup, type InputSummary } from "@dekuper/client/internal/tasks";
import { findingRuleOf, handOverSeconds, type Message } from "@dekuper/protocol";
import { type Caller, describeSetting, renderForCaller } from "../../output/caller-messages.ts";
import {
  formatBytes,
  formatCost,
  formatMiB,
  formatMoney,
  formatSeconds,
  plural,
  shortAddress,
} from "../../output/format.ts";
import { printFields, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { controllerFields } from "../../task/managed.ts";
import { accessFields } from "./access-fields.ts";
import { bandwidthFields } from "./link-fields.ts";
import { balanceShortfallOf, chosenOffersOf, estimateCostAtRate, marginField } from "./offers.ts";
import { projectStorageFields, unreachableProviderWarning } from "./project-fields.ts";
import { afterFields, describeResumableWork, resumeFields } from "./resume-messages.ts";
import {
  type PlanField,
  planTitleOf,
  remoteInputFields,
  secretFields,
  shortPlanFields,
} from "./short-plan.ts";
import { trustFields } from "./trust-fields.ts";

/** Maximum number of offers to show on a terminal. */
const MAX_SHOWN_OFFERS = 8;
const MAX_SHOWN_DECLINED = 20;

/** The maximum number of paths to list among those excluded from the upload. */
const MAX_SHOWN_EXCLUDED_PATHS = 6;

/** Describes which files the provider gets, and which it does not. */
function inputFields(facts: InputSummary): [string, string | undefined][] {
  const { files, bytes, largest, leftOut, commits } = facts;
  const most =
    files > 1 && largest ? `; the largest is ${largest.path} with ${formatBytes(largest.size)}` : "";
  return [
    ["uploads", `${plural(files, "file")}, ${formatBytes(bytes)}${most}`],
    ...inputShardFields(facts),
    ["commits", commits.map((name) => name.replace(/(@\w{8})\w+$/, "$1")).join(", ") || undefined],
    ["excluded", leftOut.length === 0 ? undefined : describeExcludedPaths(facts)],
  ];
}

/** Describes how the inputs are split among workers. With many workers, shows only the smallest and the largest share. */
function inputShardFields({ shares = [] }: InputSummary): [string, string][] {
  const all = shares.map((share, rank) => ({ ...share, rank }));
  const bySize = all.toSorted((one, other) => one.bytes - other.bytes);
  const isCut = all.length > MAX_SHOWN_OFFERS;
  const lines = (isCut ? bySize.toSpliced(1, all.length - 2) : all).map(
    ({ rank, files, bytes }) => `worker-${rank} gets ${plural(files, "file")}, ${formatBytes(bytes)}`,
  );
  if (isCut) lines.push(`the other ${all.length - 2} lie in between`);
  return lines.map((line, at) => [at === 0 ? "split" : "", line]);
}

/** Lists the first few paths that are excluded from the upload, and counts the rest. */
function describeExcludedPaths({ leftOut }: InputSummary): string {
  const others =
    leftOut.length > MAX_SHOWN_EXCLUDED_PATHS ? ` and ${leftOut.length - MAX_SHOWN_EXCLUDED_PATHS} more` : "";
  return `${leftOut.slice(0, MAX_SHOWN_EXCLUDED_PATHS).join(", ")}${others}`;
}

/** Returns a warning if the balance would run out before the run or sweep ends. */
export function balanceWarning(found: Proposal): string | undefined {
  const { token, trials } = found;
  const shortfall = balanceShortfallOf(found);
  // The balance counts for a task with roles as a whole.
  if (shortfall === undefined || (found.task.spec.group && !found.roles)) return undefined;
  if (trials === 1) return describeShortfall(shortfall, token);
  return `Your balance ends before the ${trials} trials do. Add ${formatCost(shortfall.missing, token)} so that all reach their time limit.`;
}

/** The kinds of task warning that tell of no danger. */
const NOTE_KINDS: readonly string[] = ["raised-price", "project-note", "slow-files"];

/** Advises a GPU if that costs less. The price holds only if the amounts that would change are defaults. */
function cheaperGpuNote(caller: Caller, { cheaperGpu, task, token }: Proposal): string | undefined {
  const { gpu, cpu, memory, storage } = caller.typed ?? {};
  if (cheaperGpu === undefined || !caller.isInferred || gpu !== undefined) return undefined;
  const { size, ratePerHour } = cheaperGpu;
  const stays = (kind: keyof typeof size, typed: unknown): boolean =>
    typed === undefined || size[kind] === task.spec.resources[kind];
  if (!(stays("vCpus", cpu) && stays("memoryMiB", memory) && stays("storageMiB", storage))) return undefined;
  return `\`${describeSetting(caller, "gpu", "1")}\` costs less: ${formatCost(ratePerHour, token)} an hour, with ${plural(size.vCpus, "vCPU")} and ${formatMiB(size.memoryMiB)}.`;
}

/** Returns the findings that the proposal's error does not list. Those that the user has agreed to are not among them. */
export const unlistedFindingsOf = ({
  problem,
  findings = [],
}: Proposal): NonNullable<Proposal["findings"]> => (problem?.code === "LAUNCH_REFUSED" ? [] : findings);

/** Returns what may go wrong with a proposal, and what else is worth knowing. */
export function proposalMessages(
  { caller }: Terminal,
  found: Proposal,
): Record<"warnings" | "notes", string[]> {
  const { task } = found;
  const cheaperGpu = cheaperGpuNote(caller, found);
  const others = warningsOf(task, chosenOffersOf(found)?.chosen ?? []).filter(
    ({ kind }) => !findingRuleOf(kind),
  );
  const ofTask = [...unlistedFindingsOf(found), ...others].filter(
    ({ kind }) => kind !== "raised-price" || cheaperGpu === undefined,
  );
  const select = (isNote: boolean): Message[] =>
    ofTask
      .filter(({ kind }) => NOTE_KINDS.includes(kind) === isNote)
      .map(({ message, parts }) => parts ?? message);
  const render = (messages: readonly (Message | undefined)[]): string[] =>
    messages.flatMap((message) => (message === undefined ? [] : renderForCaller(caller, message)));
  return {
    warnings: render([
      ...select(false),
      unreachableProviderWarning(task),
      balanceWarning(found),
      ...(found.controller?.warnings ?? []),
    ]),
    notes: render([cheaperGpu, ...select(true), describeResumableWork(found)]),
  };
}

/** Prints what will run, where and for how much, and all warnings. With --verbose: also all offers, and why others decline. */
export function printPlan(out: Terminal, found: Proposal, next = ""): void {
  out.paragraph(`${out.bold(found.task.spec.name)}: ${planTitleOf(found)}`);
  if (out.isVerbose) {
    printFields(out, taskFields(found));
    printOffers(out, found);
  } else
    printFields(
      out,
      shortPlanFields(found, providerAndCostFields(out, found), { columns: out.columns, next }),
    );
  if (out.isVerbose || found.offers.length === 0) printDeclined(out, found);
  const { warnings, notes } = proposalMessages(out, found);
  if (warnings.length + notes.length > 0) out.line();
  for (const warning of warnings) out.warningParagraph(warning);
  for (const note of notes) out.noteParagraph(note);
}

/** Returns the full description of a task, as `--verbose` shows it. */
export function taskFields(found: Proposal): PlanField[] {
  const { task } = found;
  const { spec } = task;
  return [
    ["command", describeCommand(task)],
    ["image", spec.image.replace(/(@\w+:\w{12})\w+$/, "$1")],
    ["setup", describeSetup(task)],
    ["unused", task.unusedPackageFiles?.join(", ") || undefined],
    ...afterFields(found),
    ...resumeFields(found),
    ...(task.inputFacts === undefined ? [] : inputFields(task.inputFacts)),
    ...remoteInputFields(found),
    ...projectStorageFields(task, chosenOffersOf(found)?.chosen[0]),
    ["network", spec.network?.join(", ")],
    [
      "output",
      `up to ${formatBytes(spec.output.maxBytes)}${spec.workers > 1 ? " from each worker" : ""} (output.maxSize)`,
    ],
    ["not saved", spec.output.exclude?.join(", ")],
    ...accessFields(task),
    ...secretFields(found),
    ...bandwidthFields(found),
    ...trustFields(found),
    ...controllerFields(found),
  ];
}

/** Returns the short plan's lines about the chosen providers and the cost. */
export function providerAndCostFields(out: Terminal, found: Proposal): PlanField[] {
  const { offers, hires, token, warm, task, price } = found;
  const hired = chosenOffersOf(found);
  if (hired === undefined || price === undefined) return [];
  const { chosen, providers, workers } = hired;
  const { atMost } = price;
  const { ratePerHour } = found.isWaiting ? price : hired;
  const size = task.spec.minWorkers === undefined ? "" : ` with ${plural(workers, "worker")}`;
  const start = describeStartTime(found, { hasImage: chosen.every(({ hasImage }) => hasImage) });
  const others = offers.length > hires ? ` (${plural(offers.length - hires, "other offer")})` : "";
  return [
    [
      "provider",
      warm
        ? `needs no new order: it uses the machine that ${providers} keeps for you`
        : `${providers}${size}, available ${start}${others}`,
    ],
    ...interruptionFields(chosen),
    [
      "sharing",
      task.spec.perGpu
        ? `up to ${task.spec.perGpu} of your jobs on a GPU, which only one of them pays for`
        : undefined,
    ],
    skippedProvidersField(found),
    [
      "cost",
      `${out.bold(formatCost(atMost, token))} at most${warm ? " with its earlier runs" : ""}, ${formatCost(ratePerHour, token)} an hour${warm ? "" : ` (${describeBilledTime(found)})`}`,
    ],
    marginField(found),
    copyField(chosen, found),
  ];
}

/** Says what the copy after the command's end takes and costs. */
function copyField(chosen: readonly FoundOffer[], { resume, token }: Proposal): PlanField {
  const copy = estimateCopy(chosen, resume?.bytes);
  return ["last copy", copy && `${describeCopy(copy, token)}, at ${formatBytes(copy.bytesPerSecond)}/s`];
}

/** Explains why the maximum cost covers more than the time limit. */
function describeBilledTime({ task: { spec } }: Proposal): string {
  const [running, saving] = [spec.duration, handOverSeconds(spec)].map((seconds) => formatSeconds(seconds));
  if (spec.perGpu !== undefined)
    return `${running} + ${running} for other jobs on its GPU + ${saving} to save`;
  return spec.keep === undefined
    ? `${running} + ${saving} to save results`
    : `${running} + ${formatSeconds(spec.keep)} kept + ${saving} to save`;
}

function describeStartTime(
  { isWaiting, task }: Proposal,
  { hasImage }: { readonly hasImage: boolean },
): string {
  if (isWaiting) return "when it is free";
  if (hasImage) return "now";
  return task.spec.login ? "once it has the image, on paid time" : "after it has the image";
}

function interruptionFields(chosen: readonly FoundOffer[]): PlanField[] {
  return chosen.map(({ provider, interruptible }) => [
    "notice",
    interruptible &&
      `${formatSeconds(interruptible.noticeSeconds)} to save, because ${provider} is interruptible`,
  ]);
}

function skippedProvidersField(found: Proposal): PlanField {
  return ["skipped", describePassedOver(found, found.task.spec.duration).join("; ") || undefined];
}

function describeTrackRecord({ runs, failed }: ProviderTrackRecord): string {
  return `${runs} there, ${failed === 0 ? "each with" : `${failed} without`} a result`;
}

export function printOffers(out: Terminal, found: Proposal): void {
  const { task, offers, account, token } = found;
  const hasGpus = task.spec.resources.gpus > 0;
  const isElastic = task.spec.minWorkers !== undefined;
  const hired = chosenOffersOf(found);
  if (hired === undefined) return;
  out.line();
  printTable(
    out,
    [
      { title: "PROVIDER" },
      { title: "REGION", spare: 2 },
      ...(hasGpus ? [{ title: "GPU" }] : []),
      ...(isElastic ? [{ title: "WORKERS", right: true }] : []),
      {
        title: hired.chosen[0]?.workers === 1 || found.hires > 1 ? "PER HOUR" : "ALL WORKERS, PER HOUR",
        right: true,
      },
      { title: "AVAILABLE", spare: 1 },
    ],
    offers
      .slice(0, MAX_SHOWN_OFFERS)
      .map(({ provider, node, region, gpu, workers, ratePerHour, hasImage, interruptible }) => [
        `${provider || shortAddress(node)}${interruptible ? " (interruptible)" : ""}`,
        region ?? "-",
        ...(hasGpus ? [gpu ?? "-"] : []),
        ...(isElastic ? [`${workers}`] : []),
        formatCost(ratePerHour, token),
        describeStartTime(found, { hasImage }),
      ]),
  );
  if (offers.length > MAX_SHOWN_OFFERS) out.line(out.dim(`and ${offers.length - MAX_SHOWN_OFFERS} more`));
  out.line();
  const { lastsSeconds, ...own } = estimateCostAtRate(hired, found);
  const { atMost } = found.price ?? own;
  const free = formatMoney(account.free, token);
  const saving = formatSeconds(handOverSeconds(found.task.spec));
  printFields(out, [
    ...hired.chosen.flatMap(({ provider, node, paid, record }) => [
      [
        "provider",
        found.warm
          ? `${provider}, which keeps a machine for you`
          : `${provider}, which has earned ${paid === 0n ? "nothing yet" : formatMoney(paid, token)}`,
      ] as const,
      ["address", node] as const,
      ["your runs", record && describeTrackRecord(record)] as const,
    ]),
    ...interruptionFields(hired.chosen),
    ...offers
      .slice(found.hires, MAX_SHOWN_OFFERS)
      .map(({ provider, node }, at) => [at === 0 ? "fallback" : "", `${node} ${provider}`] as const),
    skippedProvidersField(found),
    [
      "cost",
      `${out.bold(formatCost(atMost, token))} at most, with ${found.warm ? "the machine's earlier runs and " : ""}${saving} to save the result; you pay by the second`,
    ],
    marginField(found),
    copyField(hired.chosen, found),
    ["orders", found.hires > 1 ? `the first ${found.hires} providers, in one transaction` : undefined],
    ["balance", balanceShortfallOf(found) ? free : `${free}, enough for ${formatSeconds(lastsSeconds)}`],
  ]);
}

export function printDeclined(out: Terminal, { declined }: Proposal): void {
  if (declined.length === 0) return;
  out.line();
  printTable(
    out,
    [{ title: "DECLINED" }, { title: "WHY", wraps: true }],
    declined
      .slice(0, MAX_SHOWN_DECLINED)
      .map(({ provider, node, words, parts }) => [
        provider || shortAddress(node),
        renderForCaller(out.caller, parts ?? words),
      ]),
  );
  if (declined.length > MAX_SHOWN_DECLINED)
    out.line(out.dim(`and ${declined.length - MAX_SHOWN_DECLINED} more`));
}
