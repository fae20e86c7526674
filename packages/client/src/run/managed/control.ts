/** The rules that a managed run's controller and its user's machines share: see docs/internals/supervisor.md. */
import { PROTOCOL, QUOTE_SECONDS } from "@dekuper/protocol";
import { originNameOf } from "../../account/allowance.ts";
import type { StoredError } from "../../model/stored-error.ts";
import type { Host } from "../host.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";

/** How long after a controller's end its last order may still be mined: a quote's lifetime, plus a margin for clock skew. */
export const ORDER_IN_FLIGHT_SECONDS = QUOTE_SECONDS + 60;

export { isManagedName } from "../../account/allowance.ts";

/** Names a new allowance. `earlier` names that of the run to resume. */
export const newManagedName = (earlier?: string): string =>
  `${earlier === undefined ? "managed" : originNameOf(earlier)}.${crypto.randomUUID().slice(0, 8)}`;

/** Names the lock that a process holds while it launches a controller, until the controller has received its key. */
export const launchLockOf = (allowance: string): string => `controller ${allowance}`;

/** Tells whether a remote controller supervises the run, in which case this record is only a copy. */
export const hasRemoteController = ({ controller, isClosed }: RunRecord): boolean =>
  controller !== undefined && !controller.isHere && controller.goneAt === undefined && !isClosed;

/** Tells whether a step has failed because the providers that it needs have a higher protocol number. */
export const needsNewerProtocol = ({ details }: Pick<StoredError, "details">): boolean =>
  Number(details.protocol) > PROTOCOL;

/**
 * Returns why a controller must leave its runs to the user's machine, if it must. It keeps its image, so it can neither
 * follow a run at a node of another protocol number nor order from upgraded nodes. It waits for nodes with a lower
 * number to upgrade, because the machine that launched it could do no more.
 */
export function handOverReasonOf(record: RunRecord): string | undefined {
  if (record.end !== undefined || stopRequestOf(record)) return undefined;
  const unfollowed = record.conditions?.find(
    ({ type, code }) => type === "provider-status" && code === "VERSION_UNSUPPORTED",
  );
  // A requested move that finds no provider is refused, and the run stays where it is.
  const [, search] =
    Object.entries(record.retries).find(
      ([key, { error }]) => /^(hire|replace )/.test(key) && needsNewerProtocol(error),
    ) ?? [];
  return (unfollowed ?? search?.error)?.message;
}

/** Wraps a host so that a remote controller appears to hold its runs' supervisor locks, as a local process would. */
export function withControllerLocks(host: Host): Host {
  const { locks } = host;
  return {
    ...host,
    locks: {
      take: (name, waiting) => locks.take(name, waiting),
      holderOf: (name) => locks.holderOf(name),
      supervise: (record) =>
        hasRemoteController(record) ? Promise.resolve(undefined) : locks.supervise(record),
      supervisorOf: (record) =>
        hasRemoteController(record) ? Promise.resolve({ isController: true }) : locks.supervisorOf(record),
    },
  };
}

/** Returns the message that tells the user what happens to a run whose controller is gone. */
export function describeTakeover(record: RunRecord): string {
  const { name, task, trial } = record;
  if (trial === undefined && stopRequestOf(record))
    return `The controller of ${name} is gone, so this machine completes the stop.`;
  const heir =
    task === undefined
      ? "Nobody replaces a lost provider until the machine that started the run takes it over, with its next command."
      : "This machine takes the run over, and must stay on to replace a lost provider.";
  return `The controller of ${trial?.sweep ?? name} is gone. ${heir}`;
}
