import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DekuperError, type Envelope, tryParseJson } from "@dekuper/protocol";
import { z } from "zod";
import { isLabController } from "../../cluster/lab-controller.ts";
import { writeStateFile } from "../../storage/state-folder/state-file.ts";

const drainSchema = z.object({
  /** The deadline at which running commands are stopped, as a Unix time. Without one, they run to completion. */
  by: z.int().min(0).optional(),
  /** Whether the deadline also applies to a lab's controllers. */
  endsControllers: z.boolean().optional(),
});
/**
 * The provider's request to stop taking orders. It is a file in the state folder, so it survives restarts and needs no
 * open port.
 */
export type Drain = z.output<typeof drainSchema>;

/**
 * Returns when a drain stops a task. A lab's controller is spared, because it uses no GPU, and has to resume the run that the
 * same drain stops.
 */
export const drainDeadlineOf = (drain: Drain | undefined, envelope: Envelope): number | undefined =>
  isLabController(envelope) && !drain?.endsControllers ? undefined : drain?.by;

const drainFilePath = (stateDir: string): string => join(stateDir, "drain.json");

/** Returns the drain request, if there is one. An unreadable file counts as a drain without a deadline, so it stops no run. */
export function readDrain(stateDir: string): Drain | undefined {
  if (!existsSync(drainFilePath(stateDir))) return undefined;
  try {
    return drainSchema.parse(tryParseJson(readFileSync(drainFilePath(stateDir), "utf8")));
  } catch {
    return {};
  }
}

/** Drains a node, or resumes selling if `drain` is undefined. Throws `NOT_FOUND` if the node has never run here. */
export function writeDrain(stateDir: string, drain: Drain | undefined): void {
  if (!existsSync(stateDir))
    throw new DekuperError("NOT_FOUND", `The node has never run here: there is no ${stateDir}.`, {
      hint: "Run this command where the daemon runs.",
    });
  writeStateFile(drainFilePath(stateDir), drain);
}
