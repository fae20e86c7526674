import type { Entry } from "./run.ts";

/** The local market builds on the command, and exists only in the repository. So the command finds it by name, like a plug-in. */
export const LOCAL_MARKET = "@dekuper/devnet";

/** Loads one of the commands that the local market implements. */
export function fromLocalMarket(
  name: "startUntilInterrupted" | "up" | "down" | "demo" | "status",
): Entry["load"] {
  return async () => (await import(LOCAL_MARKET))[name];
}
