import type { LabCommand, Plugin } from "../../cli/src/plugin-api.ts";

/** The commands that a lab adds to `dekuper`. */
export const plugin: Plugin<LabCommand> = {
  "market create": async () => (await import("./founder/create.ts")).create,
  "market serve": async () => (await import("./founder/serve.ts")).serve,
  "market backup": async () => (await import("./founder/backup.ts")).backup,
  "market restore": async () => (await import("./founder/restore.ts")).restore,
  "market allow": async () => (await import("./founder/allow.ts")).allow,
  "market invite": async () => (await import("./membership/commands/invite.ts")).invite,
  "market members": async () => (await import("./membership/commands/members.ts")).members,
  "market remove": async () => (await import("./membership/commands/remove.ts")).remove,
  "market issue": async () => (await import("./membership/commands/issue.ts")).issue,
  "node join": async () => (await import("./workstation/join.ts")).join,
  "node leave": async () => (await import("./workstation/leave.ts")).leave,
  "node share": async () => (await import("./sharing/commands.ts")).share,
  "node unshare": async () => (await import("./sharing/commands.ts")).unshare,
  "node serve": async () => (await import("./workstation/serve.ts")).serve,
};
