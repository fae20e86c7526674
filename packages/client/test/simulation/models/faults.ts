import type { Patch } from "../patches.ts";

/** Faults that releases had, put back into today's source. Some history must expose each. */
export const MODEL_FAULTS: Readonly<Record<string, Patch | readonly Patch[]>> = {
  "a success's checkpoint is not part of its result": {
    file: "client/src/run/steps/finish.ts",
    from: "destination !== undefined && isFinishedWork(fetched)",
    to: "false",
  },
  "checkpoints expire with the logs": {
    file: "client/src/node/local-copies.ts",
    from: "hasCheckpoint ? paths.slice(1) : paths",
    to: "paths",
  },
  "any resume supersedes the save that it started from": {
    file: "client/src/run/superseded.ts",
    from: "!continues(stored, before)",
    to: "stored.name !== before.name",
  },
  "a resume overwrites the success in its folder": {
    file: "client/src/node/folder-sink.ts",
    from: "await this.retainSuccess();",
    to: "",
  },
  "a name means another project's run": [
    {
      file: "client/src/run/projects.ts",
      from: "!hasDerivedName(record) || !isOtherProject(origin, here)",
      to: "true",
    },
    { file: "client/src/run/deletion/targets.ts", from: "!deleted.some(isMeant)", to: "true" },
  ],
};
