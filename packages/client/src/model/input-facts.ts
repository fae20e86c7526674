/** A summary of which input files are uploaded to the provider, and which are excluded. */
export interface InputSummary {
  readonly files: number;
  readonly bytes: number;
  readonly largest: { readonly path: string; readonly size: number } | undefined;
  /** The excluded paths under /input, as the task would see them. */
  readonly leftOut: readonly string[];
  /** The Git repositories among the inputs, pinned to the uploaded commit, such as `git+https://host/org/name@COMMIT`. */
  readonly commits: readonly string[];
  /** Each worker's share of the inputs that use `split`, by rank. Unset if all workers get the same files. */
  readonly shares?: readonly { readonly files: number; readonly bytes: number }[] | undefined;
}
