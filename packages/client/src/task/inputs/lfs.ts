import { DekuperError } from "@dekuper/protocol";
import { msg, subject } from "@dekuper/protocol/internal";

/** A pointer of Git LFS is smaller than this, in bytes. Its three lines alone make it larger than `MIN_POINTER_BYTES`. */
const MAX_POINTER_BYTES = 1024;
const MIN_POINTER_BYTES = 100;
const POINTER =
  /^version https?:\/\/(git-lfs\.github\.com\/spec\/v1|hawser\.github\.com\/spec\/v1|git-media\.io\/v\/2)\r?\n(ext-.*\r?\n)*oid sha256:[0-9a-f]{64}\r?\nsize \d+\s*$/;

/** Tells whether a file is the short text that git keeps in place of a file of Git LFS. */
export const isLfsPointer = (text: string): boolean => POINTER.test(text);

/** Tells whether `isLfsPointer` needs to see a file. */
export const mayBeLfsPointer = (size: number): boolean =>
  size >= MIN_POINTER_BYTES && size < MAX_POINTER_BYTES;

/** The error for pointers that would travel in place of their files. */
export function lfsPointersError(paths: readonly string[], hint: string): DekuperError {
  const [first] = paths;
  const what =
    paths.length === 1
      ? `${first} is a Git LFS pointer, not the file`
      : `${first} and ${paths.length - 1} more are Git LFS pointers, not the files`;
  return new DekuperError("INPUT_MISSING", msg`${subject("inputs")}${what}.`, {
    details: { field: "inputs", path: first ?? "", pointers: paths.length },
    hint,
  });
}
