import { type Envelope, LAB_REGISTRY } from "@dekuper/protocol";

/** A lab has one such image for each upgrade, and a node accepts only those that the founder has published. */
export const LAB_CONTROLLER_PREFIX = `${LAB_REGISTRY}/dekuper@`;

/**
 * In a lab, each waiting run may have a controller, often on the workstation that it waits for. They are nearly idle, so this many
 * share the request for one vCPU, and one of the node's `controllerSlots`.
 */
export const LAB_CONTROLLERS_PER_VCPU = 4;

/** Tells a lab's controller from other tasks. A member could imitate one, and would get one vCPU for it. */
export const isLabController = ({
  image,
  workers,
  resources,
}: Pick<Envelope, "image" | "workers" | "resources">): boolean =>
  image.startsWith(LAB_CONTROLLER_PREFIX) && workers === 1 && resources.gpus === 0 && resources.vCpus <= 1;
