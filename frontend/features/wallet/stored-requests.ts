/**
 * Stores each request to a wallet from before the wallet asks until its outcome is known, so that neither a reload nor a
 * second tab repeats a payment. A request's Web Lock shows that a tab is following it.
 */
import {
  checkWalletRequest,
  type WalletOutcome,
  type WalletRequest,
  type WalletTracker,
} from "@dekuper/client/internal/account";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { DekuperError, type Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { deleteStoredRecord, readStoredRecord, storeRecord } from "../storage/kept-record.ts";
import { storageKeysStartingWith } from "../storage/kept-text.ts";

export interface StoredRequest {
  readonly request: WalletRequest;
  /** An outcome is stored only if no form is left to show it. */
  readonly state: WalletOutcome["state"];
}

type Access = Parameters<typeof checkWalletRequest>[0];

const FORMAT: RecordFormat<StoredRequest> = {
  name: "record of a request to your wallet",
  version: 1,
  fields: { request: "object", state: "string" },
};

export const checkIntervalMsOf = ({ local }: Network): number => (local ? 500 : 3_000);

const prefixOf = ({ deployment }: Network, from: Address): string =>
  `dekuper.wallet-request.${deployment.chainId}.${deployment.taskRegistry}.${from}.`;

/** Amounts are left out, because a second click rarely has the same gas or expiry as the first. */
const actionOf = ({ to, effect }: WalletRequest): string => `${to} ${effect?.topics}`;

export function readRequests(network: Network, from: Address): (StoredRequest & { readonly slot: string })[] {
  return storageKeysStartingWith(prefixOf(network, from))
    .filter((slot) => !slot.endsWith(".backup"))
    .sort()
    .flatMap((slot) => {
      const stored = readStoredRecord(FORMAT, slot);
      return stored ? { ...stored, slot } : [];
    });
}

export function forgetRequest(slot: string): void {
  deleteStoredRecord(FORMAT, slot);
}

/** Returns a tracker that waits until a request is decided or forgotten. `isShown` tells whether its form is still there. */
export function storingTracker(access: Access, isShown: () => boolean): WalletTracker {
  return async (unsent, submit) => {
    const earlier = readRequests(access.network, unsent.from).filter(
      ({ request }) => actionOf(request) === actionOf(unsent),
    );
    if (earlier.some(({ state }) => state === "pending"))
      throw new DekuperError(
        "TRANSACTION_STUCK",
        `Nothing was sent, because an earlier request to ${unsent.what} was still open in your wallet.`,
        {
          hint: "Finish or cancel it there first.",
        },
      );
    for (const { slot } of earlier) forgetRequest(slot);
    const slot = prefixOf(access.network, unsent.from) + crypto.randomUUID();
    storeRecord(FORMAT, slot, { request: unsent, state: "pending" });
    return navigator.locks.request(slot, async () => {
      const outcome = await follow(access, slot, unsent, submit);
      if (isShown()) forgetRequest(slot);
      return outcome;
    });
  };
}

/** Does not wait for the wallet's answer, because a wallet that has lost its connection never gives one. */
async function follow(
  access: Access,
  slot: string,
  unsent: WalletRequest,
  submit: () => Promise<string>,
): Promise<WalletOutcome> {
  let answer: { readonly id?: string; readonly error?: unknown } | undefined;
  const answered = submit().then(
    (id) => {
      answer = { id };
    },
    (error: unknown) => {
      answer = { error };
    },
  );
  for (let request = unsent; ;) {
    const interval = new Promise((resolve) => setTimeout(resolve, checkIntervalMsOf(access.network)));
    await (request.id === undefined ? Promise.race([answered, interval]) : interval);
    if (answer?.error !== undefined) {
      forgetRequest(slot);
      throw answer.error;
    }
    request = { ...request, id: answer?.id };
    if (!update(slot, { request, state: "pending" })) return { state: "pending", request };
    const outcome = await checkAndStore(access, slot, request);
    if (outcome.state !== "pending") return outcome;
    ({ request } = outcome);
  }
}

/** Checks a wallet's requests that no tab is following, as after a reload. */
export async function checkUnfollowedRequests(access: Access, from: Address): Promise<void> {
  for (const { slot } of readRequests(access.network, from))
    await navigator.locks.request(slot, { ifAvailable: true }, async (lock) => {
      const stored = lock && readStoredRecord(FORMAT, slot);
      if (stored?.state === "pending") await checkAndStore(access, slot, stored.request);
    });
}

async function checkAndStore(access: Access, slot: string, request: WalletRequest): Promise<WalletOutcome> {
  const outcome = await checkWalletRequest(access, request);
  update(slot, outcome.state === "pending" ? outcome : { request, state: outcome.state });
  return outcome;
}

/** Returns false if the user has had the request forgotten. */
function update(slot: string, next: StoredRequest): boolean {
  const isStored = readStoredRecord(FORMAT, slot) !== undefined;
  if (isStored) storeRecord(FORMAT, slot, next);
  return isStored;
}
