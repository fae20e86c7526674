import type { Envelope } from "@dekuper/protocol";

/** An image whose torch build is incompatible with a machine's otherwise healthy GPUs. */
export interface GpuIncompatibleImage {
  readonly image: string;
  /** The CUDA version that the image's torch was built for. Unset for a build for the CPU. */
  readonly cuda?: string;
  /** What the image needs, such as `a driver for CUDA 13`, and what the machine has, such as `12.8`. */
  readonly needs: string;
  readonly has: string;
}

/** Tells whether a task would use the incompatible torch build. A task that asks for an older CUDA brings its own torch. */
export function usesIncompatibleImage(
  unfit: GpuIncompatibleImage | undefined,
  { image, resources: { gpus, cuda } }: Pick<Envelope, "image" | "resources">,
): boolean {
  if (unfit === undefined || gpus === 0 || digestOf(unfit.image) !== digestOf(image)) return false;
  if (cuda === undefined) return true;
  return unfit.cuda !== undefined && Number.parseInt(cuda, 10) >= Number.parseInt(unfit.cuda, 10);
}

const digestOf = (image: string): string => image.slice(image.indexOf("@") + 1);
