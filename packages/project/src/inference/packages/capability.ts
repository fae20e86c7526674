/** Finds the GPUs that a project's packages are compiled for. A node checks the image's own torch against its cards. */
import { type CapabilityRange, formatCapability } from "@dekuper/protocol";
import type { InstallRecipe } from "./recipe.ts";
import { isTorch } from "./torch.ts";
import { allowsOnlyOlderThan, allowsVersion, compareVersions } from "./versions.ts";

const OPEN = Number.POSITIVE_INFINITY;

/** The cards that torch's builds run on, by the first CUDA version of each row. The newest comes first. */
const TORCH_BUILDS: readonly (readonly [cuda: string, CapabilityRange])[] = [
  ["13.0", { least: 7.5, most: OPEN }],
  ["12.8", { least: 7, most: OPEN }],
  ["12.0", { least: 5, most: 9 }],
  ["11.8", { least: 3.7, most: 9 }],
  ["11.0", { least: 3.7, most: 8.9 }],
  ["0", { least: 3.7, most: 7.5 }],
];
/** The releases whose builds for CUDA 12.8 include Volta. A local market's image has the last of them on such a card. */
const VOLTA_RELEASES = { first: "2.8", last: "2.10.0", next: "2.11" };

/** Packages with kernels of their own. Each row is [package, its first release with that need, the least capability]. */
const PACKAGE_MINIMUMS = [
  ["flash-attn", "2", 8],
  ["sglang", "0", 7.5],
  ["vllm", "0.20", 7.5],
  ["vllm", "0", 7],
  ["bitsandbytes", "0.48", 6],
] as const;

/** Returns a task's `capability`, or undefined if the project's packages run wherever the image's torch does. */
export function requiredCapability(recipe: InstallRecipe): string | undefined {
  const ofTorch = torchRangeOf(recipe);
  const least = Math.max(
    ofTorch?.least ?? 0,
    ...PACKAGE_MINIMUMS.filter(([name, first]) =>
      // The first requirement of a name wins, as one of `--with` does over the project's.
      recipe.requirements
        .filter((one) => one.name === name)
        .slice(0, 1)
        .some(({ versions }) => !allowsOnlyOlderThan(versions, first)),
    ).map(([, , minimum]) => minimum),
  );
  const most = ofTorch?.most ?? OPEN;
  // If no card suits all packages, the project can only be using torch.
  return least === 0 ? undefined : formatCapability(ofTorch && least > most ? ofTorch : { least, most });
}

function torchRangeOf({ torch, cuda }: InstallRecipe): CapabilityRange | undefined {
  if (torch === undefined || cuda === undefined || cuda === "cpu") return undefined;
  const [, range] = TORCH_BUILDS.find(([first]) => compareVersions(cuda, first) >= 0) ?? [];
  if (range === undefined || range.least < 7 || !isTorch(torch.pin)) return range;
  const { versions } = torch.pin;
  if (!torch.isCertain && allowsVersion(versions, VOLTA_RELEASES.last)) return { ...range, least: 7 };
  const hasVolta =
    allowsOnlyOlderThan(versions, VOLTA_RELEASES.next) &&
    !allowsOnlyOlderThan(versions, VOLTA_RELEASES.first);
  return hasVolta ? range : { ...range, least: 7.5 };
}
