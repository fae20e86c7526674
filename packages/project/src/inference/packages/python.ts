import { allowsOnlyOlderThan, allowsVersion, type Requirement, versionBounds } from "./versions.ts";

/** The Python 3 minor versions found in PyTorch images. */
const IMAGE_PYTHON_MINORS = [11, 12, 13];
/** Python 3 minor versions in order of preference. Most packages have wheels for the first ones. */
const PREFERRED_PYTHON_MINORS = [12, 11, 10, 9, 8, 7, 6, 13, 14, 15, 16];

/**
 * The first release of a compiled package that has wheels for Python 3.7, 3.8, and so on up to 3.13, the newest in
 * `IMAGE_PYTHON_MINORS`. A later Python is installed only if the project declares it, and then its pins have no say.
 */
const FIRST_RELEASES_WITH_WHEELS: ReadonlyMap<string, string> = new Map([
  ["matplotlib", "2.2.2 3.1.2 3.3.3 3.4.3 3.6.0 3.7.3 3.9.2"],
  ["numpy", "1.14.5 1.17.3 1.19.3 1.21.2 1.23.2 1.26.0 2.1.0"],
  ["pandas", "0.23.2 0.25.2 1.1.3 1.3.3 1.5.0 2.1.1 2.2.3"],
  ["pillow", "5.2.0 6.2.1 8.0.0 8.3.2 9.2.0 10.0.0 10.4.0"],
  ["scikit-learn", "0.19.2 0.22 0.24.0 1.0.1 1.1.3 1.3.1 1.5.2"],
  ["scipy", "1.1.0 1.3.2 1.5.4 1.7.2 1.9.2 1.11.2 1.14.1"],
  ["tensorflow", "1.13.1 2.2.0 2.5.0 2.8.0 2.12.0 2.16.1 2.20.0"],
  ["tokenizers", "0 0 0.9.4 0.11.0 0.13.2 0.14.0 0.20.2"],
  ["torch", "0.4.1 1.4.0 1.7.1 1.11.0 2.0.0 2.2.0 2.6.0"],
  ["torchvision", "0 0.5.0 0.8.2 0.12.0 0.15.0 0.17.0 0.21.0"],
  // transformers is listed because it pins tokenizers.
  ["transformers", "0 0 4.0.0 4.16.0 4.23.0 4.34.0 4.45.0"],
]);
const OLDEST_WHEEL_PYTHON_MINOR = 7;

/** A required Python version that the image may not have. */
export interface PythonRequest {
  /** The version constraint for uv and conda, such as `>=3.9,<3.11`. */
  readonly versions: string;
  /** The version to install, such as `3.10`. */
  readonly best: string;
  /** Pinned packages that are too old to have wheels for the Python in some images, oldest first. */
  readonly old: readonly Requirement[];
  /** True if no PyTorch image has a matching Python. */
  readonly isRare: boolean;
}

/** Derives the Python version from a project's declared constraint and its pins. Undefined if any image's Python will do. */
export function requiredPython(
  declared: string,
  requirements: readonly Requirement[],
): PythonRequest | undefined {
  const limits = requirements
    .map((one) => {
      const lacking = FIRST_RELEASES_WITH_WHEELS.get(one.name)
        ?.split(" ")
        .findIndex((first) => allowsOnlyOlderThan(one.versions, first));
      return {
        one,
        below: lacking === undefined || lacking < 0 ? undefined : OLDEST_WHEEL_PYTHON_MINOR + lacking,
      };
    })
    .flatMap(({ one, below }) => (below === undefined ? [] : { one, below }))
    .sort((a, b) => a.below - b.below);
  const own = [...new Set(versionBounds(declared).map(({ sign, version }) => sign + version))];
  const limited = [...own, ...limits.slice(0, 1).map(({ below }) => `<3.${below}`)];
  // A lock file may pin a different release for each Python version, so the declared constraint wins in a conflict.
  const versions = [limited, own]
    .map((bounds) => bounds.join(","))
    .find((one) => matchingPythonMinors(one).length > 0);
  if (versions === undefined) return undefined;
  const [best, ...others] = matchingPythonMinors(versions);
  const met = IMAGE_PYTHON_MINORS.filter((minor) => [best, ...others].includes(minor));
  if (met.length === IMAGE_PYTHON_MINORS.length && !versions.includes("==")) return undefined;
  const old = versions === limited.join(",") ? limits.map(({ one }) => one) : [];
  return { versions, best: `3.${best}`, old, isRare: met.length === 0 };
}

function matchingPythonMinors(versions: string): number[] {
  const named = versionBounds(versions).map(({ version }) => version);
  return PREFERRED_PYTHON_MINORS.filter((minor) =>
    [`3.${minor}.99`, ...named].some(
      (one) => `${one}.`.startsWith(`3.${minor}.`) && allowsVersion(versions, one),
    ),
  );
}
