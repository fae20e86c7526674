import type { Funds, TokenInfo } from "@dekuper/client/internal/account";
import { chainError, type Market, type MarketNode } from "@dekuper/client/internal/market";
import type { NodeStatus } from "@dekuper/node";
import {
  coinForNode,
  coinToSend,
  explorerUrl,
  gasOf,
  isDekuperError,
  isGpuWanted,
  type NodeOffer,
  readGasPrices,
  sendCoinWords,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { exitCodes } from "../../output/errors.ts";
import {
  formatAmount,
  formatCoin,
  formatMiB,
  formatResources,
  formatTime,
  shortAddress,
} from "../../output/format.ts";
import { printFields, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { endorserCell, endorserColumn, endorserField } from "../endorsement/format.ts";
import { type Endorsed, readEndorsed } from "../endorsement/lookup.ts";
import { isRunning, printLeases } from "./leases.ts";
import { helmReleaseOf, loadOwnNode, type OwnNode } from "./own-node.ts";

type StatusFields = Parameters<typeof printFields>[1];

/** `dekuper node status [NODE|all]`: shows a node's offer, runs and earnings. Defaults to the node in the configuration file. */
export const status: Handler<{ config: string }> = async (context, [text = ""], { config }) => {
  const own = text === "" ? await loadOwnNode(context, config) : undefined;
  let market: Market;
  try {
    market = await (own?.market() ?? context.readMarket());
  } catch (error) {
    if (!own?.isWorkstation || !isDekuperError(error, "RPC_UNAVAILABLE")) throw error;
    return showWithoutChain(own, error);
  }
  const token = await market.token();
  if (text === "all") {
    const listed = await market.nodes();
    const endorsed = await readEndorsed(
      context,
      market,
      listed.map(({ address }) => address),
    );
    const nodes = listed.map((node) => ({ ...node, ...endorsed(node.address) }));
    return { json: nodes, print: (out) => printNodeTable(out, nodes, token) };
  }
  try {
    return await showNode(context, market, own?.address ?? readAddress(text, "node"), own, token);
  } catch (error) {
    if (own === undefined || !isDekuperError(error, "NOT_FOUND")) throw error;
    return showUnregisteredNode(market, own);
  }
};

async function showNode(
  context: CommandContext,
  market: Market,
  address: Address,
  own: OwnNode | undefined,
  token: TokenInfo,
): Promise<CommandResult> {
  const node = await market.node(address);
  const [gas, owner, daemon, endorsed] = await Promise.all([
    market.funds(address),
    market.funds(node.owner),
    own?.status(),
    readEndorsed(context, market, [address]),
  ]);
  const running = daemon?.leases.filter(isRunning) ?? [];
  return {
    json: { ...node, ...endorsed(address), coin: gas.coin, earnings: owner.free, daemon: daemon ?? null },
    print: (out) => {
      const unused = Object.keys(own?.config.rates.gpus ?? {}).filter(
        (model) =>
          !node.offer?.machines.some(
            (machine) => machine.gpus > 0 && isGpuWanted(model, { ...machine, isByNameOnly: false }),
          ),
      );
      const fields: StatusFields = [
        ...nodeStatusFields(out, { node, owner }, token),
        endorserField(endorsed(address)),
        ["gas", formatCoin(gas.coin, market.network)],
        ["explorer", explorerUrl(market.network, "address", address)],
        [
          "unused",
          unused.length === 0
            ? undefined
            : out.paint("yellow", `no machine for sale has ${unused.join(" or ")}, which rates.gpus names`),
        ],
      ];
      if (own === undefined) printFields(out, fields);
      else printDaemonStatus(out, own, daemon, fields);
      if (daemon !== undefined) out.line();
      if (running.length > 0) printLeases(out, running, token);
      else if (daemon !== undefined) out.line("No runs are active.");
      // Do not suggest `withdraw` inside the daemon's pod, because the owner's key must never be copied there.
      const isInPod = own !== undefined && helmReleaseOf(own.config) !== undefined;
      const payOut = own?.isWorkstation
        ? own.command("withdraw all --to ADDRESS")
        : "dekuper node withdraw all --key OWNER_KEY_FILE";
      const withdraw = owner.free > 0n && !isInPod ? [payOut] : [];
      out.next(...(own === undefined ? [] : [own.command(node.paid > 0n ? "earnings" : "why")]), ...withdraw);
    },
  };
}

/** A workstation's owner must see whether the machine is in use, even while the founder's is off. */
async function showWithoutChain(own: OwnNode, { message }: Error): Promise<CommandResult> {
  const { address, config } = own;
  const daemon = await own.status();
  return {
    json: { address, owner: config.owner, chainError: message, daemon: daemon ?? null },
    exitCode: exitCodes.failed,
    print: (out) =>
      printDaemonStatus(out, own, daemon, [
        ["node", `${out.bold(address)}  ${config.provider}`],
        ["lab", `${out.paint("yellow", message)} The daemon waits for it.`],
        ["runs", daemon && `${daemon.leases.filter(isRunning).length} active`],
      ]),
  };
}

/** Shows a node that is not registered on the chain yet, including the address to fund with gas. */
async function showUnregisteredNode(market: Market, own: OwnNode): Promise<CommandResult> {
  const { address, config } = own;
  const { network, publicClient } = market;
  const [{ coin }, daemon, prices] = await Promise.all([
    market.funds(address),
    own.status(),
    readGasPrices(publicClient, network.deployment).catch((cause) => {
      throw chainError(cause, "read the price of gas", network);
    }),
  ]);
  // Estimate the gas only if the daemon is down. A running daemon knows its offer and reports the amount itself.
  const isShort = daemon === undefined && coin < coinToSend(gasOf("register", prices), prices);
  return {
    json: { address, owner: config.owner, isRegistered: false, coin, daemon: daemon ?? null },
    print: (out) => {
      printDaemonStatus(out, own, daemon, [
        ["node", `${out.bold(address)}  ${config.provider}`],
        ["state", "not on the market yet"],
        ["owner", config.owner],
        ["gas", formatCoin(coin, network)],
        ["", isShort ? sendCoinWords(coinForNode(prices), address, network) : undefined],
      ]);
      out.next(daemon === undefined ? own.revive() : own.command("status"));
    },
  };
}

/** Prints `fields`, followed by whether the daemon accepts orders and, if it does not, why and how to fix that. */
export function printDaemonStatus(
  out: Terminal,
  { config, isWorkstation }: OwnNode,
  daemon: NodeStatus | undefined,
  fields: StatusFields,
): void {
  const { problems = [], configWarnings = [], gpuWarnings = [], formerKeys = [], drain } = daemon ?? {};
  const state =
    daemon === undefined
      ? out.paint("red", "does not answer")
      : problems.length > 0
        ? "runs"
        : "runs, and takes orders";
  // A lab's members reach its private addresses.
  const inLab = isWorkstation ? daemon?.reachability.announce[0]?.split("/")[2] : undefined;
  printFields(out, [
    ...fields,
    ["daemon", state],
    [
      "reached",
      inLab ? `at ${inLab}` : daemon && describeReachability(daemon.reachability, config.relay.use),
    ],
    ...problems.flatMap(
      ({ words, hint }): StatusFields => [
        ["no orders", out.paint("yellow", words)],
        ["", out.typed(hint)],
      ],
    ),
    ...formerKeys.flatMap(
      ({ words, hint }): StatusFields => [
        ["former key", out.paint("yellow", words)],
        ["", out.typed(hint)],
      ],
    ),
    ...[...configWarnings, ...gpuWarnings].flatMap(
      ({ words, hint }): StatusFields => [
        ["warning", out.paint("yellow", words)],
        ["", out.typed(hint)],
      ],
    ),
    ["runs end", drain?.by === undefined ? undefined : formatTime(drain.by)],
  ]);
}

/** Describes how consumers can connect to a node: directly, through relays, or not yet. `use` is the `relay.use` setting. */
export function describeReachability(
  { announce, isPublic, relays }: NodeStatus["reachability"],
  use: OwnNode["config"]["relay"]["use"],
): string {
  if (relays.length > 0) return `through the relays at ${relays.map(shortAddress).join(" and ")}`;
  // A node set to always use relays may be behind a firewall, even if it has a public address.
  if (use === "always") return "not yet: it has found no relay. Another node needs an open TCP port 4001";
  if (!isPublic) return "only from its own network: it has no public address, and has found no relay";
  return `at ${announce[0]?.split("/")[2] ?? "its machine's public address"}`;
}

interface NodeWithOwnerFunds {
  readonly node: MarketNode;
  readonly owner: Funds;
}

function nodeStatusFields(
  out: Terminal,
  { node, owner }: NodeWithOwnerFunds,
  token: TokenInfo,
): StatusFields {
  const { offer } = node;
  const amount = (value: bigint) => formatAmount(value, token);
  const state = node.isRetired
    ? out.paint("red", "retired")
    : `on the market, last seen ${formatTime(node.seenAt)}`;
  const machines = (offer?.machines ?? []).map((machine) => describeMachine(machine, token));
  const from = offer?.machines.some(({ gpuHour = 0n }) => gpuHour > offer.rates.gpuHour) ? "from " : "";
  return [
    ["node", `${out.bold(node.address)}  ${offer?.name ?? ""}`],
    ["state", state],
    [
      "asks",
      offer &&
        `${from}${amount(offer.rates.gpuHour)} a GPU hour, ${amount(offer.rates.vCpuHour)} a vCPU hour`,
    ],
    ...machines.map((words, at) => [at === 0 ? "machines" : "", words] as const),
    ["shares", offer?.sharedFolders?.join(", ") || undefined],
    ["region", offer?.region],
    ["isolation", offer?.isolation],
    ["earned", `${out.bold(amount(node.paid))} in total, before the fee`],
    ["owner", `${node.owner} can withdraw ${amount(owner.free)}`],
  ];
}

function describeMachine(machine: NodeOffer["machines"][number], token: TokenInfo): string {
  const { count, storageMiB, capability, cuda, interconnect, gpuHour } = machine;
  const words = [
    `${count > 1 ? `${count} with ` : ""}${formatResources(machine)}`,
    `${formatMiB(storageMiB)} storage`,
    capability && `compute capability ${capability.toFixed(1)}`,
    cuda && `CUDA ${cuda}`,
    interconnect === "rdma" && "RDMA",
    gpuHour !== undefined && `${formatAmount(gpuHour, token)} a GPU hour`,
  ];
  return words.filter(Boolean).join(", ");
}

function printNodeTable(out: Terminal, nodes: readonly (MarketNode & Endorsed)[], token: TokenInfo): void {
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
      ...endorserColumn(nodes),
    ],
    nodes.map(({ address, offer, paid, ...node }) => [
      offer?.name ?? "-",
      shortAddress(address),
      offer?.machines[0] === undefined ? "-" : formatResources(offer.machines[0]),
      offer === undefined ? "-" : formatAmount(offer.rates.gpuHour, token),
      offer === undefined ? "-" : formatAmount(offer.rates.vCpuHour, token),
      formatAmount(paid, token),
      ...endorserCell(node),
    ]),
  );
  for (const { offer } of nodes)
    if (offer?.sharedFolders?.length)
      out.paragraph(`${offer.name} shares ${offer.sharedFolders.join(", ")}.`);
  out.next(`dekuper node status ${nodes[0]?.address}`);
}
