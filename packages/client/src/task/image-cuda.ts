import type { Network } from "@dekuper/protocol";

/** Matches the CUDA version in tags like `2.7.1-cuda12.8-cudnn9`, `nvidia/cuda:12.4.1-base` and `2.5.1-gpu-py311-cu124`. */
const CUDA_VERSION_IN_TAG = /(?:[:_.-]cuda-?|\/cuda:)(1\d)(?:\.(\d+))?(?!\d)|[:_.-]cu(?:da)?(1\d)(\d)(?!\d)/;

/** Returns an image's CUDA version from the network file or the image tag, if known. `named` is the task file's `image`. */
export function cudaOfImage(
  named: string,
  { imageCuda = {} }: Pick<Network, "imageCuda">,
): string | undefined {
  if (Object.hasOwn(imageCuda, named)) return imageCuda[named];
  const found = CUDA_VERSION_IN_TAG.exec(named.replace(/@.*$/, "").replace(/^.*(?=\/)/, ""));
  return found === null ? undefined : `${found[1] ?? found[3]}.${found[2] ?? found[4] ?? 0}`;
}

/** Reads `CUDA_VERSION` from an image's configuration: the environment variable, or else the build argument. */
export function cudaInConfig(config: string): string | undefined {
  return (/"CUDA_VERSION=(\d+\.\d+)/.exec(config) ?? /\bCUDA_VERSION=(\d+\.\d+)/.exec(config))?.[1];
}
