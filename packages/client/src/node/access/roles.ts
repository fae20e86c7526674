/** Lets the replicas of one launch share one question about what all their roles reach. */

import { isDekuperError, type TaskFile } from "@dekuper/protocol";
import { roleOf, withRole } from "../../task/roles.ts";
import { readEnvFiles } from "../env-files.ts";
import type { Decisions } from "./gate.ts";
import { type LocalFacts, listAccess } from "./list.ts";
import type { AccessRequest } from "./request.ts";

interface GroupAccess {
  readonly decisions: Decisions;
  /** Runs the first replica's check, and lets the others wait for it. */
  once(check: () => Promise<void>): Promise<void>;
}

/** The replicas from one call of `replicasOf` have the same `seatFiles`. */
const groups = new WeakMap<readonly TaskFile[], GroupAccess>();

export function groupAccessOf(seatFiles: readonly TaskFile[]): GroupAccess {
  let checked: Promise<void> | undefined;
  const group = groups.get(seatFiles) ?? {
    decisions: { last: Promise.resolve() },
    once: (check) =>
      (checked ??= check().catch((error: unknown) => {
        checked = undefined;
        throw error;
      })),
  };
  groups.set(seatFiles, group);
  return group;
}

/** Lists what all seats of a replica's group reach. `folder` is that of the task file. */
export async function listAccessOfSeats(
  facts: LocalFacts,
  folder: string,
  walk: (file: TaskFile) => Promise<LocalFacts["walked"]>,
): Promise<AccessRequest[]> {
  const { seatFiles = [] } = facts.file;
  const found = new Map<string | undefined, Pick<LocalFacts, "walked" | "envFiles">>([
    [roleOf(facts.file), facts],
  ]);
  const requests: AccessRequest[][] = [];
  for (const file of seatFiles)
    try {
      const { walked, envFiles } = found.get(roleOf(file)) ?? {
        walked: await walk({ ...file, seatFiles }),
        envFiles: await readEnvFiles(file, folder, facts.shell),
      };
      found.set(roleOf(file), { walked, envFiles });
      requests.push(await listAccess({ ...facts, file, walked, envFiles }));
    } catch (error) {
      throw isDekuperError(error) ? withRole(error, file) : error;
    }
  return requests.flat();
}
