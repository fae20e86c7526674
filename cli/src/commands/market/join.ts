import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createMarket } from "@dekuper/client";
import type { Market, MarketFacts } from "@dekuper/client/internal/market";
import {
  chainOfMarket,
  DekuperError,
  decodeFile,
  explorerUrl,
  LOCAL_CHAIN_IDS,
  type Network,
  ownRpcUrls,
} from "@dekuper/protocol";
import { stateFolder } from "../../base/folders.ts";
import { writePrivateFile } from "../../base/private-files.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { openSpendingKey } from "../../context/keys.ts";
import {
  knownMarkets,
  LOCAL_MARKET_NAME,
  networkFileOf,
  readDefaultMarket,
  setDefaultMarket,
} from "../../context/known-markets.ts";
import { type NetworkFile, parseNetworkFile, readNetworkFile } from "../../context/network-file.ts";
import { formatMoney, plural } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { isInvitation, readInvitation } from "./invitation.ts";
import { orMovedLab, requireLabSuccessor } from "./joined-lab.ts";
import { readResponse } from "./read-response.ts";
import { fetchLabNetwork, redeemInvitation } from "./redeem.ts";

const FETCH_TIMEOUT_MS = 30_000;
/** A later file may add these contracts, but neither drop nor replace them. */
const REGISTRIES = [
  { key: "allowanceRegistry", title: "allowance registry", holds: "your allowances" },
  { key: "endorsementRegistry", title: "endorsement registry", holds: "revocations" },
] as const;

/** A market whose network file agrees with its chain. */
interface CheckedMarket extends NetworkFile {
  readonly name: string;
  readonly file: string;
  readonly market: Market;
  readonly facts: MarketFacts;
}

/** `dekuper market join INVITATION|URL|FILE`: checks a market's network file against the chain, and saves it on this machine. */
export const join: Handler<{ name?: string }> = async (context, [source = ""], options) => {
  if (isInvitation(source)) return joinLab(context, source, options.name);
  const stateDir = stateFolder(context.env);
  context.progress.step("reading the network file");
  const { file: given, name = options.name } = await orMovedLab(source, stateDir, context.signal, async () =>
    parseNetworkFile(await readFileOrUrl(source, context.signal), source),
  );
  await requireLabSuccessor(stateDir, name ?? given.network.name, given);
  const checked = await checkMarket(context, given, source, name);
  const isFirst =
    readDefaultMarket(stateDir) === undefined && !knownMarkets(stateDir).includes(LOCAL_MARKET_NAME);
  const json = saveMarket(stateDir, checked, isFirst);
  return {
    json,
    print: (out) => {
      const { network, name, facts, market } = checked;
      printMarket(out, { ...network, name }, facts);
      out.line();
      const [rpc = ""] = market.network.rpcUrls;
      const advice = ownRpcUrls(context.env)
        ? ""
        : " The file chose it; DEKUPER_RPC_URL names one that you trust.";
      out.paragraph(`The contracts are Dekuper's own, says ${new URL(rpc).origin}.${advice}`);
      out.next(json.isUsed ? "dekuper account" : `dekuper market use ${name}`);
    },
  };
};

/** Uses the invitation up only after every check has passed, and after the key is on disk. */
async function joinLab(
  context: CommandContext,
  argument: string,
  wanted: string | undefined,
): Promise<CommandResult> {
  const { env, out, signal, progress } = context;
  const stateDir = stateFolder(env);
  if (argument === "-" && out.isInteractive) out.note("Paste the invitation, and press Enter.");
  const invitation = await readInvitation(argument, "member", out.streams.stdin, signal);
  progress.step("reading the network file");
  const checked = await checkMarket(
    context,
    await fetchLabNetwork(invitation, signal),
    invitation.url,
    wanted,
  );
  const { network, name, market, facts } = checked;
  progress.clear();
  const { account } = await openSpendingKey(
    { file: context.options.key, env, out, signal },
    { network, stateDir },
  );
  progress.step("redeeming the invitation");
  const { name: member } = await redeemInvitation(invitation, { account }, signal);
  const before = readDefaultMarket(stateDir) ?? LOCAL_MARKET_NAME;
  const json = saveMarket(stateDir, checked, true);
  const { free } = await market.funds(account.address);
  return {
    json: { ...json, member, account: account.address, free },
    print: () => {
      out.paragraph(
        `Joined ${out.bold(name)} as ${member}. Your balance is ${formatMoney(free, facts.token)}.`,
      );
      if (network.rpcUrls.some((rpc) => new URL(rpc).origin === network.lab?.url))
        out.paragraph("The founder runs this lab's chain and could rewrite it, so it is for credits only.");
      else {
        out.line();
        printMarket(out, { ...network, name }, facts);
      }
      out.paragraph("All members see your name, and which GPUs your runs use or wait for.");
      if (before !== name && knownMarkets(stateDir).includes(before))
        out.paragraph(`Commands now use this market. \`dekuper market use ${before}\` switches back.`);
      if (env.DEKUPER_NETWORK && env.DEKUPER_NETWORK !== name)
        out.warn("DEKUPER_NETWORK is set, and takes precedence.");
      out.next("dekuper run --help", "dekuper app");
    },
  };
}

async function checkMarket(
  context: CommandContext,
  { network, content }: NetworkFile,
  source: string,
  wanted: string | undefined,
): Promise<CheckedMarket> {
  const name = validateMarketName(wanted ?? network.name);
  const { chainId } = network.deployment;
  if (network.local && !LOCAL_CHAIN_IDS.has(chainId))
    throw invalidNetworkFileError(
      `${source} calls itself local, but chain ${chainId} is no development chain.`,
      source,
    );
  if (network.endorsers?.length && network.deployment.endorsementRegistry === undefined)
    throw invalidNetworkFileError(
      `${source} names endorsers, but no endorsement registry.`,
      source,
      "endorsers",
    );
  const file = networkFileOf(stateFolder(context.env), name);
  const known = existsSync(file) ? await readNetworkFile(file).catch(() => undefined) : undefined;
  if (known !== undefined) requireSameMarket(known.network, network, file, name);
  context.progress.step("checking it against the chain");
  const market = createMarket({
    network: { ...network, rpcUrls: ownRpcUrls(context.env) ?? network.rpcUrls },
  });
  const facts = await market.inspect();
  const loosening = known && describeLoosening(known.network, network, name);
  if (loosening !== undefined) {
    context.out.warn(loosening);
    await context.confirm("Take this file?");
  }
  return { network, content, name, file, market, facts };
}

/** Returns what `--json` says about the market. */
function saveMarket(stateDir: string, checked: CheckedMarket, isDefault: boolean): Record<string, unknown> {
  const { network, content, name, file, facts } = checked;
  writePrivateFile(file, `${JSON.stringify({ ...content, name }, null, 2)}\n`);
  if (isDefault) setDefaultMarket(stateDir, name);
  return {
    name,
    file,
    isUsed: readDefaultMarket(stateDir) === name,
    chainId: network.deployment.chainId,
    providers: network.providers ?? null,
    endorsers: network.endorsers ?? [],
    ...facts,
  };
}

/** Returns a warning if a market's new file drops what has limited who gets the user's data, or lets others decide that. */
function describeLoosening(
  known: Network,
  { providers, endorsers = [] }: Network,
  name: string,
): string | undefined {
  if (providers !== undefined) return undefined;
  const who = endorsers.length > 0 ? "any endorsed node" : "anybody";
  if (known.providers !== undefined)
    return `${name} is a closed market, and this file lets ${who} get your data.`;
  const before = (known.endorsers ?? []).map(({ address }) => address);
  if (before.length === 0) return undefined;
  if (endorsers.length === 0)
    return `This file drops the endorsers of ${name}, and lets anybody get your data.`;
  const added = endorsers.map(({ address }) => address).filter((address) => !before.includes(address));
  return added.length > 0
    ? `This file lets nodes get your data if ${added.join(" or ")} endorses them.`
    : undefined;
}

/** Prints what a user should know about a market before depositing: its token, fee, providers and any warnings. */
export function printMarket(out: Terminal, network: Network, facts: MarketFacts): void {
  const { token, issuer, feeBps, feeRecipient, revision, isCreationChecked } = facts;
  const { providers, endorsers = [], deployment } = network;
  const unlisted = endorsers.length > 0 ? "endorsed nodes, and those that you trust" : "anybody";
  printFields(out, [
    ["market", `${out.bold(network.name)} on ${chainOfMarket(network)}`],
    ["pays in", `${token.symbol}, the token ${token.address}`],
    ["issued by", issuer],
    ["fee", feeBps === 0 ? "none" : `${feeBps / 100} %, to ${feeRecipient}`],
    ["explorer", explorerUrl(network, "address", deployment.taskRegistry)],
    ["providers", providers === undefined ? unlisted : `only ${plural(providers.length, "listed node")}`],
    ...(providers ?? []).map((node): [string, string] => ["", node]),
    ...endorsers.map(({ address, name }): [string, string] => [
      "endorser",
      name ? `${address} (${name})` : address,
    ]),
  ]);
  const warnings = [
    revision === 1 &&
      "Its contracts are those of release 0.1.0: runs cannot be extended, and commands need its old logs.",
    !isCreationChecked &&
      "The RPC has pruned the block that made the contracts, so nothing shows that they began without balances.",
    facts.isRegistryUnchecked &&
      "Nothing shows that its allowance registry began empty, so providers with `consumers` must trust the founder. " +
        "To check it, join again with an archive node in DEKUPER_RPC_URL.",
    facts.areEndorsementsUnchecked &&
      "Nothing shows that its endorsement registry began empty, so the founder could have forged endorsements. " +
        "To check it, join again with an archive node in DEKUPER_RPC_URL.",
  ];
  for (const warning of warnings) if (warning) out.warningParagraph(warning);
}

/**
 * Returns a valid market name. Throws `USAGE` if it is unfit as a file name, or `--network` would read it as a path or
 * `local`.
 */
export function validateMarketName(name: string): string {
  if (/^[a-z0-9][\w.-]{0,62}$/i.test(name) && name !== LOCAL_MARKET_NAME && !name.endsWith(".json"))
    return name;
  throw new DekuperError("USAGE", `A market cannot be called ${JSON.stringify(name)} here.`, {
    hint: "Give --name with letters, digits and hyphens, other than `local`.",
  });
}

/** Throws if a network file changes the chain or contract of an already joined market, which would redirect deposits. */
function requireSameMarket(known: Network, { deployment }: Network, file: string, name: string): void {
  const { chainId, taskRegistry } = known.deployment;
  if (chainId === deployment.chainId && taskRegistry === deployment.taskRegistry) {
    const lost = REGISTRIES.find(
      ({ key }) => known.deployment[key] && known.deployment[key] !== deployment[key],
    );
    if (lost === undefined) return;
    throw new DekuperError(
      "USAGE",
      `This file lacks the ${lost.title} of ${name}, so it would hide ${lost.holds}.`,
      {
        details: { path: file },
        hint: `Ask the founder for a file that names ${known.deployment[lost.key]}.`,
      },
    );
  }
  throw new DekuperError("USAGE", `You have joined another market called ${name}.`, {
    details: { path: file },
    hint: "Give this one another name with --name.",
  });
}

async function readFileOrUrl(source: string, signal: AbortSignal): Promise<string> {
  const unreadable = (why: string, cause?: unknown) =>
    new DekuperError("NETWORK_UNKNOWN", `${source} cannot be read: ${why}.`, {
      hint: "Give the path or the https address of the network file that the market's founder has published.",
      cause,
    });
  if (!/^https?:\/\//i.test(source))
    return readFile(source).then(
      (bytes) => decodeFile(bytes, source, "NETWORK_UNKNOWN"),
      (cause) => {
        throw unreadable(cause.code === "ENOENT" ? "there is no such file" : cause.code, cause);
      },
    );
  if (!isHttpsOrLoopback(source))
    throw unreadable("anybody on the way could change a file that comes without https");
  try {
    const response = await fetch(source, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(FETCH_TIMEOUT_MS)]),
    });
    if (!response.ok) throw new Error(`the server answers ${response.status}`);
    if (!isHttpsOrLoopback(response.url)) throw new Error("it leads to an address without https");
    return await readResponse(response);
  } catch (error) {
    const { cause = error } = error as Error;
    throw unreadable((cause as Error).message, error);
  }
}

function isHttpsOrLoopback(url: string): boolean {
  const { protocol, hostname } = URL.parse(url) ?? {};
  return protocol === "https:" || ["localhost", "127.0.0.1", "[::1]"].includes(hostname ?? "");
}

const invalidNetworkFileError = (message: string, path: string, key = "local") =>
  new DekuperError("CONFIG_INVALID", message, {
    details: { path, key },
    hint: "Ask the founder for the right file.",
  });
