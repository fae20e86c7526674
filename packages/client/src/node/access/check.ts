/** The loader's steps for a task's access: before it uses any login, whenever it finds more, and for the finished task. */

import { statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { Network, SourceFile, TaskFile, TaskWarning } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { SpendingKey } from "../../model/keys.ts";
import { NOT_ISOLATED } from "../../task/light-market.ts";
import { OwnKeyGuard } from "../../task/own-key.ts";
import type { EarlierRuns } from "../../task/sources/run-inputs.ts";
import type { PreparedTask } from "../../task/task.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import type { Env } from "../bucket/address.ts";
import type { FoundInputs } from "../inputs.ts";
import { rootOf } from "../repository.ts";
import { sourceFileFromDisk } from "../source-file.ts";
import { AccessGate, type AccessOptions } from "./gate.ts";
import { addressRequest, type LocalFacts, listAccess } from "./list.ts";
import { groupAccessOf, listAccessOfSeats } from "./roles.ts";
import { storedSecrets } from "./stored-keys.ts";

/** Lets the trials of a sweep share one reading of the endorsements. */
const VERDICT_MAX_AGE_MS = 10_000;

interface LoadingTask extends Pick<LocalFacts, "path" | "file" | "walked" | "envFiles"> {
  readonly network: Network;
  readonly key: SpendingKey;
  /** The values of all the task's variables. */
  readonly variables: Readonly<Record<string, string>>;
  readonly env?: Env | undefined;
  readonly runs?: Omit<EarlierRuns, "key"> | undefined;
  readonly access?: AccessOptions | undefined;
  readonly confirmAccess?: AccessOptions["confirmAccess"];
  /** Finds the local inputs of another seat of the task's group. */
  walk(file: TaskFile): Promise<LocalFacts["walked"]>;
}

interface CheckedAccess {
  /** The user's variables that are on the list. The task gets no others. */
  readonly shell: Env;
  beforeLogin(address: string): Promise<void>;
  /** Checks the inputs that were not on this machine, and the project that was chosen for the volumes. */
  finish(
    inputs: FoundInputs,
    project: { readonly name: string; readonly warnings: readonly TaskWarning[] } | undefined,
  ): Promise<void>;
  fieldsOf(
    task: PreparedTask,
    warnings: readonly TaskWarning[],
  ): Pick<PreparedTask, "access" | "choice" | "warnings">;
}

/** Asks or throws `NOT_ALLOWED` for what a task reaches, as far as this machine can tell by itself. */
export async function checkAccess(task: LoadingTask): Promise<CheckedAccess> {
  const { path, file, network, walked, runs, env: shell = {}, confirmAccess } = task;
  const options: AccessOptions = { confirmAccess, ...task.access };
  const { typed = {}, records } = options;
  const env = task.env ?? process.env;
  const guard = new OwnKeyGuard(
    [task.key, ...(runs?.otherKeys ?? []).map(({ key }) => key)],
    storedSecrets(env),
  );
  guard.checkTask({ ...file, env: task.variables });
  const project = rootOf(dirname(resolve(path)));
  await guard.checkFiles(filesOf(walked, project));

  const group = file.seatFiles && groupAccessOf(file.seatFiles);
  const gate = new AccessGate(path, project, env, options, group?.decisions);
  const isTrusted: LocalFacts["isTrusted"] = async (node) =>
    (await trustOf(runs ?? { market: { network } }).verdict(node, {}, VERDICT_MAX_AGE_MS)).isTrusted;
  const facts = { ...task, project, shell, typed, records, isTrusted };
  // The user approves all roles at once. The task's own gate lists only its own access, which limits its variables.
  await group?.once(async () =>
    new AccessGate(path, project, env, options, group.decisions).require(
      await listAccessOfSeats(facts, dirname(resolve(path)), task.walk),
    ),
  );
  await gate.require(await listAccess(facts));
  const names = gate.items.flatMap(({ kind, source }) =>
    kind === "variable" ? source : kind === "webhook" && source.startsWith("$") ? source.slice(1) : [],
  );
  return {
    shell: Object.fromEntries(names.map((name) => [name, shell[name]])),
    beforeLogin: (address) =>
      gate.require([addressRequest(address, typed) ?? { kind: "input", source: address }]),
    async finish({ files, commits }, chosen) {
      if (commits.length > 0 || walked.length === 0) await guard.checkFiles(files);
      if (chosen?.warnings.some(({ kind }) => kind === "project-shared"))
        await gate.require([{ kind: "project", source: chosen.name }]);
    },
    fieldsOf({ choice }, warnings) {
      const access = gate.items;
      const grants = access.flatMap(({ kind, grant }) => (kind === "node" ? grant : []));
      // A node that needed no approval is trusted only for as long as the user's policy says so.
      const isUnapproved =
        grants.includes("none") || (grants.includes("implied") && !grants.includes("approved"));
      return {
        access,
        choice: isUnapproved ? { ...choice, onlySource: "unapproved" } : choice,
        // The gate has dealt with this finding, and remembers an approval.
        warnings: warnings.filter(({ kind }) => kind !== NOT_ISOLATED),
      };
    },
  };
}

/** Yields the files to upload. It adds the excluded key files from outside the project, since the user must learn of such a reach. */
function* filesOf(inputs: LocalFacts["walked"], project: string): Generator<SourceFile> {
  for (const { entries, keyFiles = [] } of inputs) {
    for (const entry of entries) if (entry.kind === "file") yield entry.file;
    for (const path of keyFiles)
      if (!isWithin(path, project)) yield sourceFileFromDisk(path, path, statSync(path));
  }
}
