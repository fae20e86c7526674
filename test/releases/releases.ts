/** A published version of Dekuper. */
export interface Release {
  readonly version: string;
  /** All 40 digits, because a shallow clone can fetch a commit only by its full name. */
  readonly commit: string;
}

export const firstRelease: Release = { version: "0.1.0", commit: "3badc76f6cf3f5d17c5c833020c406c0c03ab6cb" };

/** The first release with labs. */
export const firstLabRelease: Release = {
  version: "0.5.0",
  commit: "7fec32f8d1d0b17d0a53f65f148f6262645c0829",
};

/** The releases whose data the checkout must open, oldest first. */
export const releases: readonly Release[] = [
  firstRelease,
  // Its package files and its `--version` say 0.1.0.
  { version: "0.2.0", commit: "1e19721ed29e2cb4f53a64b16f985f44e8d776c2" },
  { version: "0.3.0", commit: "e24d7bd1145859c6ce08b6963ed3fd63e0e4acea" },
  { version: "0.4.0", commit: "e018e807f9dbf9202237c16a5a52ecbd8cc5a180" },
  firstLabRelease,
  { version: "0.6.0", commit: "a951d8aa70bfdf915b9c39bebdbc213709ad166c" },
  { version: "0.7.0", commit: "fa7dc57afee46c3e88372262fdce41911dea6d25" },
];

export const newestRelease: Release = releases.at(-1) ?? firstRelease;

/** Tells whether a release is the one with this version, or a later one. */
export const isAtLeast = ({ version }: Pick<Release, "version">, oldest: string): boolean =>
  version.localeCompare(oldest, "en", { numeric: true }) >= 0;
