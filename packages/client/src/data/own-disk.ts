import { type DekuperError, isDekuperError } from "@dekuper/protocol";

/** Tells whether an error is about a full disk of this machine. That of a node names no path. */
export const isOwnDiskFull = (error: unknown): error is DekuperError =>
  isDekuperError(error, "DISK_FULL") && error.details.path !== undefined;
