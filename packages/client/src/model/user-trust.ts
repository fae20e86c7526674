/** The user's own part of a market's trust policy: its stored format, and the edits that `dekuper trust` and the app make. */

import { DekuperError, isDekuperError, msg, type Network, onCommandLine } from "@dekuper/protocol";
import { type Address, getAddress, isAddress } from "viem";
import { damagedRecordError, decodeRecord, encodeRecord, type RecordFormat } from "./record-format.ts";

/** All addresses are checksummed. */
export interface UserTrust {
  readonly nodes: readonly Address[];
  readonly blocked: readonly Address[];
  readonly endorsers: readonly Address[];
  /** The endorsers that the market suggests and the user does not follow. */
  readonly droppedEndorsers: readonly Address[];
  /** Set once the user has added a node or an endorser, so that removing the last one does not admit everybody. */
  readonly isEnforced: boolean;
  /** Set once the user has agreed that any node may run their tasks, for as long as nobody is named. */
  readonly acceptsStrangers?: boolean | undefined;
}

export const EMPTY_USER_TRUST: UserTrust = {
  nodes: [],
  blocked: [],
  endorsers: [],
  droppedEndorsers: [],
  isEnforced: false,
};

export const USER_TRUST_FORMAT: RecordFormat<UserTrust> = {
  name: "trust policy",
  version: 1,
  fields: {
    nodes: "array",
    blocked: "array",
    endorsers: "array",
    droppedEndorsers: "array",
    isEnforced: "boolean",
    acceptsStrangers: "boolean?",
  },
};

/** Throws `STATE_DAMAGED` or `VERSION_UNSUPPORTED`. Never fall back to an empty policy, which would lift the blocks. */
export const decodeUserTrust = (text: string, path?: string): UserTrust =>
  checkedUserTrust(() => decodeRecord(USER_TRUST_FORMAT, text, path), path);

/** Preserves the unknown fields of the `stored` text. */
export const encodeUserTrust = (user: UserTrust, stored?: string): string =>
  encodeRecord(USER_TRUST_FORMAT, user, stored).text;

/** Validates the record that `read` returns. The errors are retryable, so that a run waits until the user has repaired it. */
export function checkedUserTrust(read: () => UserTrust, path?: string): UserTrust {
  try {
    const stored = read();
    const addresses = (list: Exclude<keyof UserTrust, "isEnforced" | "acceptsStrangers">): Address[] =>
      stored[list].map((entry: unknown) => {
        if (typeof entry === "string" && isAddress(entry, { strict: false })) return getAddress(entry);
        throw damagedRecordError(USER_TRUST_FORMAT, path, `an entry of ${list} is not an address`);
      });
    return {
      nodes: addresses("nodes"),
      blocked: addresses("blocked"),
      endorsers: addresses("endorsers"),
      droppedEndorsers: addresses("droppedEndorsers"),
      isEnforced: stored.isEnforced,
      ...(stored.acceptsStrangers && { acceptsStrangers: true }),
    };
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    const { code, message, details } = error;
    const hint =
      code === "STATE_DAMAGED"
        ? msg`No provider gets data until you repair it, or start over${onCommandLine(" with `dekuper trust reset`")}.`
        : error.hint;
    throw new DekuperError(code, message, { details, hint, retryable: true });
  }
}

export interface TrustEdit {
  /** `add` and `remove` both lift a block. */
  readonly kind: "add" | "remove" | "block" | "add-endorser" | "remove-endorser";
  readonly address: Address;
}

export function editUserTrust(
  user: UserTrust,
  edit: TrustEdit,
  network: Pick<Network, "endorsers">,
): UserTrust {
  const address = getAddress(edit.address);
  const without = (list: readonly Address[]) => list.filter((one) => one !== address);
  const including = (list: readonly Address[]) => [...new Set([...list, address])];
  const { nodes, blocked, endorsers, droppedEndorsers } = user;
  switch (edit.kind) {
    case "add":
      return { ...user, nodes: including(nodes), blocked: without(blocked), isEnforced: true };
    case "remove":
      return { ...user, nodes: without(nodes), blocked: without(blocked) };
    case "block":
      return { ...user, nodes: without(nodes), blocked: including(blocked) };
    case "add-endorser":
      return {
        ...user,
        endorsers: including(endorsers),
        droppedEndorsers: without(droppedEndorsers),
        isEnforced: true,
      };
    case "remove-endorser": {
      const isSuggested = network.endorsers?.some((one) => getAddress(one.address) === address);
      return {
        ...user,
        endorsers: without(endorsers),
        droppedEndorsers: isSuggested ? including(droppedEndorsers) : droppedEndorsers,
      };
    }
  }
}
