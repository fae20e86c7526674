/**
 * The joining machine's side of an invitation. Requests go only to the certificate that the invitation pins. The server binds
 * an invitation to the first key that redeems it, so this side stores nothing but the key, and may repeat every call.
 */

import { createMarket } from "@dekuper/client";
import { poll } from "@dekuper/client/internal/time";
import {
  certificateFingerprint,
  DekuperError,
  type Network,
  pinnedFetch,
  tryParseJson,
  WrongCertificateError,
} from "@dekuper/protocol";
import type { Address, LocalAccount } from "viem";
import { type NetworkFile, parseNetworkFile } from "../../context/network-file.ts";
import { type Invitation, wrongKindError } from "./invitation.ts";
import {
  JOIN_PATH,
  type JoinAnswer,
  type JoinRefusal,
  type JoinRequest,
  joinAnswerSchema,
  joinStatement,
} from "./join-protocol.ts";
import { readResponse } from "./read-response.ts";

const READ_TIMEOUT_MS = 30_000;
/** A redemption takes up to four transactions, and may wait behind others. */
const CHAIN_TIMEOUT_MS = 600_000;
const RETRY = "run the same command again: it continues where it stopped.";

export interface Applicant {
  readonly account: LocalAccount;
  /** For a node: the owner with which it registers, and the name that it would like. */
  readonly owner?: Address | undefined;
  readonly name?: string | undefined;
}

/** Downloads the lab's network file, without sending the secret. */
export async function fetchLabNetwork(invitation: Invitation, signal: AbortSignal): Promise<NetworkFile> {
  const { url, fingerprint } = invitation;
  const { status, text } = await request(invitation, "/network.json", signal);
  if (status !== 200) throw unreachable(url, `it answers ${status}`);
  const file = parseNetworkFile(text, `${url}/network.json`);
  const { lab, local } = file.network;
  if (lab !== undefined && !local && certificateFingerprint(lab.certificate) === fingerprint) return file;
  throw new DekuperError("CONFIG_INVALID", `The network file at ${url} is not that of the inviting lab.`, {
    hint: "Ask the founder for a new invitation.",
  });
}

/** Throws if the key at `address`, or a new one, could not redeem the invitation. Does not use it up. */
export async function checkInvitation(
  invitation: Invitation,
  address: Address | undefined,
  signal: AbortSignal,
): Promise<void> {
  await post(invitation, { kind: invitation.kind, secret: invitation.secret, address }, signal);
}

/** Returns once a member has its endorsement, credits and gas, or once a node and its owner have gas. */
export async function redeemInvitation(
  invitation: Invitation,
  { account, owner, name }: Applicant,
  signal: AbortSignal,
): Promise<{ readonly name: string; readonly credits: bigint }> {
  const { kind, secret, fingerprint, url } = invitation;
  const unsigned = { kind, secret, address: account.address, owner, name };
  const signature = await account.signMessage({ message: joinStatement(fingerprint, unsigned) });
  const answer = await post(invitation, { ...unsigned, signature }, signal);
  if (answer.name === undefined) throw unreachable(url, "its answer is incomplete");
  return { name: answer.name, credits: BigInt(answer.credits ?? 0) };
}

/** Waits for the endorsement that the lab's server gives an invited node once it has registered. */
export async function untilEndorsed(network: Network, node: Address, signal: AbortSignal): Promise<void> {
  const { endorsements } = createMarket({ network });
  const founders = network.lab === undefined ? [] : [network.lab.founder];
  const isEndorsed = async (): Promise<boolean> =>
    (await endorsements.ofNodes([node], founders)).some(({ status }) => status === "active");
  if (await poll(isEndorsed, { everyMs: 1_000, forMs: CHAIN_TIMEOUT_MS, signal })) return;
  throw new DekuperError("TIMED_OUT", "The lab's server has not endorsed this node.", {
    details: { node },
    hint: `Ask the founder to look at \`dekuper market members\`. Then ${RETRY}`,
  });
}

async function post(invitation: Invitation, body: JoinRequest, signal: AbortSignal): Promise<JoinAnswer> {
  const { status, text } = await request(invitation, JOIN_PATH, signal, body);
  const { data: answer } = joinAnswerSchema.safeParse(tryParseJson(text));
  if (status === 200 && answer !== undefined) return answer;
  throw (answer && refusalError(invitation, answer)) ?? unreachable(invitation.url, `it answers ${status}`);
}

function refusalError({ kind, url }: Invitation, { refusal, name }: JoinAnswer): DekuperError | undefined {
  const details = { reason: refusal };
  const refused = (message: string, hint?: string): DekuperError =>
    new DekuperError("INVITATION_REFUSED", message, { details, ...(hint && { hint }) });
  switch (refusal as JoinRefusal) {
    case "wrong-kind":
      return wrongKindError(kind === "node" ? "member" : "node");
    case "unknown":
      return refused(`The lab at ${url} does not know this invitation.`);
    case "used":
      return refused(
        "This invitation has already been used, with another key.",
        kind === "node"
          ? "Each workstation needs its own: ask the founder to run `dekuper market invite --node`."
          : "If that was you, bring your key here: see `dekuper account key --help`. If it was not, or the key is lost, " +
              "ask the founder to run `dekuper market invite --name NAME --replace`.",
      );
    case "expired":
      return refused("This invitation has expired.");
    case "revoked":
      return refused("The founder has revoked this invitation.");
    case "removed":
      return refused("This key has been removed from the lab since it used this invitation.");
    case "key-in-use":
      return refused(
        `This key has already joined the lab as ${name}.`,
        "The invitation is still unused. Each member and each workstation needs a key of its own.",
      );
    case "retired":
      return refused("This node has been retired, which is permanent.", "Join with a new node key.");
    case "other-owner":
      return refused(
        "This node belongs to another owner than the one that was given.",
        "Join with the owner's original key, or with a new node key.",
      );
    case "no-gas":
      return new DekuperError("INSUFFICIENT_GAS", "The lab's founder has too little gas to admit you.", {
        details,
        hint: `The founder sees what is missing with \`dekuper market members\`. Afterwards, ${RETRY}`,
      });
    case "unavailable":
      return unreachable(url, "it cannot complete the request now");
    default:
      return undefined;
  }
}

async function request(
  { url, fingerprint }: Invitation,
  path: string,
  signal: AbortSignal,
  body?: JoinRequest,
): Promise<{ readonly status: number; readonly text: string }> {
  const timeout = AbortSignal.timeout(body?.signature ? CHAIN_TIMEOUT_MS : READ_TIMEOUT_MS);
  try {
    const response = await pinnedFetch(url, fingerprint)(url + path, {
      signal: AbortSignal.any([signal, timeout]),
      ...(body && {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
      }),
    });
    return { status: response.status, text: await readResponse(response) };
  } catch (error) {
    signal.throwIfAborted();
    const { cause, message } = error as Error;
    if (!(cause instanceof WrongCertificateError))
      throw unreachable(url, timeout.aborted ? "it does not answer in time" : message, error);
    throw new DekuperError(
      "INVITATION_INVALID",
      `The server at ${url} does not have the invitation's certificate.`,
      {
        details: { reason: "wrong-certificate" },
        hint: "Nothing was sent to it. If the lab was founded again, ask for a new invitation. Otherwise something intercepts the connection.",
      },
    );
  }
}

const unreachable = (url: string, why: string, cause?: unknown): DekuperError =>
  new DekuperError("PEER_UNREACHABLE", `The lab's server at ${url} is unavailable: ${why}.`, {
    hint: `Check that you are on the lab's network, and that the founder's machine is up. Then ${RETRY}`,
    cause,
  });
