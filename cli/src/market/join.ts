import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createMarket, type MarketFacts } from "@dekuper/client/internal";
import { DekuperError, LOCAL_CHAIN_IDS, type Network, ownRpcUrls } from "@dekuper/protocol";
import { chainNameAndId, decodeText, explorerUrl } from "@dekuper/protocol/internal";
import { stateFolder } from "../folders.ts";
import { parseNetworkFile, readNetworkFile } from "../network-file.ts";
import { plural } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";
import { writeFileAtomically } from "../write-whole.ts";
import {
  knownMarkets,
  LOCAL_MARKET_NAME,
  networkFileOf,
  readDefaultMarket,
  setDefaultMarket,
} from "./known-markets.ts";

/** Maximum size of a network file, in bytes. */
const MAX_NETWORK_FILE_BYTES = 2 ** 20;
const FETCH_TIMEOUT_MS = 30_000;
/** A later file may add these contracts, but neither drop nor replace them. */
const REGISTRIES = [
  { key: "allowanceRegistry", title: "allowance registry", holds: "your allowances" },
  { key: "endorsementRegistry", title: "endorsement registry", holds: "revocations" },
] as const;

/** `dekuper market join URL|FILE`: checks a market's network file against the chain, and saves it on this machine. */
export const join: Handler<{ name?: string }> = async (context, [source = ""], options) => {
  const stateDir = stateFolder(context.env);
  context.progress.step("reading the network file");
  const { network, content } = parseNetworkFile(await readFileOrUrl(source, context.signal), source);
  const name = validateMarketName(options.name ?? network.name);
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
  const file = networkFileOf(stateDir, name);
  const known = existsSync(file) ? await readNetworkFile(file).catch(() => undefined) : undefined;
  if (known !== undefined) requireSameMarket(known.network, network, file, name);
  context.progress.step("checking it against the chain");
  const own = ownRpcUrls(context.env);
  const rpcUrls = own ?? network.rpcUrls;
  const facts = await createMarket({ network: { ...network, rpcUrls } }).inspect();
  const loosening = known && describeLoosening(known.network, network, name);
  if (loosening !== undefined) {
    context.out.warn(loosening);
    await context.confirm("Take this file?");
  }
  const isFirst =
    readDefaultMarket(stateDir) === undefined && !knownMarkets(stateDir).includes(LOCAL_MARKET_NAME);
  writeFileAtomically(file, `${JSON.stringify({ ...content, name }, null, 2)}\n`);
  if (isFirst) setDefaultMarket(stateDir, name);
  const isUsed = readDefaultMarket(stateDir) === name;
  return {
    json: {
      name,
      file,
      isUsed,
      chainId,
      providers: network.providers ?? null,
      endorsers: network.endorsers ?? [],
      ...facts,
    },
    print: (out) => {
      printMarket(out, { ...network, name }, facts);
      out.line();
      const [rpc = ""] = rpcUrls;
      const advice = own === undefined ? " The file chose it; DEKUPER_RPC_URL names one that you trust." : "";
      out.paragraph(`The contracts are Dekuper's own, says ${new URL(rpc).origin}.${advice}`);
      out.next(isUsed ? "dekuper account" : `dekuper market use ${name}`);
    },
  };
};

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
    ["market", `${out.bold(network.name)} on ${chainNameAndId(network)}`],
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
    return readFile(source)
      .then(decodeText)
      .catch((cause) => {
        throw unreadable(cause.code === "ENOENT" ? "there is no such file" : cause.code, cause);
      });
  if (!isHttpsOrLoopback(source))
    throw unreadable("anybody on the way could change a file that comes without https");
  try {
    const response = await fetch(source, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(FETCH_TIMEOUT_MS)]),
    });
    if (!response.ok) throw new Error(`the server answers ${response.status}`);
    if (!isHttpsOrLoopback(response.url)) throw new Error("it leads to an address without https");
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of response.body ?? []) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > MAX_NETWORK_FILE_BYTES) throw new Error("it is larger than any network file");
    }
    return decodeText(Buffer.concat(chunks));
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
