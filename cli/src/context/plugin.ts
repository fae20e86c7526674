/** The commands whose handlers another package provides. */
import type { HandlerLoader } from "./handler.ts";

export type LabCommand =
  | `market ${"create" | "serve" | "backup" | "restore" | "allow" | "invite" | "members" | "remove" | "issue"}`
  | `node ${"join" | "leave" | "serve" | "share" | "unshare"}`;

export type LocalMarketCommand = "start" | "up" | "down" | "demo" | "status";

export type Plugin<Command extends string> = Readonly<Record<Command, HandlerLoader>>;
