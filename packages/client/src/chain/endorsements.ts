/**
 * Reads and writes the EndorsementRegistry. Endorsements decide who gets users' data, so nothing here is cached, the
 * contract judges each status by the chain's time, and a failed read throws instead of looking like an empty list.
 */

import { DekuperError, endorsementRegistryAbi, msg, type Network, onCommandLine } from "@dekuper/protocol";
import {
  type Address,
  BaseError,
  type ContractFunctionReturnType,
  ContractFunctionZeroDataError,
  getAddress,
  isAddressEqual,
  stringToBytes,
  zeroAddress,
} from "viem";
import { chainError } from "./errors.ts";
import { readHead } from "./head.ts";
import { type Sender, type SentTransaction, send } from "./send.ts";

const DAY_SECONDS = 86_400;
export const DEFAULT_ENDORSEMENT_SECONDS = 365 * DAY_SECONDS;
export const MAX_ENDORSEMENT_SECONDS = 100 * DEFAULT_ENDORSEMENT_SECONDS;
const RENEWAL_NOTICE_SECONDS = 30 * DAY_SECONDS;
/** The contract's `MAX_NOTE`. */
export const MAX_NOTE_BYTES = 128;
/** Rows in one `eth_call`. With the longest notes they take about 6 million gas. */
const PAGE_ROWS = 200;

/** The contract's `Status`, in its order. */
const STATUSES = [undefined, "active", "revoked", "retired", "changed-hands", "expired"] as const;
export type EndorsementStatus = NonNullable<(typeof STATUSES)[number]>;

/** What an endorser says about a node or an account. It holds only while its status is `active`. */
export interface Endorsement {
  readonly endorser: Address;
  readonly subject: Address;
  /** An account's endorsement does not cover a node at the same address. */
  readonly kind: "node" | "account";
  /** The node's owner when it was endorsed. */
  readonly owner: Address | undefined;
  readonly status: EndorsementStatus;
  /** Unix time. */
  readonly expiresAt: number;
  /** Unix time of the last endorsement or revocation. */
  readonly changedAt: number;
  /** The endorser's remark, or its reason for a revocation. This is untrusted text, without control characters. */
  readonly note: string;
}

export interface EndorsementPage {
  readonly endorsements: Endorsement[];
  /** The length of the whole list. */
  readonly total: number;
}

interface PageRange {
  /** Default: 0, the oldest entry. */
  readonly first?: number | undefined;
  /** Default: 200. `Infinity` reads to the end. */
  readonly count?: number | undefined;
}

export interface EndorsementTerms {
  /** How long it holds, from the newest block on. Default: 365 days. */
  readonly seconds?: number | undefined;
  /** A public remark of at most 128 bytes. */
  readonly note?: string | undefined;
}

type SentEndorsement = SentTransaction & { readonly expiresAt: number };

/** A market's endorsements. Lists include those that have ended. Without a registry, calls throw `VERSION_UNSUPPORTED`. */
export interface Endorsements {
  /** Returns what these endorsers say about these nodes. Other accounts' entries can neither hide nor slow it. */
  ofNodes(nodes: readonly Address[], endorsers: readonly Address[]): Promise<Endorsement[]>;
  /** Like `ofNodes`, for addresses that were endorsed as accounts. */
  ofAccounts(accounts: readonly Address[], endorsers: readonly Address[]): Promise<Endorsement[]>;
  /** Lists an endorser's entries, oldest first. */
  by(endorser: Address, range?: PageRange): Promise<EndorsementPage>;
  /** Lists everybody's entries about an address, oldest first. Anybody can add to them, so decide with `ofNodes`. */
  about(subject: Address, range?: PageRange): Promise<EndorsementPage>;
  /** Endorses a node, or renews its endorsement. Throws `WRONG_STATE` unless it belongs to `owner`. */
  endorseNode(node: Address, terms: EndorsementTerms & { readonly owner: Address }): Promise<SentEndorsement>;
  endorseAccount(account: Address, terms?: EndorsementTerms): Promise<SentEndorsement>;
  /** Revokes the wallet's endorsement. Throws `NOT_FOUND` if there never was one. */
  revoke(subject: Address, note?: string): Promise<SentTransaction>;
}

export function endorsementsOf(sender: Sender): Endorsements {
  const ofKind =
    (kind: Endorsement["kind"]): Endorsements["ofNodes"] =>
    async (subjects, endorsers) => {
      const wanted = distinct(subjects);
      const lists = await Promise.all(distinct(endorsers).map((one) => readEntries(sender, one, wanted)));
      return lists.flat().filter((entry) => entry.kind === kind);
    };
  const prepare = async (terms: EndorsementTerms) => {
    const { seconds = DEFAULT_ENDORSEMENT_SECONDS, note = "" } = terms;
    requireEndorsementTerms(terms);
    const registry = registryOf(sender.network);
    return { registry, note, expiresAt: Number((await readHead(sender)).timestamp) + Math.ceil(seconds) };
  };
  return {
    ofNodes: ofKind("node"),
    ofAccounts: ofKind("account"),
    by: (endorser, range) => readList(sender, "listByEndorser", endorser, range),
    about: (subject, range) => readList(sender, "listBySubject", subject, range),
    endorseNode: async (node, terms) => {
      const { registry, note, expiresAt } = await prepare(terms);
      const args = [node, terms.owner, expiresAt, note] as const;
      const sent = await send(sender, "endorse the node", { ...registry, functionName: "endorseNode", args });
      return { ...sent, expiresAt };
    },
    endorseAccount: async (account, terms = {}) => {
      const { registry, note, expiresAt } = await prepare(terms);
      const call = { ...registry, functionName: "endorseAccount", args: [account, expiresAt, note] } as const;
      return { ...(await send(sender, "endorse the account", call)), expiresAt };
    },
    revoke: async (subject, note = "") => {
      requireEndorsementTerms({ note });
      const call = { ...registryOf(sender.network), functionName: "revoke", args: [subject, note] } as const;
      return send(sender, "revoke the endorsement", call);
    },
  };
}

/** Throws `USAGE` if the duration or the note is invalid. */
export function requireEndorsementTerms({ seconds = 1, note = "" }: EndorsementTerms): void {
  if (!(seconds > 0 && seconds <= MAX_ENDORSEMENT_SECONDS))
    throw new DekuperError("USAGE", "An endorsement must last between one second and 100 years.");
  const { length } = stringToBytes(note);
  if (length > MAX_NOTE_BYTES)
    throw new DekuperError("USAGE", `The note has ${length} bytes, but at most ${MAX_NOTE_BYTES} fit.`);
}

/** Tells whether an endorsement is in its last 30 days, and in the second half of its term. `now` is the chain's Unix time. */
export function expiresSoon({ status, expiresAt, changedAt }: Endorsement, now: number): boolean {
  return status === "active" && expiresAt - now <= Math.min(RENEWAL_NOTICE_SECONDS, now - changedAt);
}

/** Returns the name that the network file gives an endorser, or else its shortened address. */
export function endorserName({ endorsers }: Pick<Network, "endorsers">, endorser: Address): string {
  const listed = endorsers?.find(({ address }) => isAddressEqual(address, endorser));
  return listed?.name ?? `${endorser.slice(0, 6)}…${endorser.slice(-4)}`;
}

/** Looks up the subjects, or reads the endorser's own list if that is shorter. Anybody can register thousands of nodes. */
async function readEntries(sender: Sender, endorser: Address, subjects: Address[]): Promise<Endorsement[]> {
  if (subjects.length > PAGE_ROWS) {
    const { endorsements, total } = await readList(sender, "listByEndorser", endorser);
    if (total <= subjects.length) {
      const rest = { first: PAGE_ROWS, count: total - PAGE_ROWS };
      if (rest.count > 0)
        endorsements.push(...(await readList(sender, "listByEndorser", endorser, rest)).endorsements);
      const wanted = new Set(subjects);
      return endorsements.filter(({ subject }) => wanted.has(subject));
    }
  }
  const { client, network } = sender;
  const entries: Endorsement[] = [];
  for (let first = 0; first < subjects.length; first += PAGE_ROWS) {
    const args = [endorser, subjects.slice(first, first + PAGE_ROWS)] as const;
    const rows = await client
      .readContract({ ...registryOf(network), functionName: "read", args })
      .catch(unreadable(network));
    entries.push(...rows.flatMap(decodeRow));
  }
  return entries;
}

async function readList(
  { client, network }: Sender,
  functionName: "listByEndorser" | "listBySubject",
  address: Address,
  { first = 0, count = PAGE_ROWS }: PageRange = {},
): Promise<EndorsementPage> {
  const endorsements: Endorsement[] = [];
  const end = first + count;
  for (let next = first; ; next += PAGE_ROWS) {
    const args = [address, BigInt(next), BigInt(Math.min(PAGE_ROWS, end - next))] as const;
    const [rows, total] = await client
      .readContract({ ...registryOf(network), functionName, args })
      .catch(unreadable(network));
    endorsements.push(...rows.flatMap(decodeRow));
    if (next + PAGE_ROWS >= Math.min(end, Number(total))) return { endorsements, total: Number(total) };
  }
}

type Row = ContractFunctionReturnType<typeof endorsementRegistryAbi, "view", "read">[number];

function decodeRow({ endorser, subject, status: code, entry }: Row): Endorsement[] {
  const status = STATUSES[code];
  if (status === undefined) return [];
  const { expiresAt, changedAt } = entry;
  const owner = entry.owner === zeroAddress ? undefined : entry.owner;
  const note = entry.note.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "?");
  return [{ endorser, subject, kind: owner ? "node" : "account", owner, status, expiresAt, changedAt, note }];
}

function registryOf({ deployment }: Network): { address: Address; abi: typeof endorsementRegistryAbi } {
  const address = deployment.endorsementRegistry;
  if (address !== undefined) return { address, abi: endorsementRegistryAbi };
  throw new DekuperError("VERSION_UNSUPPORTED", "This market's network file names no endorsement registry.", {
    details: { upgrade: "market" },
    hint: msg`Its founder adds one${onCommandLine(" with `npm run deploy -- --name NAME --add-endorsement-registry`. Then join with the new file")}.`,
  });
}

function unreadable(network: Network): (cause: unknown) => never {
  return (cause) => {
    if (
      !(cause instanceof BaseError && cause.walk((inner) => inner instanceof ContractFunctionZeroDataError))
    )
      throw chainError(cause, "read the endorsements", network);
    const { endorsementRegistry: address, chainId } = network.deployment;
    throw new DekuperError("CONTRACT_MISSING", `There is no contract at ${address} (endorsementRegistry).`, {
      details: { contract: "endorsementRegistry", address, chainId },
      cause,
    });
  };
}

const distinct = (addresses: readonly Address[]): Address[] => [
  ...new Set(addresses.map((address) => getAddress(address))),
];
