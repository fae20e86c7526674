/**
 * Finds and parses the network file, which holds a market's contract addresses, RPC URLs and images. Unknown fields are
 * tolerated, so that files from newer Dekuper versions keep working. An embedded key is accepted only for a development
 * chain or this machine's own local market, because everybody who has the file could spend that key's money.
 */

import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { parseNetwork } from "@dekuper/client";
import {
  DekuperError,
  decodeFile,
  LOCAL_CHAIN_IDS,
  type Network,
  newerThanThis,
  ownRpcUrls,
} from "@dekuper/protocol";
import { type Hex, isHex, size } from "viem";
import { stateFolder } from "../base/folders.ts";
import { LOCAL_MARKET_NAME, networkFileOf, readDefaultMarket } from "./known-markets.ts";

/** The network that a command uses, and the folder that holds its local state. */
export interface FoundNetwork {
  readonly network: Network;
  /** Folder for this machine's data about the network. A local network uses its own folder, so that `down` removes everything. */
  readonly stateDir: string;
  /** The throwaway key that a local network generates to pay for runs. */
  readonly burnerKey?: Hex | undefined;
  /** The file of a joined market. Unlike a file that the user names, it is Dekuper's to update. */
  readonly joinedFile?: string | undefined;
}

/** A parsed network file. `content` is the raw JSON, including fields that this Dekuper version does not know. */
export interface NetworkFile {
  readonly network: Network;
  readonly content: Readonly<Record<string, unknown>>;
}

/**
 * Finds the network that a command should use. `--market` or `DEKUPER_NETWORK` may give a file or the name of a joined
 * market. The default is the market chosen with `dekuper market use`, or else the local network in the state folder.
 */
export async function findNetwork(named: string | undefined, env: NodeJS.ProcessEnv): Promise<FoundNetwork> {
  const stateDir = stateFolder(env);
  const wanted = named ?? (env.DEKUPER_NETWORK || readDefaultMarket(stateDir));
  const isPath = wanted !== undefined && /[/\\]|\.json$/.test(wanted);
  const path = isPath ? wanted : networkFileOf(stateDir, wanted ?? LOCAL_MARKET_NAME);
  const bytes = await readFile(path).catch((cause) => {
    const message =
      wanted === undefined
        ? `No network is given and no local one runs (${path} does not exist).`
        : `There is no network ${wanted} (${path} cannot be read).`;
    throw new DekuperError("NETWORK_UNKNOWN", message, { details: { path }, cause });
  });
  const isHere = resolve(path) === resolve(networkFileOf(stateDir, LOCAL_MARKET_NAME));
  const { network: found, content } = parseNetworkFile(
    decodeFile(bytes, path, "NETWORK_UNKNOWN"),
    path,
    isHere,
  );
  const own = isHere && found.local ? undefined : ownRpcUrls(env);
  const network = own === undefined ? found : { ...found, rpcUrls: own, publicRpcUrls: found.rpcUrls };
  if (!network.local) return { network, stateDir, ...(network.lab && !isPath && { joinedFile: path }) };
  const { burnerKey } = content;
  const isKey = isHex(burnerKey) && size(burnerKey) === 32;
  return { network, stateDir: dirname(resolve(path)), burnerKey: isKey ? burnerKey : undefined };
}

export async function readNetworkFile(path: string, isOwn = false): Promise<NetworkFile> {
  return parseNetworkFile(decodeFile(await readFile(path), path, "NETWORK_UNKNOWN"), path, isOwn);
}

/**
 * Parses a network file. `path` appears in error messages. `isOwn` marks the file that `dekuper up` writes on this
 * machine, which may embed a key whatever its chain.
 */
export function parseNetworkFile(text: string, path: string, isOwn = false): NetworkFile {
  let content: NetworkFile["content"];
  try {
    content = JSON.parse(text);
  } catch (cause) {
    throw new DekuperError("CONFIG_INVALID", `${path} is not JSON.`, {
      details: { path },
      hint: "A network file holds name, local, rpcUrls, deployment and images; `dekuper up` writes one.",
      cause,
    });
  }
  const network = validateNetwork(content, path);
  const { chainId } = network.deployment;
  if (content.burnerKey === undefined || (isOwn && network.local) || LOCAL_CHAIN_IDS.has(chainId))
    return { network, content };
  const message = `${path} brings a key of its own, but chain ${chainId} is no development chain.`;
  const hint = "Everybody who has the file could take that key's money. Delete `burnerKey` from it.";
  throw new DekuperError("CONFIG_INVALID", message, { details: { path, key: "burnerKey" }, hint });
}

/** Validates a network file's fields, ignoring unknown ones. A newer format version is reported only if validation fails. */
function validateNetwork(content: unknown, path: string): Network {
  try {
    return parseNetwork(content, path);
  } catch (error) {
    const { version } = (content ?? {}) as { version?: unknown };
    throw typeof version === "number" && version > 1 ? newerThanThis(`The network file ${path}`) : error;
  }
}
