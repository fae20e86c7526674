/** Stores the user's trust policy for a market. It belongs to the browser, so it outlasts a sign-out and a new key. */

import {
  decodeUserTrust,
  EMPTY_USER_TRUST,
  editUserTrust,
  encodeUserTrust,
  type TrustEdit,
  type UserTrust,
} from "@dekuper/client/internal/trust";
import { DekuperError, isDekuperError, type Network } from "@dekuper/protocol";
import { getAddress } from "viem";
import { readText, storeText } from "./kept-text.ts";
import { reportProblem } from "./storage-problems.ts";

const listeners = new Set<() => void>();

const slotOf = ({ deployment }: Network): string =>
  `dekuper.trust.${deployment.chainId}.${getAddress(deployment.taskRegistry)}`;

export const storedTrustText = (network: Network): string | undefined => readText(slotOf(network));

/** Reads the policy afresh, because another tab may have changed it. Throws if it is unreadable, which stops all deliveries. */
export function readUserTrust(network: Network, text = storedTrustText(network)): UserTrust {
  try {
    return text === undefined ? EMPTY_USER_TRUST : decodeUserTrust(text);
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    const { code, message, retryable } = error;
    const remedy = code === "STATE_DAMAGED" ? "reset it" : "reload the page to get the newer app";
    const hint = `No provider gets your data until you ${remedy}.`;
    throw new DekuperError(code, message, { hint, retryable, details: { reason: "unreadable-policy" } });
  }
}

export function changeUserTrust(network: Network, edit: TrustEdit): void {
  store(network, editUserTrust(readUserTrust(network), edit, network));
}

/** Lets any node run the user's tasks, for as long as no policy exists. */
export function acceptStrangers(network: Network): void {
  store(network, { ...readUserTrust(network), acceptsStrangers: true });
}

/** Returns to the market's policy, and keeps the former one as a backup. */
export function resetUserTrust(network: Network): void {
  storeText(`${slotOf(network)}.backup`, storedTrustText(network));
  store(network, EMPTY_USER_TRUST);
}

function store(network: Network, user: UserTrust): void {
  const isSaved = storeText(slotOf(network), encodeUserTrust(user, storedTrustText(network)));
  const problem = new DekuperError("WRONG_STATE", "This browser could not save your trust policy.", {
    hint: "Its storage is full or blocked. The change holds only in this tab, until you reload.",
  });
  reportProblem("trust policy", isSaved ? undefined : problem);
  for (const listener of listeners) listener();
}

/** Subscribes to changes from any tab, and returns a function that unsubscribes. */
export function onUserTrustChange(listener: () => void): () => void {
  listeners.add(listener);
  addEventListener("storage", listener);
  return () => {
    listeners.delete(listener);
    removeEventListener("storage", listener);
  };
}
