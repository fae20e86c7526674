import { msg, onCommandLine, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { allowsOnlyOlderThan, allowsVersion, type Requirement, versionBounds } from "./versions.ts";

/** The torches of the template's images: a local market's on Volta, NVIDIA's preview of 2.14, and a local market's newest. */
const IMAGE_TORCH_VERSIONS = ["2.10.0", "2.13.99", "2.16.0"];
/** What a local market installs for cards before Volta. A pin that excludes it must not get such a card. */
const OLD_CARDS_TORCH_VERSION = "2.7.1";

const fitsImages = ({ versions }: Pick<Requirement, "versions">): boolean =>
  IMAGE_TORCH_VERSIONS.every((version) => allowsVersion(versions, version));

/**
 * The CUDA version of the builds on the default index. Each row is [first torch release, first torchvision release, CUDA].
 * Releases from 2.15 on are built for CUDA 13.2, which needs no newer driver than 13.0 does.
 */
const DEFAULT_CUDA = [
  ["2.11", "0.26", "13.0"],
  ["2.8", "0.23", "12.8"],
  ["2.7", "0.22", "12.6"],
  ["2.5", "0.20", "12.4"],
  ["2.1", "0.16", "12.1"],
  ["1.13", "0.14", "11.7"],
  ["0", "0", "10.2"],
] as const;

/** Packages whose releases each work with only one torch release. */
const TORCH_COUPLED_PACKAGES = ["torchvision", "torchaudio", "xformers", "vllm", "sglang"];

export const isTorch = ({ name }: Pick<Requirement, "name">): boolean => /^(py)?torch$/.test(name);

/** The packages that belong to one release of torch, as far as a plan reads them. The installer knows all. */
const TORCH_COMPANION =
  /^(torch(vision|audio)?|pytorch(-(cpu|gpu|cuda))?|cpuonly|nvidia-cuda-runtime(-cu\d+)?)$/;

/** Returns the requirements without torch and its companions, if the user has lifted the pin on torch. */
export const withoutLiftedTorch = (
  requirements: readonly Requirement[],
  unpinned: readonly string[],
): readonly Requirement[] =>
  unpinned.includes("torch") ? requirements.filter(({ name }) => !TORCH_COMPANION.test(name)) : requirements;

/** Returns the requirement, if any, that may conflict with the image's torch version. */
export function torchPinOf(requirements: readonly Requirement[]): Requirement | undefined {
  const isExact = ({ versions }: Requirement) =>
    allowsOnlyOlderThan(versions, "0.99") || versions.includes("==");
  return (
    requirements.find(
      (one) => isTorch(one) && !(fitsImages(one) && allowsVersion(one.versions, OLD_CARDS_TORCH_VERSION)),
    ) ??
    TORCH_COUPLED_PACKAGES.flatMap((name) =>
      requirements.filter((one) => one.name === name && isExact(one)),
    )[0]
  );
}

/** Returns the CUDA version that a project's pinned torch or JAX needs, or `cpu`. `indexes` are the package source URLs. */
export function requiredCudaVersion(
  requirements: readonly Requirement[],
  indexes: readonly string[],
): string | undefined {
  const pin = torchPinOf(requirements);
  const runtime = requirements.find(({ name }) => /^nvidia-cuda-runtime(-cu\d+)?$/.test(name));
  const named = parseCudaBuild(pin?.versions ?? "") ?? /^==(\d+\.\d+)/.exec(runtime?.versions ?? "")?.[1];
  if (named !== undefined || pin === undefined) return named;
  const ofIndex = indexes.map(parseCudaBuild).find((build) => build !== undefined);
  if (ofIndex !== undefined || !/^(torch|torchaudio|torchvision)$/.test(pin.name)) return ofIndex;
  const column = pin.name === "torchvision" ? 1 : 0;
  return DEFAULT_CUDA.find((row) => !allowsOnlyOlderThan(pin.versions, row[column]))?.[2];
}

/** Extracts the build from a version or an index URL: `12.4` for `cu124`, or `cpu`. */
export function parseCudaBuild(text: string): string | undefined {
  const [, cpu, major, minor] = /[+/](?:(cpu)|cu(\d{1,2})(\d))(?=[/.,]|$)/.exec(text) ?? [];
  return cpu ?? (major === undefined ? undefined : `${major}.${minor}`);
}

/** Warns that the project may replace the image's torch. `isCertain` means that it does so whatever version the image has. */
export function torchWarnings(
  { name, versions, file }: Requirement,
  isCertain: boolean,
  canLift: boolean,
): TaskWarning[] {
  if (!isCertain && isTorch({ name }) && fitsImages({ versions })) return [];
  const asked = `${file} asks for ${name}${versionBounds(versions).length > 0 ? versions : ""}`;
  const download = `setup downloads ${isCertain ? "it in place of the image's torch" : "another"}, on paid time.`;
  const message = isCertain
    ? `${asked}, so ${download}`
    : `${asked}. If the image's torch does not fit, ${download}`;
  const isLiftable = canLift && file !== "--with" && TORCH_COMPANION.test(name);
  const advice = isLiftable ? onCommandLine(" --image-torch avoids that.") : "";
  return [taskWarning("packages", msg`${message}${advice}`)];
}
