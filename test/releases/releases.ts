/** A published version of Dekuper. */
export interface Release {
  readonly version: string;
  /** All 40 digits, because a shallow clone can fetch a commit only by its full name. */
  readonly commit: string;
}

/** The releases that the checkout must work with. After adding one, run `node test/releases/snapshot.ts VERSION`. */
export const releases: readonly Release[] = [
  { version: "0.1.0", commit: "3badc76f6cf3f5d17c5c833020c406c0c03ab6cb" },
];
