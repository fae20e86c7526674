import {
  createMarket,
  type Links,
  type Market,
  type RunStore,
  type SpendingKey,
  type TokenInfo,
  walletClientOf,
} from "@dekuper/client";
import { createNodeLinks, runFolder } from "@dekuper/client/node";
import type { DekuperError, Network } from "@dekuper/protocol";
import { runsFolder } from "./folders.ts";

/** Everything that a consumer works with. */
export interface Session {
  readonly key: SpendingKey;
  /** Its wallet is the spending key's. */
  readonly market: Market;
  readonly token: TokenInfo;
  readonly links: Links;
  readonly runs: RunStore;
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
): Promise<Session> {
  const market = createMarket({ network, wallet: walletClientOf(network, key.account) });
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
  return { key, market, token, links, runs, folder, onUnreadable, stop: () => links.stop() };
}
