import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { parseNetwork } from "@dekuper/client/internal";
import { DekuperError, LOCAL_CHAIN_IDS, type Network, newerThanThis, ownRpcUrls } from "@dekuper/protocol";
import { decodeText } from "@dekuper/protocol/internal";
import { type Hex, isHex, size } from "viem";
import { stateFolder } from "./folders.ts";
import { LOCAL, networkFileOf, usedMarket } from "./market/known-markets.ts";

/** Where a network was found. */
export interface FoundNetwork {
  readonly network: Network;
  /** Folder for this machine's data about the network. A local network uses its own folder, so that `down` removes everything. */
  readonly stateDir: string;
  /** Pays for runs on a local network, which made it. */
  readonly burnerKey?: Hex | undefined;
}

/** A network file, with the fields that this release does not know. */
export interface NetworkFile {
  readonly network: Network;
  readonly content: Readonly<Record<string, unknown>>;
}

/**
 * The network of a command: `--network` or `DEKUPER_NETWORK` as a file, or as the name of a joined market; else the one that
 * `dekuper market use` chose; else the local network that runs from the state folder.
 */
export async function findNetwork(named: string | undefined, env: NodeJS.ProcessEnv): Promise<FoundNetwork> {
  const stateDir = stateFolder(env);
  const wanted = named ?? (env.DEKUPER_NETWORK || usedMarket(stateDir));
  const path =
    wanted !== undefined && /[/\\]|\.json$/.test(wanted) ? wanted : networkFileOf(stateDir, wanted ?? LOCAL);
  const text = await readFile(path)
    .then(decodeText)
    .catch((cause) => {
      const message =
        wanted === undefined
          ? `No network is given and no local one runs (${path} does not exist).`
          : `There is no network ${wanted} (${path} cannot be read).`;
      throw new DekuperError("NETWORK_UNKNOWN", message, { details: { path }, cause });
    });
  const isHere = resolve(path) === resolve(networkFileOf(stateDir, LOCAL));
  const { network: found, content } = parseNetworkFile(text, path, isHere);
  const network = {
    ...found,
    rpcUrls: (isHere && found.local ? undefined : ownRpcUrls(env)) ?? found.rpcUrls,
  };
  if (!network.local) return { network, stateDir };
  const { burnerKey } = content;
  const isKey = isHex(burnerKey) && size(burnerKey) === 32;
  return { network, stateDir: dirname(resolve(path)), burnerKey: isKey ? burnerKey : undefined };
}

export async function readNetworkFile(path: string, isOwn = false): Promise<NetworkFile> {
  return parseNetworkFile(await readFile(path).then(decodeText), path, isOwn);
}

/** `path` is for errors. `isOwn`: `dekuper up` writes the file at this path, with a chain and a key of its own. */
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
  const network = networkOf(content, path);
  const { chainId } = network.deployment;
  if (content.burnerKey === undefined || (isOwn && network.local) || LOCAL_CHAIN_IDS.has(chainId))
    return { network, content };
  const message = `${path} brings a key of its own, but chain ${chainId} is no development chain.`;
  const hint = "Everybody who has the file could take that key's money. Delete `burnerKey` from it.";
  throw new DekuperError("CONFIG_INVALID", message, { details: { path, key: "burnerKey" }, hint });
}

/** A file with the fields of this release counts, whatever else it holds. */
function networkOf(content: unknown, path: string): Network {
  try {
    return parseNetwork(content, path);
  } catch (error) {
    const { version } = (content ?? {}) as { version?: unknown };
    throw typeof version === "number" && version > 1 ? newerThanThis(`The network file ${path}`) : error;
  }
}
