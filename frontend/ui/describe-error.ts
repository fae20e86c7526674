import { chainError } from "@dekuper/client/internal/market";
import { DekuperError, type ErrorCode, isDekuperError, type Message, plainText } from "@dekuper/protocol";
import { BaseError, UserRejectedRequestError } from "viem";

/** Tells whether the user declined in the wallet, which is not an error. */
export function isRejectedByUser(error: unknown): boolean {
  const cause = error instanceof DekuperError ? error.cause : error;
  return cause instanceof BaseError && cause.walk((e) => e instanceof UserRejectedRequestError) !== null;
}

/** Some of the SDK's hints speak to the command line or to operators; these say what to do on this page. */
const PAGE_HINTS: Partial<Record<ErrorCode, string>> = {
  RPC_UNAVAILABLE: "This page reconnects as soon as the chain responds.",
  NETWORK_MISMATCH: "This site's network file and its RPC do not match. Do not sign anything here.",
  CONTRACT_MISSING: "This site's network file is outdated or wrong. Do not sign anything here.",
  CHAIN_CHANGED:
    "This site's network file was written for another history of the chain. Do not sign anything here.",
  TASK_FILE_INVALID: "Correct it in the form, or in task.yaml.",
  USAGE: "Correct that, and try again.",
  NO_NODE_FITS: "Lower the requirements, raise the price limit, or wait.",
  INSUFFICIENT_FUNDS: "Add money to your balance.",
  INSUFFICIENT_GAS: "Send gas to that address, and try again.",
  NOT_ALLOWED: "Sign in with the wallet that paid for the run.",
  NOT_FOUND: "Check the address of this page. Your own runs are under My runs.",
  READ_DENIED: "Sign in with the wallet that paid for the run.",
};

/** Tells whether admitting strangers could resolve an error. */
export const needsStrangers = (error: unknown): boolean =>
  isDekuperError(error) && error.details.untrusted === true && error.details.from !== "node";

/** Returns the hint for an error that the user's trust policy has caused. */
function trustHintOf(error: DekuperError): string | undefined {
  const { code, details, parts } = error;
  if (details.from === "node") return undefined;
  if (code === "ENDORSEMENTS_UNREADABLE") return "Try again later, or trust a node yourself.";
  if (code === "NODE_UNTRUSTED" || needsStrangers(error)) return "A provider can read all that it runs.";
  if (details.reason === "untrusted-files") return "Run the task without secrets, or trust that node.";
  return details.reason === "unreadable-policy" || details.reason === "secrets-refused"
    ? wordForApp(parts.hint)
    : undefined;
}

/** Words a message of the SDK for people who have no command line. */
export const wordForApp = (message: Message): string =>
  plainText(message, (mention) => {
    if (mention.kind === "command-line") return mention.instead;
    if (mention.kind === "secrets") return `the secret ${mention.names.join(" and ")}`;
    if (mention.kind === "subject" && mention.field) return `${mention.field}: `;
    if (mention.kind !== "setting") return mention.text;
    return `\`${[mention.name, mention.values.join(", ")].filter(Boolean).join(": ")}\``;
  });

/** Words an error's hint. One that advises an option is dropped, because the app has none of them. */
export function hintForApp(hint: Message): string {
  if (typeof hint === "string") return hint;
  return hint.some((part) => typeof part !== "string" && ["option", "allow"].includes(part.kind))
    ? ""
    : wordForApp(hint).trim();
}

/** Turns any thrown value into sentence, hint and code. */
export function describeError(thrown: unknown) {
  const error = chainError(thrown, "do this");
  const { parts, code } = error;
  const trustHint = trustHintOf(error);
  return {
    message: wordForApp(parts.message),
    isAboutTrust: trustHint !== undefined,
    hint:
      trustHint ??
      (error.details.mayBePaid || error.details.giver ? undefined : PAGE_HINTS[code]) ??
      hintForApp(parts.hint),
    code,
  };
}
