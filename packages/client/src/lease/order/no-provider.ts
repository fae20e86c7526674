import {
  allowRegistryHint,
  DekuperError,
  inTaskFile,
  isDekuperError,
  type Message,
  msg,
  onCommandLine,
  option,
  parseImage,
  protocolMismatch,
  setting,
} from "@dekuper/protocol";
import type { DeclinedOffer, FoundOffer } from "../../model/offer.ts";
import { TRUST_REMEDIES } from "../../model/trust.ts";
import { needsHubLinks, SEND_TOKEN_HINT } from "../../task/sources/hub-token.ts";
import type { PreparedTask } from "../../task/task.ts";

/** The reason given for skipping a node that the network file does not list. */
export const UNLISTED_NODE_REASON = "is not among this market's providers";

const NO_PROVIDER_MESSAGE = "There is no provider on the market now.";
const INTERRUPTIBLE_HINT = msg`If the task can resume from a checkpoint, accept preemption with ${option("interruptible", "`--interruptible`")}.`;

/** Builds the error that explains why no provider accepts a task. It is retryable if a provider may accept it later. */
export function noProviderError(
  {
    choice,
    budget,
    rateCap,
    spec,
    isInLab,
  }: Pick<PreparedTask, "choice" | "budget" | "rateCap"> & Partial<Pick<PreparedTask, "spec" | "isInLab">>,
  declined: readonly DeclinedOffer[],
): DekuperError {
  const busy = firstToBeFree(declined);
  const outdated = newestOtherProtocol(declined) ?? declined.find(({ mustUpgrade }) => mustUpgrade);
  const details = {
    declined: declined.length,
    ...(busy && { busy: `${busy.provider}: ${busy.words}` }),
    ...(busy?.freeAt && { freeAt: busy.freeAt }),
  };
  if (outdated !== undefined && busy === undefined) {
    const mismatch =
      outdated.protocol === undefined ? undefined : protocolMismatch("node", outdated.protocol);
    return new DekuperError(
      "VERSION_UNSUPPORTED",
      `${outdated.provider}: ${outdated.words.replace(/\.$/, "")}.`,
      { details: { ...details, ...mismatch?.details }, ...(mismatch && { hint: mismatch.hint }) },
    );
  }
  if (busy === undefined && declined.some(({ distrust }) => distrust === "unverified"))
    return new DekuperError(
      "ENDORSEMENTS_UNREADABLE",
      "The endorsements cannot be read, so no endorsed provider can get this task now.",
      { details },
    );
  const isRestricted = (choice?.only ?? choice?.among ?? choice?.never ?? choice?.region) !== undefined;
  if (declined.length === 0 && !isRestricted)
    return new DekuperError("NO_NODE_FITS", NO_PROVIDER_MESSAGE, {
      details,
      hint: msg`Try again when one has joined. In a lab, the founder invites a workstation${onCommandLine(" with `dekuper market invite --node`")}.`,
      retryable: false,
    });
  const when = busy === undefined ? "" : " now";
  const message =
    isRestricted && declined.length > 0
      ? `No provider that you allow can run this task${when}.`
      : declined.length === 0
        ? NO_PROVIDER_MESSAGE
        : declined.length === 1
          ? `The only provider on the market cannot run this task${when}.`
          : `None of the ${declined.length} providers can run this task${when}.`;
  if (busy === undefined && isInLab && spec && declined.some(({ refusesRegistry }) => refusesRegistry))
    return new DekuperError("NO_NODE_FITS", message, {
      details,
      hint: allowRegistryHint(parseImage(spec.image).host),
      retryable: false,
    });
  const change =
    budget === undefined
      ? msg`, or raise ${inTaskFile("`rate`")}`
      : msg` or ${setting("duration")}, or raise ${setting("budget")}${rateCap === undefined ? "" : " or `rate`"}`;
  const hint =
    busy !== undefined
      ? msg`${option("wait", "`--wait`")} starts it as soon as a provider is free.`
      : choice?.only !== undefined && declined.some(({ words }) => words === UNLISTED_NODE_REASON)
        ? [
            onCommandLine(
              "If the founder has added it since, run `dekuper market join` with the newest network file.",
            ),
          ]
        : isRestricted
          ? `Change only, never or region, in the flags or the task file, or lower the task's requirements.${spec?.inherits || spec?.runInputs ? " The run also inherits them from those whose files it gets, unless you name its providers." : ""}`
          : budget === undefined && rateCap === undefined
            ? "Lower the task's requirements, or wait for other providers."
            : msg`Lower the task's requirements${change}.`;
  const others = declined.filter(({ isInterruptible }) => !isInterruptible).length;
  const hints =
    others === declined.length
      ? hint
      : others === 0
        ? INTERRUPTIBLE_HINT
        : msg`${hint} ${INTERRUPTIBLE_HINT}`;
  const retryable = busy !== undefined;
  // Only a node that is trusted and fits the task gets as far as its price.
  const dear = busy ? undefined : declined.find(({ exceedsLimit }) => exceedsLimit);
  if (dear !== undefined)
    return new DekuperError(
      "NO_NODE_FITS",
      `The task's ${dear.limit ?? "budget"} is too low: ${dear.provider} ${dear.words}.`,
      {
        details,
        hint: msg`Lower the task's requirements${change}.${others < declined.length ? msg` ${INTERRUPTIBLE_HINT}` : ""}`,
        retryable,
      },
    );
  const remedies = trustRemediesFor(declined, choice);
  if (remedies === undefined)
    return new DekuperError("NO_NODE_FITS", message, { details, hint: hints, retryable });
  return new DekuperError("NO_NODE_FITS", "No provider that you trust can run this task.", {
    details: { ...details, untrusted: true },
    hint: declined.every(({ distrust }) => distrust) ? remedies : msg`${hints} ${remedies}`,
    retryable,
  });
}

function trustRemediesFor(
  declined: readonly DeclinedOffer[],
  choice: PreparedTask["choice"],
): Message | undefined {
  const reasons = declined.flatMap(({ distrust }) => distrust ?? []);
  if (reasons.length === 0) return undefined;
  return reasons.every((reason) => reason === "blocked")
    ? [onCommandLine("`dekuper trust remove NODE` lifts a block.")]
    : choice?.onlySource === "unapproved"
      ? msg`${TRUST_REMEDIES}${onCommandLine(" The task file's `only` counts once you have run `dekuper approve`.")}`
      : TRUST_REMEDIES;
}

/** Returns the provider with the highest of the other protocol numbers, because an upgrade here would reach that one. */
export const newestOtherProtocol = (declined: readonly DeclinedOffer[]): DeclinedOffer | undefined =>
  declined
    .filter(({ protocol }) => protocol !== undefined)
    .sort((one, other) => (other.protocol ?? 0) - (one.protocol ?? 0))[0];

/** Returns the provider that expects room first, or else any that may accept the task later. */
export const firstToBeFree = (declined: readonly DeclinedOffer[]): DeclinedOffer | undefined =>
  declined
    .filter(({ isForNow }) => isForNow)
    .sort((one, other) => (one.freeAt ?? Number.MAX_VALUE) - (other.freeAt ?? Number.MAX_VALUE))[0];

/**
 * Builds the error for a launch whose providers failed before the order. `remaining` of them are left, the task needs
 * `fewest`, and `cause` is the last failure.
 */
export function preparationFailedError(
  {
    task,
    offers,
  }: { readonly task: Pick<PreparedTask, "spec">; readonly offers: readonly Pick<FoundOffer, "provider">[] },
  remaining: number,
  fewest: number,
  cause: unknown,
): DekuperError {
  const [first] = offers;
  if (first === undefined) return new DekuperError("NO_NODE_FITS", "No node offers to run the task.");
  if (isDekuperError(cause, "VERSION_UNSUPPORTED")) return cause;
  const isDownload = isDekuperError(cause) && cause.details.reason === "inputs-unfit";
  const hint = cause instanceof Error ? cause.message : "Try again later.";
  const summary = (): string => {
    if (remaining >= fewest)
      return "The remaining providers cost more than the task allows, or cannot connect";
    if (isDownload) {
      const isModel = task.spec.remoteInputs?.every(({ from }) =>
        /^hf:\/\/(?!datasets\/|spaces\/)/.test(from),
      );
      return `Could not download the ${isModel ? "model" : "inputs"}`;
    }
    if (fewest > 1) return `Fewer than ${fewest} providers could prepare the run`;
    return `${offers.length === 1 ? `${first.provider} could not` : "No provider could"} prepare the run`;
  };
  return new DekuperError("NO_NODE_FITS", `${summary()}. Nothing was ordered.`, {
    cause,
    ...(isDekuperError(cause) && cause.details.reason === "busy" && { details: { wasOvertaken: true } }),
    hint: isDownload && needsHubLinks(task.spec) ? msg`${hint} ${SEND_TOKEN_HINT}` : hint,
  });
}
