/** Lists which files are sent to the provider, and which are not. */
export interface InputFacts {
  readonly files: number;
  readonly bytes: number;
  readonly largest: { readonly path: string; readonly size: number } | undefined;
  /** Paths below /input, as the task would see them. */
  readonly leftOut: readonly string[];
  /** Git repositories at the commits that are sent, such as `git+https://host/org/name@COMMIT`. */
  readonly commits: readonly string[];
  /** What each worker gets of the inputs with `split`, by rank. Missing if all get the same. */
  readonly shares?: readonly { readonly files: number; readonly bytes: number }[] | undefined;
}
