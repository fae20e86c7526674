import { DekuperError, msg, subject } from "@dekuper/protocol";

/** The size range of a Git LFS pointer file. Its three required lines alone exceed `MIN_POINTER_BYTES`. */
const MAX_POINTER_BYTES = 1024;
const MIN_POINTER_BYTES = 100;
const POINTER =
  /^version https?:\/\/(git-lfs\.github\.com\/spec\/v1|hawser\.github\.com\/spec\/v1|git-media\.io\/v\/2)\r?\n(ext-.*\r?\n)*oid sha256:[0-9a-f]{64}\r?\nsize \d+\s*$/;

/** Returns true if the text is a pointer: the stub that git stores in place of a file tracked by Git LFS. */
export const isLfsPointer = (text: string): boolean => POINTER.test(text);

/** Returns true if a file of this size is worth reading for `isLfsPointer`. */
export const mayBeLfsPointer = (size: number): boolean =>
  size >= MIN_POINTER_BYTES && size < MAX_POINTER_BYTES;

/** Creates the error for pointer files that would be uploaded instead of the real content. */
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
