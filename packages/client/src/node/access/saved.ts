import { dirname, resolve } from "node:path";
import { isRemote, type TaskFile } from "@dekuper/protocol";
import type { Env } from "../bucket/address.ts";
import { namedPathOf } from "../inputs/named.ts";
import { walkLocalInputs } from "../inputs.ts";
import { realFolder, rootOf } from "../repository.ts";
import { addApprovals } from "./approvals.ts";
import { addressRequest } from "./list.ts";
import { outsidePaths, ownPathTest } from "./paths.ts";
import type { AccessRequest, TypedAccess } from "./request.ts";

/**
 * Approves what the user has typed and Dekuper has saved in the task file at `path`, so that the file does not ask for it.
 * The file's header cannot serve as proof, because anybody can compute its checksum.
 */
export async function approveSavedAccess(
  path: string,
  file: TaskFile,
  typed: TypedAccess,
  env: Env,
): Promise<void> {
  const folder = dirname(resolve(path));
  const project = rootOf(folder);
  const isOwn = ownPathTest(project);
  const { inputs = [] } = file;
  const paths = [...(typed.inputs ?? []), ...(typed.inferred?.inputs ?? [])];
  const outside = inputs.filter(({ from }) => {
    const named = namedPathOf(from, folder);
    return !isRemote(from) && paths.includes(named) && !isOwn(realFolder(named), true);
  });
  const { walked } = await walkLocalInputs({ ...file, inputs: outside }, folder, path);
  const found = [
    ...outsidePaths(walked, project, typed),
    ...inputs.flatMap(({ from }) => addressRequest(from, typed) ?? []),
  ];
  const named: AccessRequest[] = (typed.variables ?? []).map((source) => ({ kind: "variable", source }));
  if (typed.after !== undefined) named.push({ kind: "run", source: typed.after });
  addApprovals(project, [...found.filter(({ grant }) => grant === "typed"), ...named], env);
}
