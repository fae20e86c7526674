import type { Envelope } from "@dekuper/protocol";

/**
 * In a lab, each waiting run may have a controller, often on the workstation that it waits for. They are nearly idle, so this many
 * share the request for one vCPU, and one of the node's `controllerSlots`.
 */
export const LAB_CONTROLLERS_PER_VCPU = 4;

/** Tells a lab's controller from other tasks. A member could imitate one, and would get one vCPU for it. */
export const isLabController = ({
  needs,
  workers,
  resources,
}: Pick<Envelope, "needs" | "workers" | "resources">): boolean =>
  needs?.includes("lab-access") === true && workers === 1 && resources.gpus === 0 && resources.vCpus <= 1;
