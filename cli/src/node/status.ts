import { readFileSync } from "node:fs";
import type { Funds, Market, MarketNode, TokenInfo } from "@dekuper/client";
import type { Address } from "viem";
import { readAddress } from "../arguments.ts";
import type { CommandContext } from "../context.ts";
import {
  formatAmount,
  formatCoin,
  formatMiB,
  formatResources,
  formatTime,
  shortAddress,
} from "../output/format.ts";
import { printFields, printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";

/** `dekuper node status [NODE|all]`: by default the node of the configuration. */
export const status: Handler<{ config: string }> = async (context, [text = ""], { config }) => {
  const market = await context.readMarket();
  const token = await market.token();
  if (text === "all") {
    const nodes = await market.nodes();
    return { json: nodes, print: (out) => printAll(out, nodes, token) };
  }
  const own = text === "" ? await ownNode(context, config) : undefined;
  return showNode(market, own?.node ?? readAddress(text, "node"), own?.statusUrl, token);
};

async function showNode(market: Market, address: Address, statusUrl: string | undefined, token: TokenInfo) {
  const node = await market.node(address);
  const [gas, owner, daemon] = await Promise.all([
    market.funds(address),
    market.funds(node.owner),
    statusUrl === undefined ? undefined : readJson(statusUrl),
  ]);
  const isRunning = statusUrl === undefined ? undefined : daemon !== undefined;
  return {
    json: { ...node, coin: gas.coin, earnings: owner.free, daemon: daemon ?? null },
    print: (out: Terminal) => printNode(out, { node, gas, owner, isRunning }, token),
  };
}

/** The configuration's node, and where its daemon answers. */
async function ownNode(context: CommandContext, path: string): Promise<{ node: Address; statusUrl: string }> {
  const { loadConfig } = await import("@dekuper/node");
  const { keystore, httpHost, httpPort } = loadConfig(path, context.env);
  const { address = "" } = JSON.parse(readFileSync(keystore, "utf8")) as { address?: string };
  const node = readAddress(`0x${address.replace(/^0x/, "")}`, keystore);
  const host = httpHost === "0.0.0.0" ? "127.0.0.1" : httpHost;
  return { node, statusUrl: `http://${host}:${httpPort}/status` };
}

/** Undefined: nothing answers there. */
export async function readJson(url: string): Promise<Record<string, unknown> | undefined> {
  try {
    const answer = await fetch(url, { signal: AbortSignal.timeout(2_000) });
    return (await answer.json()) as Record<string, unknown>;
  } catch {
    return undefined;
  }
}

interface NodeFacts {
  readonly node: MarketNode;
  readonly gas: Funds;
  readonly owner: Funds;
  /** Undefined: the daemon is elsewhere. */
  readonly isRunning: boolean | undefined;
}

function printNode(out: Terminal, { node, gas, owner, isRunning }: NodeFacts, token: TokenInfo): void {
  const { offer } = node;
  const amount = (value: bigint) => formatAmount(value, token);
  const state = node.isRetired
    ? out.paint("red", "retired")
    : `on the market, last sign ${formatTime(node.seenAt)}`;
  printFields(out, [
    ["node", `${out.bold(node.address)}  ${offer?.name ?? ""}`],
    ["state", state],
    [
      "daemon",
      isRunning === undefined ? undefined : isRunning ? "runs" : out.paint("red", "does not answer"),
    ],
    [
      "asks",
      offer && `${amount(offer.rates.gpuHour)} a GPU hour, ${amount(offer.rates.vCpuHour)} a vCPU hour`,
    ],
    ...(offer?.machines ?? []).map(
      (machine, at) =>
        [
          at === 0 ? "machines" : "",
          `${formatResources(machine)}, ${formatMiB(machine.storageMiB)} storage`,
        ] as const,
    ),
    ["region", offer?.region],
    ["isolation", offer?.isolation],
    ["earned", `${out.bold(amount(node.paid))} in all`],
    ["owner", `${node.owner} can withdraw ${amount(owner.free)}`],
    ["gas", formatCoin(gas.coin)],
  ]);
  if (owner.free > 0n) out.next("dekuper node withdraw all --key OWNER_KEY_FILE");
}

function printAll(out: Terminal, nodes: readonly MarketNode[], token: TokenInfo): void {
  if (nodes.length === 0) {
    out.line("There is no node on the market now.");
    return;
  }
  printTable(
    out,
    [
      { title: "PROVIDER" },
      { title: "NODE" },
      { title: "LARGEST MACHINE", spare: 2 },
      { title: "GPU/H", right: true },
      { title: "VCPU/H", right: true, spare: 1 },
      { title: "EARNED", right: true },
    ],
    nodes.map(({ address, offer, paid }) => [
      offer?.name ?? "-",
      shortAddress(address),
      offer?.machines[0] === undefined ? "-" : formatResources(offer.machines[0]),
      offer === undefined ? "-" : formatAmount(offer.rates.gpuHour, token),
      offer === undefined ? "-" : formatAmount(offer.rates.vCpuHour, token),
      formatAmount(paid, token),
    ]),
  );
  out.next(`dekuper node status ${nodes[0]?.address}`);
}
