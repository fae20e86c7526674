import { requirePackage } from "../../base/optional-packages.ts";

/** Throws `PART_MISSING` if the daemon's package is not installed. */
export async function loadDaemon(): Promise<typeof import("@dekuper/node")> {
  requirePackage("@dekuper/node");
  return import("@dekuper/node");
}
