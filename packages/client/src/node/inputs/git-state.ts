/** Observes which commit a task's files come from, and which of them differ from it. */

import { join, relative, sep } from "node:path";
import type { SourceFolder } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { GitState, WrittenTask } from "../../model/provenance.ts";
import { fieldsOf, openCheckout, unlessGitError } from "./git-head.ts";
import { findGitRoot } from "./git-settings.ts";

/** A record names this many changes, and counts the rest. */
const MAX_CHANGES = 100;
/** The fields before the path in each kind of line of `git status --porcelain=v2`. */
const STATUS_LINE = /^(?:1 (..)(?: \S+){6}|u (..)(?: \S+){8}|\?) (.*)$/s;

/** A checkout's status, before it is known which files are uploaded. */
export interface CheckoutStatus {
  readonly root: string;
  readonly lines: readonly string[];
}

/** Returns undefined outside a repository, and if git is missing or fails. */
export async function readCheckoutStatus(
  folder: string,
  signal?: AbortSignal,
): Promise<CheckoutStatus | undefined> {
  const root = await findGitRoot(folder);
  if (root === undefined) return undefined;
  const { withoutFilters } = openCheckout(root, signal);
  const options = ["--porcelain=v2", "--branch", "--no-ahead-behind", "--no-renames", "-unormal", "-z"];
  // Git would enter a submodule with that one's own filters.
  const status = await withoutFilters(["status", ...options, "--ignore-submodules=dirty"]).catch(
    unlessGitError,
  );
  return status === undefined ? undefined : { root, lines: fieldsOf(status) };
}

/** Returns nothing for a repository without a commit. A file that is not uploaded counts only if it was deleted. */
export function gitStateOf(
  { root, lines }: CheckoutStatus,
  { files }: SourceFolder,
): Pick<WrittenTask, "git" | "gitRoot"> {
  const header = (name: string) =>
    lines.find((line) => line.startsWith(`# ${name} `))?.slice(name.length + 3);
  const [commit = "", branch] = [header("branch.oid"), header("branch.head")];
  if (!/^[0-9a-f]+$/.test(commit)) return {};
  const kinds = new Map<string, GitState["changes"][number]["kind"]>();
  for (const line of lines) {
    const [, tracked, unmerged, path] = STATUS_LINE.exec(line) ?? [];
    const state = tracked ?? unmerged ?? "A";
    const kind = tracked?.includes("D") ? "deleted" : state.startsWith("A") ? "added" : "modified";
    if (path !== undefined && (kind !== "added" || !kinds.has(path)))
      kinds.set(path.replace(/\/$/, ""), kind);
  }
  const changes = new Map([...kinds].filter(([, kind]) => kind === "deleted"));
  for (const { onDisk } of kinds.size > changes.size ? files : []) {
    if (onDisk === undefined || !isWithin(onDisk, root)) continue;
    const path = pathInCheckout(root, onDisk);
    // Git names an untracked folder or a submodule, and not the files in it.
    const names = path.split("/");
    const kind = names.map((_, at) => kinds.get(names.slice(0, at + 1).join("/"))).findLast(Boolean);
    if (kind !== undefined) changes.set(path, kind === "deleted" ? "modified" : kind);
  }
  const listed = [...changes]
    .map(([path, kind]) => ({ path, kind }))
    .sort((one, other) => other.kind.localeCompare(one.kind) || (one.path < other.path ? -1 : 1));
  const git = {
    commit,
    ...(branch !== "(detached)" && { branch }),
    changes: listed.slice(0, MAX_CHANGES),
    changeCount: listed.length,
  };
  return { git, gitRoot: root };
}

export const pathInCheckout = (root: string, path: string): string =>
  relative(root, path).replaceAll(sep, "/");

/** Returns the difference between a commit and these files of its checkout, or no text if git fails. */
export async function readDiff(root: string, commit: string, files: readonly string[]): Promise<string> {
  if (files.length === 0) return "";
  const options = ["--no-ext-diff", "--no-textconv", "--no-color", "--no-renames", "--ignore-submodules"];
  const paths = files.map((path) => `:(literal)${path}`);
  const diff = ["diff", ...options, "--src-prefix=a/", "--dst-prefix=b/", commit, "--", ...paths];
  return (await openCheckout(root).withoutFilters(diff).catch(unlessGitError)) ?? "";
}

/** Returns a file as a commit has it, or undefined if the checkout lacks the commit or the commit the file. */
export async function readCommittedFile(
  root: string,
  commit: string,
  file: string,
): Promise<Buffer | undefined> {
  const blob = ["cat-file", "blob", `${commit}:${pathInCheckout(root, file)}`];
  const text = await openCheckout(root).git(blob, { encoding: "latin1" }).catch(unlessGitError);
  return text === undefined ? undefined : Buffer.from(text, "latin1");
}

export const fileInCheckout = (root: string, path: string): string => join(root, ...path.split("/"));
