import type { Handler } from "./run.ts";

/**
 * The package that implements the local market. It depends on the CLI and exists only in the repository, so the CLI
 * imports it by name at run time, like a plug-in.
 */
export const LOCAL_MARKET_PACKAGE = "@dekuper/devnet";

/** Loads one of the commands that the local market implements. */
export function localMarketHandlerLoader(
  name: "startUntilInterrupted" | "up" | "down" | "demo" | "status",
): () => Promise<Handler<never>> {
  return async () => (await import(LOCAL_MARKET_PACKAGE))[name];
}
