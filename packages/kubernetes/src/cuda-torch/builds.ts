/** The CUDA builds of torch that a local cluster can install. The package index has one for each release. */
import { join } from "node:path";
import { KubernetesError } from "../errors.ts";
import type { Gpus } from "../settings.ts";

export interface TorchBuild {
  readonly torch: string;
  readonly torchvision: string;
  readonly cuda: string;
  /** The lowest and highest compute capability that it runs on, for each `process.arch` that it exists for. */
  readonly capabilities: Readonly<Record<string, readonly [number, number]>>;
  /** Its size when installed on x86-64. */
  readonly gigabytes: number;
}

/**
 * The newest comes first. Each of the others is the last release on the index for its CUDA, and so for its oldest cards. They
 * have no wheels for Python 3.15, and 2.7 has none for 3.14. After a change, run lock-main.ts.
 */
export const BUILDS: readonly TorchBuild[] = [
  {
    torch: "2.16.0",
    torchvision: "0.29.2",
    cuda: "13.2",
    capabilities: { x64: [7.5, 12.9], arm64: [8, 12.9] },
    gigabytes: 5.8,
  },
  { torch: "2.10.0", torchvision: "0.25.0", cuda: "12.8", capabilities: { x64: [7, 12.9] }, gigabytes: 7.2 },
  { torch: "2.7.1", torchvision: "0.22.1", cuda: "12.6", capabilities: { x64: [5, 9] }, gigabytes: 5.3 },
];

/** The first driver of each major version of CUDA. It runs programs for all minor versions, and for all older major ones. */
const FIRST_DRIVER: Readonly<Record<number, number>> = { 12: 525, 13: 580 };

const majorOf = (cuda: string): number => Number.parseInt(cuda, 10);

export const nameOf = ({ torch, cuda }: TorchBuild): string => `PyTorch ${torch} for CUDA ${cuda}`;

/** The requirements file that pins each of a build's wheels by hash. */
export const lockFileOf = ({ torch }: TorchBuild): string => join(import.meta.dirname, `torch-${torch}.txt`);

/** Returns the newest build that runs on these GPUs and their driver. Throws `TOOL_MISSING`. */
export function chooseBuild(
  { cuda = "0", real }: Pick<Gpus, "cuda"> & { real?: { capability: number } },
  arch: string = process.arch,
): TorchBuild {
  const capability = real?.capability ?? 0;
  const forCard = BUILDS.filter(
    ({ capabilities: { [arch]: range } }) => range && range[0] <= capability && capability <= range[1],
  );
  const build = forCard.find((one) => majorOf(one.cuda) <= majorOf(cuda));
  if (build !== undefined) return build;
  const oldest = forCard.at(-1);
  throw new KubernetesError(
    "TOOL_MISSING",
    oldest === undefined
      ? `This market has no PyTorch for a GPU of compute capability ${capability.toFixed(1)}.`
      : `PyTorch cannot use a driver for CUDA ${cuda}. Install NVIDIA's driver ${FIRST_DRIVER[majorOf(oldest.cuda)]} or newer.`,
  );
}
