/**
 * Decides which nodes may receive a user's data. A provider can read all that it runs, and anybody can register a node, so
 * trust is always recorded and never inferred from a price, a name or an earlier run.
 *
 * `judgeNode` is the only place that decides. The search uses it to choose whom to ask, and `transport/trust-gate.ts` applies
 * it again to every request.
 */

import { DekuperError, isDekuperError, msg, type Network, option } from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import type { ProviderChoice } from "./provider-choice.ts";
import type { UserTrust } from "./user-trust.ts";

type Endorser = NonNullable<Network["endorsers"]>[number];

export interface NodeEndorsement {
  readonly endorser: Address;
  readonly subject: Address;
  readonly status: "active" | "revoked" | "expired" | "changed-hands" | "retired";
}

/** The market's and the user's settings together. All addresses are checksummed. */
export interface TrustPolicy {
  /** False if neither the market nor the user has named anybody. All nodes but the blocked ones are then asked for prices. */
  readonly exists: boolean;
  /** True if the user lets those nodes run tasks while no policy exists. */
  readonly acceptsStrangers: boolean;
  readonly added: readonly Address[];
  readonly blocked: readonly Address[];
  /** The providers of a closed market. */
  readonly listed: readonly Address[];
  readonly endorsers: readonly Endorser[];
  /** What those endorsers say about each node. Undefined if the registry cannot be read. */
  readonly endorsements: ReadonlyMap<Address, readonly NodeEndorsement[]> | undefined;
  /** Why the registry cannot be read. */
  readonly problem?: string | undefined;
}

export interface TrustVerdict {
  /** True if the node may receive the run's data. */
  readonly isAdmitted: boolean;
  /** False for a stranger, even if it is admitted. */
  readonly isTrusted: boolean;
  readonly reason:
    | ("added" | "only" | "market" | "endorsed")
    | ("anyone" | "no-policy")
    | ("blocked" | "stranger" | "lapsed" | "unverified");
  /** For `no-policy`: set if the user has not accepted strangers. `run/consent` then lets the node have only price requests. */
  readonly needsConsent?: true | undefined;
  /** Set for `endorsed` and `lapsed`. */
  readonly endorser?: Endorser | undefined;
  /** How the endorsement has ended. */
  readonly lapse?: Exclude<NodeEndorsement["status"], "active"> | undefined;
  /** For `unverified`: why the registry cannot be read. */
  readonly problem?: string | undefined;
  /** Set if the node is admitted on other grounds, although this endorser has revoked its endorsement. */
  readonly revokedBy?: Endorser | undefined;
  /** Where the `only` came from. */
  readonly source?: "task-file" | "option" | "earlier-run" | undefined;
}

export function trustPolicyOf(
  { providers, endorsers: suggested = [] }: Pick<Network, "providers" | "endorsers">,
  user: UserTrust,
  endorsements: readonly NodeEndorsement[] | undefined,
): TrustPolicy {
  const followed = suggested
    .map((one) => ({ ...one, address: getAddress(one.address) }))
    .filter(({ address }) => !user.droppedEndorsers.includes(address));
  const own = user.endorsers.filter((address) => !followed.some((one) => one.address === address));
  return {
    exists:
      providers !== undefined || user.isEnforced || suggested.length + user.nodes.length + own.length > 0,
    acceptsStrangers: user.acceptsStrangers === true,
    added: user.nodes,
    blocked: user.blocked,
    listed: providers?.map((node) => getAddress(node)) ?? [],
    endorsers: [...followed, ...own.map((address) => ({ address }))],
    endorsements: endorsements && Map.groupBy(endorsements, ({ subject }) => getAddress(subject)),
  };
}

const TRUSTED = { isAdmitted: true, isTrusted: true } as const;
const TOLERATED = { isAdmitted: true, isTrusted: false } as const;
const REFUSED = { isAdmitted: false, isTrusted: false } as const;

/** Decides whether a node may receive the data of a run with this `choice`, and says why. */
export function judgeNode(policy: TrustPolicy, address: Address, choice: ProviderChoice = {}): TrustVerdict {
  const node = getAddress(address);
  const verdict = firstRuleFor(policy, node, choice);
  const revoked = policy.endorsements?.get(node)?.filter(({ status }) => status === "revoked");
  const revokedBy = policy.endorsers.find((one) =>
    revoked?.some(({ endorser }) => getAddress(endorser) === one.address),
  );
  return verdict.isAdmitted && revokedBy ? { ...verdict, revokedBy } : verdict;
}

function firstRuleFor(policy: TrustPolicy, node: Address, choice: ProviderChoice): TrustVerdict {
  if (policy.blocked.includes(node)) return { ...REFUSED, reason: "blocked" };
  if (policy.added.includes(node)) return { ...TRUSTED, reason: "added" };
  if (policy.listed.includes(node)) return { ...TRUSTED, reason: "market" };
  const { only, onlySource: source = "task-file" } = choice;
  if (source !== "unapproved" && only?.some((one) => getAddress(one) === node))
    return { ...TRUSTED, reason: "only", source };
  let lapsed: TrustVerdict | undefined;
  for (const { status, endorser: author } of policy.endorsements?.get(node) ?? []) {
    const endorser = policy.endorsers.find((one) => one.address === getAddress(author));
    if (endorser === undefined) continue;
    if (status === "active") return { ...TRUSTED, reason: "endorsed", endorser };
    if (lapsed?.lapse !== "revoked") lapsed = { ...REFUSED, reason: "lapsed", endorser, lapse: status };
  }
  if (choice.trust === "anyone") return { ...TOLERATED, reason: "anyone" };
  if (!policy.exists)
    return { ...TOLERATED, reason: "no-policy", ...(!policy.acceptsStrangers && { needsConsent: true }) };
  if (policy.endorsements === undefined && policy.endorsers.length > 0)
    return { ...REFUSED, reason: "unverified", problem: policy.problem };
  return lapsed ?? { ...REFUSED, reason: "stranger" };
}

/** Returns the verdict on a node that already runs a task, if the user should reconsider that node. */
export function concernAbout(
  policy: TrustPolicy,
  node: Address,
  choice?: ProviderChoice,
): TrustVerdict | undefined {
  const verdict = judgeNode(policy, node, choice);
  return !verdict.isAdmitted || verdict.revokedBy ? verdict : undefined;
}

/** Lists every node that is trusted for a run with this `choice`. */
export function trustedNodesOf(policy: TrustPolicy, choice?: ProviderChoice): Address[] {
  const named = [
    ...(choice?.only ?? []),
    ...policy.added,
    ...policy.listed,
    ...(policy.endorsements?.keys() ?? []),
  ];
  return [...new Set(named)].filter((node) => judgeNode(policy, node, choice).isTrusted);
}

const ONLY_SOURCES = {
  "task-file": "in the task file",
  option: "in this run's options",
  "earlier-run": "in the run that this one resumes",
} as const;

const LAPSES = {
  revoked: "who revoked the endorsement",
  expired: "because the endorsement expired",
  "changed-hands": "because it changed hands",
  retired: "because it has retired",
} as const;

/** Completes the sentence "The node is …". */
export function describeVerdict(verdict: TrustVerdict): string {
  const revoker = verdict.revokedBy?.name ?? verdict.revokedBy?.address;
  return describeReason(verdict) + (revoker ? `, although ${revoker} has revoked its endorsement` : "");
}

function describeReason({
  reason,
  endorser,
  problem,
  lapse = "revoked",
  source = "task-file",
}: TrustVerdict): string {
  const name = endorser?.name ?? endorser?.address;
  switch (reason) {
    case "added":
      return "on your list of trusted nodes";
    case "market":
      return "one of the market's listed providers";
    case "only":
      return `named by \`only\` ${ONLY_SOURCES[source]}`;
    case "endorsed":
      return `endorsed by ${name}`;
    case "anyone":
      return "a stranger, admitted because this run trusts anyone";
    case "no-policy":
      return "a stranger, and there is no trust policy";
    case "blocked":
      return "blocked by you";
    case "stranger":
      return "not trusted";
    case "lapsed":
      return `no longer endorsed by ${name}, ${LAPSES[lapse]}`;
    case "unverified":
      return `not trusted while the endorsements cannot be read${problem ? ` (${problem.replace(/\.$/, "")})` : ""}`;
  }
}

export const TRUST_REMEDIES = msg`Trust a provider with \`dekuper trust add NODE\`, or admit strangers to this run with ${option("trust", "`--trust anyone`")}. A provider can read all that it runs.`;

export const NO_POLICY_WARNING =
  "Neither you nor this market vouches for any provider, so a stranger would get your code, data and secrets.";

/** Returns the error for a run that would go to a stranger, on a market without a policy. A run under way waits for consent. */
export const noPolicyError = (node: Address, isUnderWay = false): DekuperError =>
  new DekuperError("NOT_ALLOWED", NO_POLICY_WARNING, {
    details: { node, reason: "no-policy" },
    hint: isUnderWay
      ? "The run continues once you trust a provider with `dekuper trust add NODE`."
      : TRUST_REMEDIES,
    retryable: isUnderWay,
  });

/** Returns the error for a request that a node may not receive. */
export function distrustError(node: Address, verdict: TrustVerdict): DekuperError {
  const { reason } = verdict;
  const message = `The node ${node} is ${describeVerdict(verdict)}.`;
  const details = { node, reason };
  if (reason === "unverified") return new DekuperError("ENDORSEMENTS_UNREADABLE", message, { details });
  return new DekuperError("NODE_UNTRUSTED", message, { details });
}

/** Tells whether the policy has refused a node. A node can send any error code itself, which does not count. */
export const isDistrust = (error: unknown): boolean =>
  isDekuperError(error, "NODE_UNTRUSTED") && error.details.from !== "node";

/** Tells whether a request was held back only because the registry could not be read. */
export const isUnverified = (error: unknown): boolean =>
  isDekuperError(error, "ENDORSEMENTS_UNREADABLE") && error.details.from !== "node";
