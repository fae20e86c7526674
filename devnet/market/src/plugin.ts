import type { LocalMarketCommand, Plugin } from "../../../cli/src/plugin-api.ts";

/** The commands that the local market adds to `dekuper`. */
export const plugin: Plugin<LocalMarketCommand> = {
  start: async () => (await import("./commands.ts")).startUntilInterrupted,
  up: async () => (await import("./commands.ts")).up,
  down: async () => (await import("./commands.ts")).down,
  demo: async () => (await import("./commands.ts")).demo,
  status: async () => (await import("./status.ts")).status,
};
