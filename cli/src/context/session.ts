import { join } from "node:path";
import { createMarket } from "@dekuper/client";
import type { SpendingKey, TokenInfo } from "@dekuper/client/internal/account";
import { type LogStore, type Market, walletClientOf } from "@dekuper/client/internal/market";
import type { PeerConnections } from "@dekuper/client/internal/peers";
import type { NodeDekuper } from "@dekuper/client/node";
import { logFolder, paymentFolder } from "@dekuper/client/node/internal/storage";
import type { Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { runsFolder } from "../base/folders.ts";

/** A verified connection to a market, acting as one of the account's keys. */
export interface Session {
  readonly dekuper: NodeDekuper;
  readonly key: SpendingKey;
  /** The market client, which signs transactions with `key`. */
  readonly market: Market;
  readonly links: PeerConnections;
  readonly token: TokenInfo;
  /** Tells the user something that is worth knowing, once. */
  readonly remark?: (text: string) => void;
  /** True if a derived name may mean another project's run. */
  readonly includesOthers?: boolean | undefined;
}

/** Checks that the chain matches the network file, and opens a session with the account's current key. */
export async function openSession(dekuper: NodeDekuper): Promise<Session> {
  const [{ key, market, links }] = dekuper.account.signers;
  await dekuper.account.check();
  return { dekuper, key, market, links, token: await market.token() };
}

/** Returns a session for the key that ordered a run, because nodes accept requests about the run only from that key. */
export function sessionForConsumer(session: Session, consumer: Address): Session {
  const { key, market, links } = session.dekuper.account.access(consumer);
  return { ...session, key, market, links };
}

/** Returns a market client for any key. Its payments are followed across the commands of this machine. */
export function marketOfKey(stateDir: string, network: Network, { account }: SpendingKey): Market {
  const paymentStore = paymentFolder(runsFolder(stateDir, network));
  return createMarket({ network, wallet: walletClientOf(network, account), paymentStore });
}

/** Returns this machine's on-disk cache of a network's chain event logs. */
export function logStoreOf(stateDir: string, network: Network): LogStore {
  return logFolder(join(runsFolder(stateDir, network), "chain-logs"));
}
