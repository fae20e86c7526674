import type { TaskWarning } from "@dekuper/protocol";
import {
  formatMiB,
  formatSeconds,
  graceOf,
  inTaskFile,
  type Message,
  msg,
  SIZE_FIELDS,
  SIZE_KINDS,
  setting,
  subject,
  type TaskSpec,
  taskWarning,
  type WorkerSize,
} from "@dekuper/protocol";
import type { FoundOffer } from "../model/offer.ts";
import type { Sizing } from "../model/sizing.ts";

const listFormat = new Intl.ListFormat("en");

/** Formats resource amounts in task file syntax, such as `memory: 8Gi`. */
const formatResourceSettings = (size: Partial<WorkerSize>, kinds: readonly (keyof WorkerSize)[]): Message =>
  listFormat.formatToParts(kinds).map(({ type, value }) => {
    if (type === "literal") return value;
    const kind = value as keyof WorkerSize;
    const amount = kind === "vCpus" ? `${size[kind] ?? 0}` : formatMiB(size[kind] ?? 0);
    return setting(SIZE_FIELDS[kind], `\`${SIZE_FIELDS[kind]}: ${amount}\``, [amount]);
  });

/** Describes amounts in plain words, because they may be defaults that the user never wrote. */
const describeSize = (size: WorkerSize, kinds: readonly (keyof WorkerSize)[]): string =>
  listFormat.format(
    kinds.map((kind) =>
      kind === "vCpus" ? `${size.vCpus} vCPUs` : `${formatMiB(size[kind])} of ${SIZE_FIELDS[kind]}`,
    ),
  );

/** Warns if a task fits a provider's machines poorly: it pays for extra GPUs, gets few resources, or needs a newer driver. */
export function fitWarnings(
  { spec, sizing }: { readonly spec: TaskSpec; readonly sizing?: Sizing | undefined },
  { provider, fit }: Pick<FoundOffer, "provider" | "fit">,
): TaskWarning[] {
  if (fit === undefined) return [];
  const { size, cramped, oldCuda, excess } = fit;
  const { gpus } = spec.resources;
  const warnings: TaskWarning[] = [];
  const dear = SIZE_KINDS.filter((kind) => (excess?.within[kind] ?? 0) > 0);
  if (excess !== undefined && dear.length > 0) {
    const paid = Number(excess.gpus.toFixed(2));
    const charge =
      gpus === 0
        ? `gets no GPU, but blocks and pays for ${paid} GPUs at ${provider}`
        : `pays for ${paid} GPUs at ${provider}, not ${gpus}`;
    // A recipe sizes the worker for its model, which may not fit into less.
    const advice =
      spec.env.RECIPE && spec.env.DATA_VERSION
        ? "The price includes this."
        : msg`Up to ${formatResourceSettings(excess.within, dear)} ${gpus === 0 ? "pays for one" : "costs the list price"}.`;
    warnings.push(
      taskWarning("raised-price", msg`A worker with ${describeSize(size, dear)} ${charge}. ${advice}`),
    );
  }
  const open = SIZE_KINDS.filter((kind) => sizing?.open[kind] !== undefined);
  if (cramped === "limit")
    warnings.push(
      taskWarning(
        "small-machine",
        msg`${inTaskFile("`rate`")} or ${setting("budget")} leaves only ${formatResourceSettings(size, ["vCpus"])} for ${gpus === 1 ? "the GPU, which" : `${gpus} GPUs, which`} may wait for data.`,
      ),
    );
  else if (cramped !== undefined)
    warnings.push(
      taskWarning(
        "small-machine",
        msg`${provider} has room for only ${formatResourceSettings(size, open)}. Set what the task needs, so that no provider gives less.`,
      ),
    );
  if (oldCuda !== undefined)
    warnings.push(
      taskWarning(
        "old-driver",
        msg`${subject("image")}it needs a driver for CUDA ${sizing?.cuda}, and ${provider} has ${oldCuda}. If torch then sees no GPU, the run ends.`,
      ),
    );
  return warnings;
}

/** Warns if a preemption would not leave the task the time that it asks for to save. */
export function shortNoticeWarnings(
  spec: TaskSpec,
  { provider, interruptible }: Pick<FoundOffer, "provider" | "interruptible">,
): TaskWarning[] {
  if (interruptible === undefined || graceOf(spec) < interruptible.noticeSeconds) return [];
  const [notice, grace] = [formatSeconds(interruptible.noticeSeconds), formatSeconds(graceOf(spec))];
  const message = `${provider} gives ${notice} of notice, and the task's \`grace\` is ${grace}. If saving and copying take longer than the notice, a preempted run resumes from an earlier checkpoint.`;
  return [{ kind: "short-notice", message }];
}
