/** Stores what the user has approved for each project. It lies in the state folder, so a repository cannot bring its own. */

import { hash } from "node:crypto";
import { globSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { isWithin } from "@dekuper/protocol/host";
import type { RecordFormat } from "../../model/record-format.ts";
import type { Env } from "../bucket/address.ts";
import { tryReadRecord, writeRecord } from "../record-file.ts";
import { repositoryOf } from "../repository.ts";
import { stateFolder } from "../state-folder.ts";
import { type AccessRequest, keyOf } from "./request.ts";

type ApprovedItem = Pick<AccessRequest, "kind" | "source" | "digest">;

export interface Approval {
  /** The real path of the project's root. */
  readonly project: string;
  /** The remote tells the project from another that takes its place. Without one, its folder and its `.git` do. */
  readonly remote?: string | undefined;
  readonly folderId: string;
  readonly gitId?: string | undefined;
  readonly items: readonly ApprovedItem[];
}

const APPROVAL_FORMAT: RecordFormat<Approval> = {
  name: "approval of a project's access",
  version: 1,
  fields: { project: "string", folderId: "string", gitId: "string?", remote: "string?", items: "array" },
};

const approvalsFolder = (env: Env): string => join(stateFolder(env), "approvals");
const approvalFile = (project: string, env: Env): string =>
  join(approvalsFolder(env), `${hash("sha256", project)}.json`);

type Identity = Pick<Approval, "remote" | "folderId" | "gitId">;

function fileIdOf(path: string): string {
  const facts = statSync(path, { bigint: true, throwIfNoEntry: false });
  return facts === undefined ? "none" : `${facts.ino}-${facts.birthtimeNs}`;
}

const identityOf = (project: string): Identity => ({
  remote: repositoryOf(project).remote,
  folderId: fileIdOf(project),
  gitId: fileIdOf(join(project, ".git")),
});

/** A fresh clone of the same remote is the same project, as in a CI job. */
const isSameProject = (stored: Identity, now: Identity): boolean =>
  stored.remote === now.remote &&
  (now.remote !== undefined ||
    (stored.folderId === now.folderId && (stored.gitId ?? now.gitId) === now.gitId));

/** Returns nothing for a file that is damaged or too new, or whose project has been replaced by another. */
function readApproval(path: string): Approval | undefined {
  const stored = tryReadRecord(APPROVAL_FORMAT, path);
  if (stored === undefined || !isSameProject(stored, identityOf(stored.project))) return undefined;
  return { ...stored, items: stored.items.filter((item) => typeof item?.source === "string") };
}

/** Returns a test for what is approved. A folder covers what its upload would contain, which excludes credentials. */
export function approvalTest(project: string, env: Env): (request: AccessRequest) => boolean {
  const items = readApproval(approvalFile(project, env))?.items ?? [];
  const keys = new Set(items.map(keyOf));
  const folders = items.flatMap(({ kind, source }) => (kind === "path" ? source : []));
  return (request) =>
    keys.has(keyOf(request)) ||
    (request.kind === "path" &&
      !request.isCredential &&
      folders.some(
        (folder) => isWithin(request.source, folder) && !/[/\\]\./.test(request.source.slice(folder.length)),
      ));
}

export function addApprovals(project: string, requests: readonly AccessRequest[], env: Env): void {
  if (requests.length === 0) return;
  const path = approvalFile(project, env);
  const added = requests.map(({ kind, source, digest }) => ({ kind, source, ...(digest && { digest }) }));
  const items = new Map([...(readApproval(path)?.items ?? []), ...added].map((item) => [keyOf(item), item]));
  writeRecord(APPROVAL_FORMAT, path, { project, ...identityOf(project), items: [...items.values()] });
}

export function listApprovals(env: Env): Approval[] {
  const folder = approvalsFolder(env);
  return globSync("*.json", { cwd: folder })
    .flatMap((name) => readApproval(join(folder, name)) ?? [])
    .sort((one, other) => one.project.localeCompare(other.project));
}

/** Forgets a project's approvals, and returns them. */
export function revokeApprovals(project: string, env: Env): readonly ApprovedItem[] {
  const path = approvalFile(project, env);
  const items = readApproval(path)?.items ?? [];
  rmSync(path, { force: true });
  return items;
}
