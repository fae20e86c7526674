import { resolve } from "node:path";
import { ensureHubRepository } from "@dekuper/client/node/internal/results";
import { indexHostsOf } from "@dekuper/client/node/internal/tasks";
import { DekuperError } from "@dekuper/protocol";
import { exportTaskOf } from "@dekuper/tune/recipes";
import type { Handler } from "../../../context/handler.ts";
import type { RunFlags } from "../run.ts";
import { findTunedRun } from "./find-model.ts";
import { launch } from "./launch.ts";

interface ExportFlags
  extends RunFlags,
    Readonly<Partial<Record<"format" | "quantize" | "systemMessage" | "publish", string>>> {
  readonly public?: boolean;
}

function addressOf(repository: string): string {
  const [, name] =
    /^(?:hf:\/\/|https:\/\/huggingface\.co\/)?(\w[\w.-]*\/\w[\w.-]*)\/?$/.exec(repository) ?? [];
  if (name !== undefined && !name.startsWith("datasets/")) return `hf://${name}`;
  throw new DekuperError("USAGE", `--publish: got ${JSON.stringify(repository)}, expected ORG/NAME.`);
}

/** `dekuper export RUN`: turns the model that a run has tuned into files that other programs load. */
export const exportModel: Handler<ExportFlags> = async (context, [name = ""], flags) => {
  const { out, env, signal } = context;
  const {
    format,
    quantize,
    systemMessage,
    publish,
    public: isPublic = false,
    dryRun: isDryRun = false,
  } = flags;
  if (isPublic && publish === undefined) throw new DekuperError("USAGE", "--public goes with --publish.");
  const publishTo = publish === undefined ? undefined : addressOf(publish);
  const tuned = await findTunedRun(context, name, systemMessage);
  const order = { format, quantization: quantize, publishTo, indexHosts: await indexHostsOf(env) };
  const { task, files } = await exportTaskOf(tuned, order);
  const isNew =
    publishTo !== undefined && (await ensureHubRepository(publishTo, { isPublic, isDryRun, env, signal }));
  if (isNew)
    out.note(
      `${isDryRun ? "A launch creates" : "Created"} the ${isPublic ? "public" : "private"} repository ${publishTo}.`,
    );
  const { output: _, ...unpublished } = task;
  return launch(context, flags, {
    taskPath: resolve(`${task.name}.task.yaml`),
    words: ["export", tuned.typed],
    own: { format, quantize, "system-message": systemMessage, publish, public: isPublic },
    // A plan refuses a repository that does not exist.
    prepare: async () => ({ task: isNew && isDryRun ? unpublished : task, files }),
  });
};
