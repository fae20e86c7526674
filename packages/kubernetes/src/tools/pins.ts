/** The contents of a `*.conda.json` file: a tool from conda-forge. `scripts/lock-tools.ts` writes `locked`. */
export interface CondaPins {
  readonly name: string;
  /** What to install, by version. On a platform without a lock, the channel's index gives dependencies and checksums. */
  readonly specs: readonly string[];
  /** For each platform, the SHA-256 of every package by its path in the channel, in the order of installation. */
  readonly locked: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

export const CHANNEL = "conda-forge";

/** Conda's names for the values of `process.arch`. */
export const PLATFORMS = { x64: "linux-64", arm64: "linux-aarch64" } as const;

/** Returns the locked packages for this machine's architecture, or none if it has no lock. */
export function lockedPackages({ locked }: CondaPins): [path: string, sha256: string][] {
  return Object.entries(locked[PLATFORMS[process.arch as keyof typeof PLATFORMS]] ?? {});
}
