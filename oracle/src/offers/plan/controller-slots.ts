/**
 * Prices the controllers of managed runs. A worker pays for its share of a machine's GPUs because it keeps others from using
 * them. A few small controllers do not: they fit into the fifth of a machine that GPU tasks leave free by default. Anybody can
 * order the controller's image, so their size and number are limited.
 */
import type { Envelope, Resources } from "@dekuper/protocol";
import { SMALL_CONTROLLER } from "@dekuper/protocol";
import {
  isLabController,
  LAB_CONTROLLER_PREFIX,
  LAB_CONTROLLERS_PER_VCPU,
} from "../../cluster/lab-controller.ts";

export interface ControllerSlots {
  readonly count: number;
  /** The market's image with the `dekuper` command, if it names one. */
  readonly image: string | undefined;
}

export const isControllerSized = ({ gpus, vCpus, memoryMiB, storageMiB, interconnect }: Resources): boolean =>
  gpus === 0 &&
  interconnect === undefined &&
  vCpus <= SMALL_CONTROLLER.vCpus &&
  memoryMiB <= SMALL_CONTROLLER.memoryMiB &&
  storageMiB <= SMALL_CONTROLLER.storageMiB;

/** Tells whether a task pays only for its vCPU. `others` returns the node's other leases that are quoted or running. */
export function getsControllerSlot(
  envelope: Envelope,
  slots: ControllerSlots | undefined,
  others: () => readonly Envelope[] = () => [],
): boolean {
  const isController = ({ image, workers, resources }: Envelope): boolean =>
    (image === slots?.image || image.startsWith(LAB_CONTROLLER_PREFIX)) &&
    workers === 1 &&
    isControllerSized(resources);
  if (slots === undefined || !isController(envelope)) return false;
  const sharers = isLabController(envelope) ? LAB_CONTROLLERS_PER_VCPU : 1;
  return others().filter(isController).length < slots.count * sharers;
}
