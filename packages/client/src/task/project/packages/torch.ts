import type { TaskWarning } from "../../../model/task-problems.ts";
import { allows, boundsOf, compareVersions, isBelow, type Requirement } from "./versions.ts";

/** The torch of the template's image in markets up to 0.2.0, and in a new one, which has a preview of 2.14. */
const USUAL = ["2.7.1", "2.13.99"];
/** Versions that allow all of these fit the template's image in any market. */
const OF_IMAGES = ["2.6.0", ...USUAL, "2.99"];

/** The CUDA of the default index's torch and torchvision, from these releases on. */
const DEFAULT_CUDA = [
  ["2.11", "0.26", "13.0"],
  ["2.8", "0.23", "12.8"],
  ["2.7", "0.22", "12.6"],
  ["2.5", "0.20", "12.4"],
  ["2.1", "0.16", "12.1"],
  ["1.13", "0.14", "11.7"],
  ["0", "0", "10.2"],
] as const;
const FIRST_FOR_HOPPER = "11.8";

/** Each release of these works with one release of torch. */
const TIED = ["torchvision", "torchaudio", "xformers", "vllm", "sglang"];

export const isTorch = ({ name }: Pick<Requirement, "name">): boolean => /^(py)?torch$/.test(name);

/** Returns the requirement that may rule out the image's torch. */
export function torchPinOf(requirements: readonly Requirement[]): Requirement | undefined {
  const isExact = ({ versions }: Requirement) => isBelow(versions, "0.99") || versions.includes("==");
  return (
    requirements.find(
      (one) => isTorch(one) && !OF_IMAGES.every((version) => allows(one.versions, version)),
    ) ?? TIED.flatMap((name) => requirements.filter((one) => one.name === name && isExact(one)))[0]
  );
}

/** The libraries of torch 1 ask for an executable stack, which glibc refuses from 2.41 on. */
export const linesForOldTorch = (pin: Requirement | undefined): string[] =>
  pin && isTorch(pin) && isBelow(pin.versions, "2") ? ["export GLIBC_TUNABLES=glibc.rtld.execstack=2"] : [];

/** Returns the CUDA that a project's own torch or JAX needs, or `cpu`. `indexes`: addresses from which packages come. */
export function cudaOf(requirements: readonly Requirement[], indexes: readonly string[]): string | undefined {
  const pin = torchPinOf(requirements);
  const runtime = requirements.find(({ name }) => /^nvidia-cuda-runtime(-cu\d+)?$/.test(name));
  const named = buildIn(pin?.versions ?? "") ?? /^==(\d+\.\d+)/.exec(runtime?.versions ?? "")?.[1];
  if (named !== undefined || pin === undefined) return named;
  const fitsImage = USUAL.every((version) => allows(pin.versions, version));
  if (isTorch(pin) && fitsImage && !pin.versions.includes("==")) return undefined;
  const ofIndex = indexes.map(buildIn).find((build) => build !== undefined);
  if (ofIndex !== undefined || !/^(torch|torchaudio|torchvision)$/.test(pin.name)) return ofIndex;
  const column = pin.name === "torchvision" ? 1 : 0;
  return DEFAULT_CUDA.find((row) => !isBelow(pin.versions, row[column]))?.[2];
}

/** Reads the `cu124` of a version or of an index's address. */
export function buildIn(text: string): string | undefined {
  const [, cpu, major, minor] = /[+/](?:(cpu)|cu(\d{1,2})(\d))(?=[/.,]|$)/.exec(text) ?? [];
  return cpu ?? (major === undefined ? undefined : `${major}.${minor}`);
}

/** `isCertain`: the project gets an environment of its own, whatever torch the image has. */
export function torchWarnings(
  { name, versions, file }: Requirement,
  { cuda, gpus, isCertain }: { cuda: string | undefined; gpus: number; isCertain: boolean },
): TaskWarning[] {
  const asked = `${file} asks for ${name}${boundsOf(versions).length > 0 ? versions : ""}`;
  if (gpus > 0 && cuda === "cpu")
    return [{ kind: "torch-without-cuda", message: `${asked} without CUDA, which cannot use the GPUs.` }];
  const download = `setup downloads ${isCertain ? "it in place of the image's torch" : "another"}, on paid time.`;
  const isOld = gpus > 0 && cuda !== undefined && compareVersions(cuda, FIRST_FOR_HOPPER) < 0;
  const message = [
    isCertain ? `${asked}, so ${download}` : `${asked}. If the image's torch does not fit, ${download}`,
    ...(isOld ? [`With CUDA ${cuda}, it does not run on H100 or newer GPUs.`] : []),
  ].join(" ");
  return [{ kind: "torch-replaced", message }];
}
