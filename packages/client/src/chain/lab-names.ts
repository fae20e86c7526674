import {
  followingFetch,
  LAB_NAMES_PATH,
  type Lab,
  labNamesSchema,
  labNamesStatement,
} from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import { timeoutSignal } from "../base/clock.ts";
import type { SpendingKey } from "../model/keys.ts";

const TIMEOUT_MS = 5_000;

export type MemberNames = ReadonlyMap<Address, string>;

/**
 * Asks a lab's server for its members' names. Returns undefined if it is down, or tells this key none. A browser passes the
 * `origin` of `dekuper app`.
 */
export async function readMemberNames(
  lab: Lab,
  { account }: Pick<SpendingKey, "account">,
  { origin = lab.url, signal }: { readonly origin?: string; readonly signal?: AbortSignal | undefined } = {},
): Promise<MemberNames | undefined> {
  const at = Math.floor(Date.now() / 1_000);
  const signature = await account.signMessage({ message: labNamesStatement(lab.founder, at) });
  const answer = await followingFetch(lab)(`${origin}${LAB_NAMES_PATH}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ at, signature }),
    signal: timeoutSignal(TIMEOUT_MS, signal),
  })
    .then((response) => response.json())
    .catch(() => signal?.throwIfAborted());
  const members = labNamesSchema.safeParse(answer).data?.members;
  return members && new Map(members.map(({ address, name }) => [getAddress(address), name]));
}
