/** A string that may be a path, with what its statement says about it. */
export interface Mention {
  readonly typed: string;
  /** The variable, option or setting whose value it is, as `keyOf` writes it. */
  readonly key: string;
  /** True if the key is a variable of its file, and no option or setting that other files read. */
  readonly isLocal?: boolean;
  readonly isWritten?: boolean;
  /** True if a call that loads or lists files has it. */
  readonly isLoaded?: boolean;
  /** True if the context shows that a bare word, such as `data`, is a path. */
  readonly isPath?: boolean;
  /** True if a computed folder comes before it. */
  readonly isTail?: boolean;
}

/** Gives `--out-dir`, `OUT_DIR` and `out.dir` one spelling. */
export const keyOf = (name: string): string =>
  name
    .replace(/^[-+]+/, "")
    .replace(/[-.]/g, "_")
    .toLowerCase();
