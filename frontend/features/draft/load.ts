import {
  findSavedWork,
  loadPickedTask,
  type PreparedTask,
  type Restoring,
  type ResumeFacts,
  resumeTask,
} from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Client } from "../market/client.ts";
import { allFilesOf, type Draft, TASK_FILE, taskFileOf } from "./draft.ts";
import { LEAST_SECRET, LEFT_OUT, secretNamesOf, withSecretsApart } from "./secrets.ts";

export type LoadedTask = PreparedTask & Restoring & { readonly resumed?: ResumeFacts };

/** Turns a draft into a task. It sends nothing of it to a provider. */
export async function loadDraft(
  client: Client,
  written: Draft,
  { trial, salt, signal }: { trial?: number | undefined; salt?: Hex | undefined; signal?: AbortSignal },
): Promise<LoadedTask> {
  const { market, store } = client;
  const draft = withSecretsApart(written);
  const file = taskFileOf(draft, trial);
  const env = Object.fromEntries(Object.entries(draft.secrets).filter(([, value]) => value !== ""));
  const names = secretNamesOf(file);
  const empty = file.envFile === undefined ? names.find((name) => !Object.hasOwn(env, name)) : undefined;
  if (empty !== undefined)
    throw new DekuperError("ENV_MISSING", `The secret ${empty} has no value.`, {
      hint: "Enter it under Secrets. Links and stored drafts hold none.",
    });
  const [cut] =
    Object.entries({ ...draft.texts, [TASK_FILE]: draft.yaml + draft.sweep }).find(([, text]) =>
      text.includes(LEFT_OUT),
    ) ?? [];
  if (cut !== undefined)
    throw new DekuperError("ENV_MISSING", `${cut} had a secret where it says ${LEFT_OUT}.`, {
      hint: "Add it under Secrets, and read it from that variable.",
    });

  const run = draft.resume && ((await store.load(draft.resume)) ?? (await market.run(draft.resume)));
  const saved = run && (await findSavedWork({ ...client, run, signal }));
  if (run && saved === undefined)
    throw new DekuperError(
      "INPUT_MISSING",
      "The earlier run's provider has nothing to go on from, or does not answer.",
      { hint: "Try again, or start from the beginning." },
    );
  const from = { file, files: allFilesOf(draft), env, project: taskFileOf(draft).name, runs: store };
  const loaded = await loadPickedTask({ ...client, ...from, salt: saved?.salt ?? salt, signal });
  const typed = names.filter((name) => (loaded.spec.env[name]?.length ?? 0) >= LEAST_SECRET);
  const task = { ...loaded, secrets: [...new Set([...(loaded.secrets ?? []), ...typed])] };
  if (saved === undefined) return task;
  // The same task can follow a run only once.
  const kin = new Set(
    (await store.readable()).flatMap(({ spec, taskId }) => (spec.salt === saved.salt ? taskId : [])),
  );
  const after = (await market.runs(client.key.account.address)).find(({ taskId }) => kin.has(taskId))?.taskId;
  const resumed = await resumeTask({ ...client, task, saved, after, signal });
  return { ...resumed.task, resumed: resumed.facts };
}
