import type { Entry } from "./run.ts";

/**
 * The package that implements the local market. It depends on the CLI and exists only in the repository, so the CLI
 * imports it by name at run time, like a plug-in.
 */
export const LOCAL_MARKET = "@dekuper/devnet";

/** Loads one of the commands that the local market implements. */
export function fromLocalMarket(
  name: "startUntilInterrupted" | "up" | "down" | "demo" | "status",
): Entry["load"] {
  return async () => (await import(LOCAL_MARKET))[name];
}
