import { holdsKey, mayHoldKey } from "../../task/inputs/key-files.ts";
import { isLfsPointer, mayBeLfsPointer } from "../../task/inputs/lfs.ts";
import { readNow } from "../source-file.ts";

const textOf = (absolute: string, size: number): string =>
  Buffer.from(readNow(absolute, size)).toString("latin1");

/** `holdsKey` for a file on disk. */
export const isKeyFile = (absolute: string, name: string, size: number): boolean =>
  mayHoldKey(name, size) && holdsKey(name, textOf(absolute, size));

/** `isLfsPointer` for a file on disk. */
export const isPointerFile = (absolute: string, size: number): boolean =>
  mayBeLfsPointer(size) && isLfsPointer(textOf(absolute, size));
