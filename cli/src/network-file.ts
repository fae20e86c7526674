import { readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { parseNetwork } from "@dekuper/client";
import { DekuperError, LOCAL_CHAIN_IDS, type Network, newerThanThis, ownRpcUrls } from "@dekuper/protocol";
import { type Hex, isHex, size } from "viem";
import { stateFolder } from "./folders.ts";

/** Where a network was found. */
export interface FoundNetwork {
  readonly network: Network;
  /** Folder for this machine's data about the network. A local network uses its own folder, so that `down` removes everything. */
  readonly stateDir: string;
  /** Pays for runs on a local network, which made it. */
  readonly burnerKey?: Hex | undefined;
}

/**
 * The network of a command: `--network` or `DEKUPER_NETWORK` as a file, or as a name under `networks/` of the state
 * folder; else the local network that runs from the state folder.
 */
export async function findNetwork(named: string | undefined, env: NodeJS.ProcessEnv): Promise<FoundNetwork> {
  const wanted = named ?? (env.DEKUPER_NETWORK || undefined);
  const stateDir = stateFolder(env);
  const path =
    wanted === undefined || wanted === "local"
      ? join(stateDir, "network.json")
      : /[/\\]|\.json$/.test(wanted)
        ? wanted
        : join(stateDir, "networks", `${wanted}.json`);
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (cause) {
    const message =
      wanted === undefined
        ? `No network is given and no local one runs (${path} does not exist).`
        : `There is no network ${wanted} (${path} cannot be read).`;
    throw new DekuperError("NETWORK_UNKNOWN", message, { details: { path }, cause });
  }
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch (cause) {
    throw new DekuperError("CONFIG_INVALID", `${path} is not JSON.`, {
      details: { path },
      hint: "A network file holds name, local, rpcUrls, deployment and images; `dekuper up` writes one.",
      cause,
    });
  }
  const found = networkOf(content, path);
  // `dekuper up` has written this one, with a chain and a key of its own.
  const isOwn = found.local && resolve(path) === resolve(stateDir, "network.json");
  const network = { ...found, rpcUrls: (isOwn ? undefined : ownRpcUrls(env)) ?? found.rpcUrls };
  const { burnerKey } = content as { burnerKey?: unknown };
  const { chainId } = network.deployment;
  if (burnerKey !== undefined && !isOwn && !LOCAL_CHAIN_IDS.has(chainId)) {
    const message = `${path} brings a key of its own, but chain ${chainId} is no development chain.`;
    const hint = "Everybody who has the file could take that key's money. Delete `burnerKey` from it.";
    throw new DekuperError("CONFIG_INVALID", message, { details: { path, key: "burnerKey" }, hint });
  }
  if (!network.local) return { network, stateDir };
  const isKey = isHex(burnerKey) && size(burnerKey) === 32;
  return { network, stateDir: dirname(resolve(path)), burnerKey: isKey ? burnerKey : undefined };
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
