/** `dekuper market show`: the explorer in a terminal. It needs no key, and contacts no provider. */

import {
  billsOf,
  describeBill,
  describeMissingHistory,
  describeMissingSteps,
  describePeriod,
  describeStep,
  describeTaskState,
  describeTrackRecord,
  foldSteps,
  formatFee,
  type Paged,
  type PublicTask,
  readActivity,
  readMarketFee,
  readPublicTasks,
  readTimeline,
  readTrackRecords,
  type SearchMatch,
  searchMarket,
  type TaskStep,
  TRACK_RECORD_CAVEAT,
  taskCostOf,
} from "@dekuper/client/internal/explorer";
import type { Market } from "@dekuper/client/internal/market";
import { gpuLabelOf, listPriceOf } from "@dekuper/client/internal/offers";
import { DekuperError, type Token } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import {
  formatAmount,
  formatCost,
  formatCount,
  formatMoney,
  formatResources,
  formatSeconds,
  formatTime,
  plural,
  shortAddress,
  shortId,
} from "../../output/format.ts";
import { printFields, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { endorserField } from "../endorsement/format.ts";
import { readEndorsed } from "../endorsement/lookup.ts";

interface Explorer {
  readonly context: CommandContext;
  readonly market: Market;
  readonly token: Token;
  /** Set by `--all`. */
  readonly isThorough: boolean;
}

interface View {
  readonly json: object;
  print(out: Terminal): void;
}

const MAX_LISTED = 10;
const VIEWS = { task: taskView, node: nodeView, account: accountView };

export const show: Handler<{ all?: boolean }> = async (context, [text], { all = false }) => {
  const market = await context.readMarket();
  const { symbol, decimals } = await market.token();
  const explorer = { context, market, token: { symbol, decimals }, isThorough: all };
  const match = text ? await findSubject(explorer, text) : undefined;
  const { json, print } = await (match ? VIEWS[match.kind](explorer, match.id) : marketView(explorer));
  context.progress.clear();
  return { json: { kind: match?.kind ?? "market", ...json, currency: explorer.token }, print };
};

async function findSubject({ market, context }: Explorer, text: string): Promise<SearchMatch> {
  const matches = await searchMarket(market, text, context.signal);
  const exact = matches.filter(({ name }) => name?.toLowerCase() === text.toLowerCase());
  const [match, other] = exact.length > 0 ? exact : matches;
  if (match !== undefined && other === undefined) return match;
  const lines = matches.slice(0, MAX_LISTED).map(({ id, kind, name }) => `${id}  ${name ?? kind}`);
  throw new DekuperError(
    "USAGE",
    [`${JSON.stringify(text)} has ${matches.length} matches:`, ...lines].join("\n"),
    {
      hint: "Give the full id of the one that you mean.",
    },
  );
}

/** Reads the first page of logs, or with `--all` every page. */
async function readLogs<Value>(
  { context, isThorough }: Explorer,
  first: Promise<Paged<Value>>,
): Promise<Paged<Value>> {
  let page = await first;
  while (isThorough && page.more !== undefined) {
    context.progress.step(
      "reading the market's logs",
      `${formatSeconds(page.coverage.until - page.coverage.from)} so far`,
    );
    page = await page.more(context.signal);
  }
  return page;
}

function printLimit(out: Terminal, { more }: Paged<unknown>, missing: string | undefined): void {
  if (missing === undefined) return;
  out.line();
  out.warningParagraph(more ? `${missing} --all reads the rest, which may take long.` : missing);
}

async function marketView(explorer: Explorer): Promise<View> {
  const { context, market, token } = explorer;
  const { name, deployment } = market.network;
  const [fee, nodes, activity] = await Promise.all([
    readMarketFee(market),
    market.allNodes(),
    readLogs(explorer, readActivity(market, { signal: context.signal })),
  ]);
  const { value, coverage } = activity;
  const tasks = await taskListView(explorer, value.taskIds);
  const recent = coverage.extent === "none" ? null : { tasks: value.taskIds.length, paid: value.paid };
  return {
    json: { name, deployment, ...fee, nodes: nodes.length, recent, coverage, ...tasks.json },
    print: (out) => {
      printFields(out, [
        ["market", out.bold(name)],
        ["task registry", deployment.taskRegistry],
        ["fee", `${formatFee(fee.feeBps)} of each payment`],
        ["active nodes", formatCount(nodes.length)],
        [
          "spending",
          recent
            ? `${formatMoney(recent.paid, token)} on ${plural(recent.tasks, "task")} in ${describePeriod(coverage)}`
            : "unknown",
        ],
      ]);
      printLimit(out, activity, describeMissingHistory(coverage));
      tasks.print(out);
    },
  };
}

async function accountView(explorer: Explorer, address: Address): Promise<View> {
  const { market, token } = explorer;
  const [{ free }, orders] = await Promise.all([market.funds(address), market.runs(address)]);
  const paid = orders.reduce((sum, order) => sum + order.paid, 0n);
  const tasks = await taskListView(
    explorer,
    orders.map(({ taskId }) => taskId),
  );
  return {
    json: { address, free, paid, orders: orders.length, ...tasks.json },
    print: (out) => {
      printFields(out, [
        ["account", address],
        ["free balance", formatMoney(free, token)],
        ["paid", `${formatMoney(paid, token)} for ${plural(orders.length, "task")}`],
      ]);
      tasks.print(out);
    },
  };
}

async function taskListView({ market, token, isThorough }: Explorer, ids: readonly Hex[]): Promise<View> {
  const tasks = await readPublicTasks(market, isThorough ? ids : ids.slice(0, MAX_LISTED));
  return {
    json: { tasks: tasks.map((task) => ({ ...task, cost: taskCostOf(task) })) },
    print: (out) => {
      const [newest] = tasks;
      if (newest === undefined) return;
      out.line();
      printTable(
        out,
        [
          { title: "TASK" },
          { title: "ORDERED", spare: 1 },
          { title: "STATE" },
          { title: "COST", right: true },
          { title: "PROVIDER", spare: 2 },
        ],
        tasks.map((task) => [
          out.isVerbose ? task.taskId : shortId(task.taskId),
          formatTime(task.orderedAt),
          describeTaskState(task).toLowerCase(),
          formatMoney(taskCostOf(task), token),
          task.leases.length > 1 ? plural(task.leases.length, "provider") : (task.providers[0] ?? "unnamed"),
        ]),
      );
      if (tasks.length < ids.length)
        out.line(out.dim(`and ${formatCount(ids.length - tasks.length)} more; --all lists them`));
      out.next(`dekuper market show ${newest.taskId}`);
    },
  };
}

async function nodeView(explorer: Explorer, address: Address): Promise<View> {
  const { context, market, token } = explorer;
  const [node, records, endorsed] = await Promise.all([
    market.node(address),
    readLogs(explorer, readTrackRecords(market, [address], context.signal)),
    readEndorsed(context, market, [address]),
  ]);
  const { offer } = node;
  const { coverage } = records;
  const record = coverage.extent === "none" ? undefined : records.value[0];
  const machines = offer?.machines.map((machine) => {
    const size = formatResources(machine, `${machine.gpus}x ${gpuLabelOf(machine)}`);
    const price =
      machine.gpus > 0 ? `; ${formatCost(listPriceOf(machine, offer).ratePerHour, token)} a GPU hour` : "";
    return [plural(machine.count, "machine"), size + price] as const;
  });
  return {
    json: { ...node, ...endorsed(address), offer: offer ?? null, record: record ?? null, coverage },
    print: (out) => {
      printFields(out, [
        ["node", `${out.bold(offer?.name ?? "unnamed")}${node.isRetired ? " (retired)" : ""}`],
        ["address", address],
        ["owner", node.owner],
        endorserField(endorsed(address)),
        ["region", offer?.region],
        ...(machines ?? []),
        ["extra vCPU", offer && `${formatMoney(offer.rates.vCpuHour, token)} an hour`],
        [
          "interruptible",
          offer?.interruptible && `with ${formatSeconds(offer.interruptible.noticeSeconds)} of notice`,
        ],
        ["announced", formatTime(node.seenAt)],
        ["paid in total", formatMoney(node.paid, token)],
        ["track record", record ? describeTrackRecord(record, coverage) : "unknown"],
      ]);
      printLimit(out, records, describeMissingHistory(coverage));
      out.line();
      out.paragraph(TRACK_RECORD_CAVEAT, "gray");
    },
  };
}

async function taskView(explorer: Explorer, taskId: Hex): Promise<View> {
  const { context, market, token } = explorer;
  const [[task], { feeBps }] = await Promise.all([readPublicTasks(market, [taskId]), readMarketFee(market)]);
  if (task === undefined)
    throw new DekuperError("NOT_FOUND", `There is no task ${taskId}.`, { details: { taskId } });
  const timeline = await readLogs(explorer, readTimeline(market, task, context.signal));
  const bills = billsOf(task, feeBps, timeline);
  const cost = taskCostOf(task);
  return {
    json: { ...task, cost, bills, timeline: timeline.value, coverage: timeline.coverage },
    print: (out) => {
      printFields(out, [
        ["task", taskId],
        ["state", describeTaskState(task).toLowerCase()],
        ["payer", task.consumer],
        ["cost", formatAmount(cost, token)],
        ...task.leases.map(({ result }) => ["result", result] as const),
      ]);
      out.line();
      printTimeline(out, explorer, task, timeline.value);
      printLimit(out, timeline, describeMissingSteps(timeline.coverage));
      for (const bill of bills) {
        out.line();
        out.line(
          out.bold(
            `Bill from ${task.providers[bill.lease] ?? "an unnamed node"} (${shortAddress(bill.node)})`,
          ),
        );
        printTable(
          out,
          [{ title: "ITEM" }, { title: "AMOUNT", right: true }, { title: "", wraps: true }],
          describeBill(bill, token)
            .flat()
            .map(({ label, value, note = "", isTotal }) =>
              isTotal ? [out.bold(label), out.bold(value), note] : [label, value, note],
            ),
        );
      }
    },
  };
}

function printTimeline(
  out: Terminal,
  { token, isThorough }: Explorer,
  task: PublicTask,
  steps: readonly TaskStep[],
): void {
  const rows = (isThorough ? steps : foldSteps(steps, 2)).map((step) => {
    if (step.kind === "folded") return ["", "", `${formatCount(step.count)} more; --all lists them`];
    const { title, detail } = describeStep(step, token);
    const { time, lease, transaction } = step;
    const where =
      lease !== undefined && task.leases.length > 1
        ? ` (${task.providers[lease] ?? `provider ${lease + 1}`})`
        : "";
    const hash = transaction && (out.isVerbose ? transaction : shortId(transaction));
    const more = step.kind === "checkpoint" ? shortId(step.digest) : detail;
    return [formatTime(time), hash ?? "unknown", `${title}${where}${more && `: ${more}`}`];
  });
  printTable(out, [{ title: "TIME" }, { title: "TRANSACTION" }, { title: "WHAT", wraps: true }], rows);
}
