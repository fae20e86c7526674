import type { Skipped } from "./layout.ts";

const WORDS: Readonly<Record<string, string>> = {
  unfinished: "its save was not finished, so a restart takes the one before",
  "too-large": "it did not fit into output.maxSize",
  name: "its name cannot be used",
  special: "it is no file, folder or link",
  unreadable: "it could not be read",
  "link-outside": "the link leads outside",
};

/** Says why an entry is missing in a result or a checkpoint, as part of a sentence. */
export const skipWords = ({ reason }: Pick<Skipped, "reason">): string =>
  Object.hasOwn(WORDS, reason) ? (WORDS[reason] as string) : reason.replaceAll("-", " ");
