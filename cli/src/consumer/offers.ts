import {
  type AccountInfo,
  type FoundOffer,
  type FoundOffers,
  type InputFacts,
  networkWords,
  type PreparedTask,
  providersOf,
  rateOfAll,
  type TokenInfo,
  type Way,
} from "@dekuper/client";
import { costOf, HAND_OVER_SECONDS, parseImage, privateBytesOf } from "@dekuper/protocol";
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

/** The market's answer to a task. */
export interface Offers extends FoundOffers {
  readonly task: PreparedTask;
  readonly account: AccountInfo;
  readonly token: TokenInfo;
}

/** Maximum number of offers to show on a terminal. */
const SHOWN = 8;

/** Returns the providers that the run would hire, with their workers and their price together. Undefined if there are too few. */
export function hiredOf({ offers, hires }: FoundOffers) {
  const chosen = offers.slice(0, hires);
  if (chosen.length === 0) return undefined;
  const workers = chosen.reduce((sum, offer) => sum + offer.workers, 0);
  return { chosen, workers, providers: providersOf({ leases: chosen }), ratePerHour: rateOfAll(chosen) };
}

/** Returns the maximum cost of the run at this rate, and how long the free balance lasts. Amounts in base units. */
export function costWith({ ratePerHour }: Pick<FoundOffer, "ratePerHour">, { task, account }: Offers) {
  const { duration, prepaid } = task.order;
  return {
    ratePerHour,
    atMost: costOf(ratePerHour, duration),
    prepaid: costOf(ratePerHour, prepaid),
    lastsSeconds: Number((account.free * 3600n) / ratePerHour),
  };
}

/** The keys are documented in docs/guides/costs.md. */
export function offersJson(found: Offers): Record<string, unknown> {
  const { task, offers, declined, account } = found;
  const hired = hiredOf(found);
  const { name, image, resources, workers, minWorkers = workers, duration } = task.spec;
  const cost = hired && costWith(hired, found);
  const { ratePerHour = null, atMost = null, prepaid = null, lastsSeconds = null } = cost ?? {};
  return {
    ratePerHour,
    atMost,
    prepaid,
    currency: { symbol: found.token.symbol, decimals: found.token.decimals },
    provider: hired?.chosen[0]?.provider ?? null,
    providers: hired?.chosen.map(({ provider }) => provider) ?? [],
    ways: found.ways,
    name,
    image,
    resources,
    workers,
    minWorkers,
    duration,
    inputs: task.inputFacts ?? null,
    network: task.spec.network ?? [],
    remoteInputs: task.spec.remoteInputs ?? [],
    missingNetwork: task.missingNetwork ?? null,
    offers: offers.map((offer) => ({ ...offer, ...costWith(offer, found) })),
    declined,
    balance: account.free,
    lastsSeconds,
  };
}

/** Size of the exchange that `waysWords` takes as an example. */
const EXAMPLE_BYTES = 1e9;

/** Describes the slowest connection between several providers, and how long an example sync would take over it. */
export function waysWords(ways: readonly Way[]): string | undefined {
  if (ways.length === 0) return undefined;
  const rate = Math.min(...ways.map(({ bytesPerSecond }) => bytesPerSecond));
  if (rate === 0) return "They reach each other, but were too busy to measure the rate";
  const delay = Math.max(...ways.map(({ roundTripMs }) => roundTripMs));
  const sync = formatSeconds(Math.max(1, EXAMPLE_BYTES / rate));
  return `${((8 * rate) / 1e6).toFixed(0)} Mbit/s and ${delay} ms between them; for example, a sync of 1 GB takes ${sync}`;
}

/** Maximum number of unsent files to name. */
const SHOWN_NAMES = 6;

/** Describes which files the provider gets, and which it does not. */
function inputFields(facts: InputFacts): [string, string | undefined][] {
  const { files, bytes, largest, leftOut, commits } = facts;
  const most =
    files > 1 && largest ? `; the largest is ${largest.path} with ${formatBytes(largest.size)}` : "";
  return [
    ["sends", `${plural(files, "file")}, ${formatBytes(bytes)}${most}`],
    ["with", commits.map((name) => name.replace(/(@\w{8})\w+$/, "$1")).join(", ") || undefined],
    ["stays here", leftOut.length === 0 ? undefined : leftOutWords(facts)],
  ];
}

/** Lists the first files that are not sent. */
export function leftOutWords({ leftOut }: InputFacts): string {
  const others = leftOut.length > SHOWN_NAMES ? ` and ${leftOut.length - SHOWN_NAMES} more` : "";
  return `${leftOut.slice(0, SHOWN_NAMES).join(", ")}${others}`;
}

/** Prints the offers, the cheapest first, the cost of the run, and the reasons of the other providers. */
export function printOffers(out: Terminal, found: Offers): void {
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
    ...(task.inputFacts === undefined ? [] : inputFields(task.inputFacts)),
    ["fetches", spec.remoteInputs?.map(({ from }) => from.replace(/([@=]\w{8})\w+$/, "$1")).join(", ")],
    [
      "paid time",
      paidBytes > 0 ? `downloading ${formatBytes(paidBytes)} of that, which needs your HF_TOKEN` : undefined,
    ],
    ["reaches", spec.network?.join(", ")],
  ]);
  if (task.missingNetwork !== undefined) out.line(out.paint("yellow", networkWords(task.missingNetwork)));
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
          hasImage
            ? "at once"
            : spec.login
              ? "once it has the image, on paid time"
              : "after it has the image",
        ]),
    );
    if (offers.length > SHOWN) out.line(out.dim(`and ${offers.length - SHOWN} more`));
    out.line();
    const { atMost, lastsSeconds } = costWith(hired, found);
    const free = formatMoney(account.free, token);
    const saving = formatSeconds(HAND_OVER_SECONDS);
    printFields(out, [
      [
        "cost",
        `${out.bold(formatCost(atMost, token))} at most, with ${saving} to save the result; you pay by the second`,
      ],
      [
        "login",
        spec.login &&
          `The ${found.hires > 1 ? "providers that you hire get" : "provider that you hire gets"} ${spec.login.username}'s login for ${parseImage(spec.image).host}`,
      ],
      ["hires", found.hires > 1 ? `the first ${found.hires} providers, in one transaction` : undefined],
      ["links", waysWords(found.ways)],
      ["balance", `${free}, enough for ${formatSeconds(lastsSeconds)}`],
    ]);
  }
  if (declined.length === 0) return;
  out.line();
  printTable(
    out,
    [{ title: "DECLINED" }, { title: "WHY", wraps: true }],
    declined.map(({ provider, node, words }) => [provider || shortAddress(node), words]),
  );
}
