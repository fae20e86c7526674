import { normalizePath } from "@dekuper/project/files";
import { DekuperError, decodeFile, type TaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Market } from "../../chain/market.ts";
import { locateVolumes } from "../../data/volumes/project.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { RunStore } from "../../model/run.ts";
import { parseEnvFiles } from "../../task/env/env-files.ts";
import { variablesOf } from "../../task/env/task-variables.ts";
import type { PickedFile } from "../../task/inputs/picked-folder.ts";
import { OwnKeyGuard } from "../../task/own-key.ts";
import { layOutPicked, notPickedError } from "../../task/picked-inputs.ts";
import { earlierRunSource } from "../../task/sources/earlier-run.ts";
import { hubSource } from "../../task/sources/hub.ts";
import { pinInputs } from "../../task/sources/pin.ts";
import { webSource } from "../../task/sources/web.ts";
import { type PreparedTask, prepareTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";
import { readLabFolders } from "./lab-folders.ts";
import { resolveImageAtNodes } from "./resolve-image.ts";

/** Lists the local credentials that a task needs, such as `AWS`. None of them is available in a browser. */
export function loginsOf({ login, inputs = [], output, checkpoints }: TaskFile): string[] {
  const has = (scheme: string): boolean => inputs.some(({ from }) => from.startsWith(scheme));
  const needs = {
    git: has("git+"),
    AWS: has("s3:") || checkpoints !== undefined || /^s3:/i.test(output?.to ?? ""),
    "Hugging Face": /^hf:/i.test(output?.to ?? ""),
    Docker: login === true,
  };
  return Object.entries(needs).flatMap(([name, isNeeded]) => (isNeeded ? [name] : []));
}

/**
 * The browser's equivalent of `loadTask`. Throws `USAGE` if the task needs local credentials: see `loginsOf`.
 * Throws `NOT_ALLOWED` if it contains the user's spending key.
 */
export async function loadPickedTask(from: {
  readonly file: TaskFile;
  /** The files in the task file's folder. */
  readonly files: readonly PickedFile[];
  /** The paths that `choosePicked` has excluded. The launch stops if the code reads one. */
  readonly leftOut?: readonly string[] | undefined;
  /** Values for the variables that the task's `env` lists without a value. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly market: Market;
  readonly links: PeerConnections;
  readonly key: SpendingKey;
  /** @internal */
  readonly otherKeys?: readonly Signer[] | undefined;
  readonly runs?: Pick<RunStore, "all"> | undefined;
  /** Default: the task's name. */
  readonly project?: string | undefined;
  /** Lets strangers resolve the image's tag. */
  readonly trust?: "anyone" | undefined;
  readonly salt?: Hex | undefined;
  readonly signal?: AbortSignal | undefined;
}): Promise<PreparedTask> {
  const { file, files, env = {}, market, key, project = file.name, salt, signal } = from;
  const [login] = loginsOf(file);
  if (login !== undefined)
    throw new DekuperError("USAGE", `The task needs your login for ${login}.`, {
      hint: "Order it with `dekuper run`.",
    });
  const textOf = async (name: string): Promise<string> => {
    const picked = files.find(({ path }) => path === normalizePath(name));
    if (picked === undefined) throw notPickedError("envFile", name);
    return decodeFile(new Uint8Array(await picked.blob.arrayBuffer()), name, "TASK_FILE_INVALID");
  };
  const envFiles = await parseEnvFiles(file, textOf, env);
  const whole = { ...file, env: variablesOf(file, env, envFiles) };
  const guard = new OwnKeyGuard([key, ...(from.otherKeys ?? []).map((other) => other.key)]);
  guard.checkTask(whole);
  const [image, token, { remoteInputs, remoteBytes, runInputs }] = await Promise.all([
    resolveImageAtNodes(from),
    market.token(),
    pinInputs([hubSource, earlierRunSource, webSource], { file: whole, env, runs: from, signal }),
  ]);
  const elsewhere = [...remoteInputs, ...runInputs.inputs].map(({ to }) => to);
  const { warnings, ...inputs } = await layOutPicked(whole, files, elsewhere, from.leftOut);
  await guard.checkFiles(inputs.files);
  const { network } = market;
  const task = await prepareTask({
    file,
    network,
    token,
    key,
    env,
    envFiles,
    image,
    inputs,
    remoteInputs,
    remoteBytes,
    runInputs,
    project,
    salt,
    lab: await readLabFolders(from),
  });
  return { ...(await locateVolumes(task, from)), warnings: [...(task.warnings ?? []), ...warnings] };
}
