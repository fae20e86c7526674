/** The rules that a managed run's controller and its user's machines share: see docs/design/managed.md. */
import { QUOTE_SECONDS } from "@dekuper/protocol";
import type { Host } from "../host.ts";
import type { RunRecord } from "../record.ts";

/** For so long after a controller's end, an order that it has sent may still be mined: a quote's life, and the clocks' difference. In seconds. */
export const QUIET_SECONDS = QUOTE_SECONDS + 60;

/** A managed run's allowance and its controller's order have one name. No task file can have it, because of the dot. */
export const isManagedName = (name: string): boolean => /^managed\.[0-9a-f]{8}$/.test(name);

export const newManagedName = (): string => `managed.${crypto.randomUUID().slice(0, 8)}`;

/** Whoever hires a controller holds this lock until it has its key. */
export const launchLockOf = (allowance: string): string => `controller ${allowance}`;

/** Tells whether a controller elsewhere supervises a run, so that this record is only a copy. */
export const isControlled = ({ controller, isClosed }: RunRecord): boolean =>
  controller !== undefined && !controller.isHere && controller.goneAt === undefined && !isClosed;

/** Lets a controller count as the holder of its runs' locks, like another process of this machine. */
export function withControllers(host: Host): Host {
  const { locks } = host;
  return {
    ...host,
    locks: {
      take: (name, waiting) => locks.take(name, waiting),
      holderOf: (name) => locks.holderOf(name),
      supervise: (record) => (isControlled(record) ? Promise.resolve(undefined) : locks.supervise(record)),
      supervisorOf: (record) =>
        isControlled(record) ? Promise.resolve({ isController: true }) : locks.supervisorOf(record),
    },
  };
}

/** Says what has become of a run whose controller is gone. */
export function describeTakeover({ name, task, trial }: RunRecord): string {
  const heir =
    task === undefined
      ? "Nobody replaces a lost provider until the machine that started the run takes it over, with its next command."
      : "This machine takes the run over, and must stay on to replace a lost provider.";
  return `The controller of ${trial?.sweep ?? name} is gone. ${heir}`;
}
