/** A light market runs code as its user, so its daemons serve only the accounts that the user holds, and their allowances. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { keyOfSignature, signInMessage } from "@dekuper/client/internal/account";
import { acquireLock } from "@dekuper/protocol/host";
import type { Address } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { isAlive, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { untilReady } from "./processes.ts";
import type { LocalProvider, NetworkState, StartedNetwork } from "./state.ts";

const RELOAD_TIMEOUT_MS = 120_000;
/** The app's first spending key, and those of nine rotations. */
const APP_KEYS = 10;

/** Lets more accounts order, and waits until the running daemons know. A market with Kubernetes serves all who have its chain's secret. */
export async function admitConsumers(state: NetworkState, accounts: readonly Address[]): Promise<void> {
  const { network, providers } = state.require();
  if (network.light === undefined) return;
  const lock = await acquireLock(state.path("providers", "admission.lock"), { waitMs: RELOAD_TIMEOUT_MS });
  await Promise.all(providers.map((provider) => admitAt(state, provider, accounts))).finally(lock.release);
}

async function admitAt(
  state: NetworkState,
  { name, nodeDir }: LocalProvider,
  accounts: readonly Address[],
): Promise<void> {
  const file = join(nodeDir, "node.yaml");
  const config: { consumers?: Address[] } = JSON.parse(readFileSync(file, "utf8"));
  const { consumers } = config;
  if (consumers === undefined) return; // the node serves everyone
  const added = accounts.filter((account) => !consumers.includes(account));
  const daemon = state.require().processes.find((process) => process.name === `${name} daemon`);
  if (added.length === 0 || daemon === undefined) return;
  const logOffset = readFileSync(daemon.logFile).length;
  writePrivateFile(file, `${JSON.stringify({ ...config, consumers: [...consumers, ...added] }, null, 2)}\n`);
  const hasReloaded = async () =>
    !isAlive(daemon.identity) || readFileSync(daemon.logFile).includes("settings-changed", logOffset);
  await untilReady(daemon, hasReloaded, { timeoutMs: RELOAD_TIMEOUT_MS });
}

/** Returns the accounts that the app at this origin derives from the local key. */
export function appAccounts({ network, accounts }: StartedNetwork, origin: string): Promise<Address[]> {
  const wallet = privateKeyToAccount(accounts.consumer.privateKey);
  return Promise.all(
    Array.from({ length: APP_KEYS }, async (_, index) => {
      const message = signInMessage(network.deployment, wallet.address, origin, index + 1);
      return keyOfSignature(await wallet.signMessage({ message })).account.address;
    }),
  );
}
