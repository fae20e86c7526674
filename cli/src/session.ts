import { join } from "node:path";
import {
  createMarket,
  type Links,
  type LogStore,
  type Market,
  type RunStore,
  type ScanOptions,
  type SpendingKey,
  type TokenInfo,
  walletClientOf,
} from "@dekuper/client";
import { createNodeLinks, logFolder, runFolder } from "@dekuper/client/node";
import type { DekuperError, Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { runsFolder } from "./folders.ts";

/** Everything that a consumer works with. */
export interface Session {
  readonly key: SpendingKey;
  /** Its wallet is the spending key's. */
  readonly market: Market;
  readonly token: TokenInfo;
  readonly links: Links;
  readonly runs: RunStore;
  readonly logStore?: LogStore | undefined;
  /** The accounts of keys that this one has replaced. */
  readonly formerAccounts?: readonly Address[] | undefined;
  /** Holds what this machine keeps of the deployment. */
  readonly folder: string;
  /** Tells the user of a stored record that a command does without. */
  readonly onUnreadable?: ((error: DekuperError) => void) | undefined;
  stop(): Promise<void>;
}

/**
 * Opens a session after a check that the network is the one of its file. `stateDir` keeps the runs. `warn` gets a line
 * about each stored record that is left out, once.
 */
export async function openSession(
  network: Network,
  key: SpendingKey,
  stateDir: string,
  warn?: (line: string) => void,
  scan?: ScanOptions,
): Promise<Session> {
  const logStore = logStoreOf(stateDir, network);
  const market = createMarket({ network, logStore, scan, wallet: walletClientOf(network, key.account) });
  await market.check();
  const token = await market.token();
  const links = createNodeLinks({ network, key, directory: market.directory });
  const folder = runsFolder(stateDir, network);
  const told = new Set<string>();
  const onUnreadable = ({ message, hint }: DekuperError) => {
    if (!told.has(message)) warn?.(`${message} ${hint}`);
    told.add(message);
  };
  const runs = runFolder(folder, { onUnreadable });
  return { key, market, token, links, runs, logStore, folder, onUnreadable, stop: () => links.stop() };
}

/** Returns the place for the logs that this machine has read of a network. */
export function logStoreOf(stateDir: string, network: Network): LogStore {
  return logFolder(join(runsFolder(stateDir, network), "chain-logs"));
}
