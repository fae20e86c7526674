/** Stores the answers that a test's user has given earlier, for tests that are about something else. */

import { hash } from "node:crypto";
import { dirname, isAbsolute } from "node:path";
import { type Network, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { registryOf } from "@dekuper/protocol/node";
import { getAddress, isAddress } from "viem";
import { addApprovals } from "../../packages/client/src/node/access/approvals.ts";
import { addressRequest } from "../../packages/client/src/node/access/list.ts";
import type { AccessRequest } from "../../packages/client/src/node/access/request.ts";
import { realFolder, rootOf } from "../../packages/client/src/node/repository.ts";
import { runsFolder } from "../../packages/client/src/node/state-folder.ts";
import { readUserTrust, writeUserTrust } from "../../packages/client/src/node/trust-file.ts";

/** Lets any node run the tasks of this state folder's user, on a market without a trust policy. Returns the folder. */
export function acceptStrangers(stateDir: string, network: Network): string {
  const folder = runsFolder(stateDir, network);
  writeUserTrust(folder, { ...readUserTrust(folder), acceptsStrangers: true });
  return stateDir;
}

function requestsOf(file: TaskFile): AccessRequest[] {
  const { env = {}, inputs = [], only = [], notify, login, image = "" } = file;
  const named = {
    variable: Array.isArray(env)
      ? env.filter((entry) => !entry.includes("="))
      : Object.keys(env).filter((name) => env[name] === null),
    path: inputs.flatMap(({ from }) => (isAbsolute(from) ? realFolder(from) : [])),
    node: only.flatMap((node) => (isAddress(node, { strict: false }) ? getAddress(node) : [])),
    registry: login ? registryOf(image) : [],
    run: file.after ?? [],
    project: file.project ?? [],
    output: file.output?.to ?? [],
    checkpoints: file.checkpoints ?? [],
  };
  const host = URL.parse(notify ?? "")?.host;
  return [
    ...Object.entries(named).flatMap(([kind, sources]) =>
      [sources].flat().map((source) => ({ kind: kind as keyof typeof named, source })),
    ),
    ...inputs.flatMap(({ from }) => addressRequest(from, {}) ?? []),
    ...(notify && host ? [{ kind: "webhook" as const, source: host, digest: hash("sha256", notify) }] : []),
  ];
}

/** Approves what these fields of the task file at `path` name. Unlike `dekuper approve`, it needs no market and no process. */
export function approveTask(stateDir: string, path: string, fields: object): void {
  const { roles = {}, ...shared } = fields as { readonly roles?: Readonly<Record<string, object>> };
  for (const own of [{}, ...Object.values(roles)]) {
    // A role's resources may be partial, and name no access anyway.
    const resources = { duration: "1m" };
    const merged = { command: "true", ...shared, ...own, resources };
    const { replicas: _, duration: _duration, ...task }: Record<string, unknown> = merged;
    let file: TaskFile;
    try {
      file = parseTaskFile(JSON.stringify(task), "task.yaml", "task");
    } catch {
      continue; // the test is about an invalid file
    }
    addApprovals(rootOf(dirname(path)), requestsOf(file), { DEKUPER_STATE: stateDir });
  }
}
