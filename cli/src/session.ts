import { join } from "node:path";
import type { LogStore, Market, PeerConnections, SpendingKey, TokenInfo } from "@dekuper/client/internal";
import type { NodeDekuper } from "@dekuper/client/node";
import { logFolder } from "@dekuper/client/node/internal";
import type { Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { runsFolder } from "./folders.ts";

/** An account on a market that has answered, and one of its keys. */
export interface Session {
  readonly dekuper: NodeDekuper;
  readonly key: SpendingKey;
  /** Its wallet is that key's. */
  readonly market: Market;
  readonly links: PeerConnections;
  readonly token: TokenInfo;
}

/** Checks that the network is the one of its file. The session has the account's current key. */
export async function openSession(dekuper: NodeDekuper): Promise<Session> {
  const [{ key, market, links }] = dekuper.account.signers;
  await dekuper.account.check();
  return { dekuper, key, market, links, token: await market.token() };
}

/** Returns the session with the key that has ordered a run, because nodes answer only that one. */
export function sessionFor(session: Session, consumer: Address): Session {
  const { key, market, links } = session.dekuper.account.access(consumer);
  return { ...session, key, market, links };
}

/** Returns the place for the logs that this machine has read of a network. */
export function logStoreOf(stateDir: string, network: Network): LogStore {
  return logFolder(join(runsFolder(stateDir, network), "chain-logs"));
}
