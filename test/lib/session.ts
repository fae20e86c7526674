import type { RunStore, SpendingKey } from "@dekuper/client";
import { connect, runFolder } from "@dekuper/client/node";
import type { Network } from "@dekuper/protocol";
import * as command from "../../cli/src/session.ts";

/** The command's session, with what tests need to take a run's steps themselves. */
export interface Session extends command.Session {
  readonly runs: RunStore;
  readonly folder: string;
  stop(): Promise<void>;
}

export async function openSession(network: Network, key: SpendingKey, stateFolder: string): Promise<Session> {
  const dekuper = await connect({ network, key, stateFolder });
  const { folder } = dekuper;
  return {
    ...(await command.openSession(dekuper)),
    folder,
    runs: runFolder(folder),
    stop: () => dekuper.close(),
  };
}
