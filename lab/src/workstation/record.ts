/** `workstation.json`: what a join has decided. It is written first and deleted last, so a join or a leave can always continue. */
import { existsSync, readFileSync } from "node:fs";
import { DekuperError, tryParseJson } from "@dekuper/protocol";
import { z } from "zod";
import { type WorkstationFiles, writePrivateFile } from "../../../cli/src/plugin-api.ts";

const flagsSchema = z
  .object({ name: z.string(), address: z.string(), gpuRate: z.string(), cpuRate: z.string() })
  .partial();
export type SettingFlags = z.infer<typeof flagsSchema>;

const recordSchema = z.looseObject({
  version: z.literal(1),
  /** Until it has been redeemed. */
  invitation: z.string().optional(),
  /** Until they are in node.yaml. */
  flags: flagsSchema.optional(),
  /** The owner's cluster. Without it, the service runs the embedded one. */
  kubeconfig: z.string().optional(),
  reserve: z.object({ memoryBytes: z.int().min(0), diskBytes: z.int().min(0) }),
  /** What the machine had when it joined. After a boot, the service waits a while for these. */
  expects: z.object({ gpus: z.boolean(), internet: z.boolean() }),
  /** The service's variables. A proxy's URL may have a password, and every account can read a unit. */
  env: z.record(z.string(), z.string()),
});
export type WorkstationRecord = z.infer<typeof recordSchema>;

const SERVICE_VARIABLES =
  /^(DEKUPER_(ORACLE_\w+|REAL_GPUS|DEBIAN_MIRROR)|(https?|no)_proxy|GO(PROXY|PATH|CACHE|MODCACHE))$/i;

/** Returns the variables that the service needs. An empty one drops that of an earlier join. */
export function serviceVariables(env: NodeJS.ProcessEnv): Record<string, string> {
  const names = Object.keys(env).filter((name) => SERVICE_VARIABLES.test(name) && env[name]);
  return Object.fromEntries(names.map((name) => [name, env[name] ?? ""]));
}

export function readRecord({ record: path }: WorkstationFiles): WorkstationRecord | undefined {
  if (!existsSync(path)) return undefined;
  const parsed = recordSchema.safeParse(tryParseJson(readFileSync(path, "utf8")));
  if (parsed.success) return parsed.data;
  throw new DekuperError("CONFIG_INVALID", `${path} is damaged, or from a newer release.`, {
    details: { key: parsed.error.issues[0]?.path.join(".") ?? "" },
    hint: "Correct it, or update the clone.",
  });
}

export function writeRecord(files: WorkstationFiles, record: WorkstationRecord): void {
  writePrivateFile(files.record, `${JSON.stringify(record, undefined, 2)}\n`);
}

export const notJoined = (): DekuperError =>
  new DekuperError("NOT_FOUND", "This machine has not joined a lab.", {
    hint: "Ask the founder for an invitation, and run `sudo dekuper node join INVITATION`.",
  });
