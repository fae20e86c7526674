/** Warnings about risks to a run's saved work and money, derived from its providers' statuses. */

import {
  describeThrottling,
  formatBytes,
  formatSeconds,
  joinAlerts,
  MAX_LONG_GRACE_SECONDS,
  type Message,
  msg,
  onCommandLine,
  overdueWarning,
  plainText,
  type RunStatus,
} from "@dekuper/protocol";
import { describeRestartCause } from "../../model/restart-cause.ts";
import type { KnownRun, OrderedLease } from "../../model/run.ts";
import { detectProgressReset } from "../../model/steps.ts";

/** Suggested commands use the run's id, because its name may refer to a newer run by the time the user types it. */
const shortRunId = ({ taskId }: KnownRun): string => taskId.slice(0, 10);

/** Warns if a site's script restarted from scratch even though it had saved its progress. */
export function restartedFromScratchWarning(
  run: KnownRun,
  site: number,
  status: RunStatus,
): Message | undefined {
  const { checkpoint, output }: Partial<OrderedLease> = run.leases[site] ?? {};
  const setback = (status.earlier ?? checkpoint ?? output) && detectProgressReset(run, site, status);
  if (setback === undefined) return undefined;
  const id = shortRunId(run);
  const mend =
    run.spec?.restartCommand === undefined
      ? "If the script loads only on request, name its arguments in the task file, as in `onRestart: --resume last.pt`."
      : "Check that the task file's `onRestart` makes the script load it.";
  const fetch = onCommandLine(`: \`dekuper fetch ${id} --earlier\` gets it`);
  const resume = onCommandLine(
    ` After a stop, \`dekuper run TASK --resume ${id} --earlier\` resumes from that save.`,
  );
  return msg`The steps began again at ${setback.first}, but the run had reached step ${setback.reached}. What it had saved by then is kept${fetch}. ${mend}${resume}`;
}

/** Warns that a provider's disk is full. A move needs that disk too, so it cannot be the first suggestion. */
export function providerDiskWarning(run: KnownRun, { isDiskFull }: RunStatus): Message | undefined {
  if (!isDiskFull) return undefined;
  const id = shortRunId(run);
  return [
    "The provider's disk is full, so it takes no copy of what the run saves. The pods keep their files",
    onCommandLine(
      `, and \`dekuper cp ${id}:PATH .\` gets them from there. Once there is room, \`dekuper move ${id}\` leaves this provider. ` +
        `To leave it now and go back to the last copy: \`dekuper stop ${id} --now\`, and run the task with --resume`,
      ". Once there is room, the run can change providers",
    ),
    ". If the script rewrites its inputs, set `storage` to hold both versions, so that providers reserve the space.",
  ];
}

/** Warns that an eviction would not leave the provider enough time to copy the script's last save. */
export function slowCopyWarning({ slowCopy, phase }: RunStatus): string | undefined {
  if (slowCopy === undefined || phase !== "running") return undefined;
  const { seconds, limitSeconds, isNotice } = slowCopy;
  // The script has to save within that time too.
  const minutes = Math.ceil(Math.min(2 * seconds, MAX_LONG_GRACE_SECONDS) / 60);
  const [limit, remedy] = isNotice
    ? ["the provider's notice is", "use a provider that gives more notice"]
    : ["an eviction leaves", `set \`grace: ${minutes}m\` in the task file`];
  return (
    `Copying a snapshot took ${formatSeconds(seconds)}, but ${limit} only ${formatSeconds(limitSeconds)}, so a last save of that size would be lost. ` +
    `Save regularly, and for the next run, ${remedy} or list unneeded files in \`output.exclude\`.`
  );
}

export const UNUSED_GPU_WARNING =
  "The steps advance, but the GPU has not been used, so the script probably trains on the CPU. " +
  "Check that its framework is installed with CUDA support, and that the model is on the GPU.";

/** Warns of one site's throttled GPUs, with one message for each cause. */
export function throttlingWarningsOf(
  { throttledGpus = [], workers }: RunStatus,
  site: number,
): Map<string, string> {
  const warnings = new Map<string, string>();
  for (const { rank, ...throttling } of throttledGpus) {
    if (warnings.has(throttling.cause)) continue;
    const hasOthers = throttledGpus.some((other) => other.cause === throttling.cause && other.rank !== rank);
    warnings.set(
      throttling.cause,
      `${describeThrottling(throttling, `worker-${site * workers.length + rank}`)}. ` +
        `${hasOthers ? "Other workers are affected too. " : ""}The run continues at the same price, but may be slower.`,
    );
  }
  return warnings;
}

/** Warns of a run's throttled GPUs. `statuses` is indexed by site. */
export const throttledGpuWarnings = (statuses: readonly (RunStatus | undefined)[] = []): string[] =>
  statuses.flatMap((status, site) => (status ? [...throttlingWarningsOf(status, site).values()] : []));

/** Returns a run's current warnings, each with its kind of notice. `statuses` is indexed by site. */
export function warningsOfSites(
  run: KnownRun,
  statuses: readonly (RunStatus | undefined)[],
): { readonly kind: string; readonly message: string }[] {
  const kinds = new Map<string | undefined, string>();
  for (const { kind, message } of joinAlerts(statuses.flatMap((status) => status?.alerts ?? [])))
    kinds.set(message, kind);
  const textOf = (message: Message | undefined): string | undefined => message && plainText(message);
  for (const [site, status] of statuses.entries()) {
    if (status === undefined) continue;
    kinds.set(textOf(restartedFromScratchWarning(run, site, status)), "began-again");
    kinds.set(textOf(providerDiskWarning(run, status)), "provider-disk-full");
    kinds.set(overdueWarning(status, Date.now() / 1000), "snapshot-overdue");
    kinds.set(slowCopyWarning(status), "slow-copy");
    if (status.isGpuUnused) kinds.set(UNUSED_GPU_WARNING, "gpu-unused");
  }
  for (const message of throttledGpuWarnings(statuses)) kinds.set(message, "gpu-throttled");
  return [...kinds].flatMap(([message, kind]) => (message === undefined ? [] : { kind, message }));
}

export const largeCheckpointWarning = (bytes: number): string =>
  `This machine copies each checkpoint of ${formatBytes(bytes)}, so that the run can outlive its provider, and keeps the last two. ` +
  "With `checkpoints: s3://…` in the task file, they go to your bucket instead.";

export const LOCAL_DISK_REMEDY: Message = [
  "The run continues, but until there is room, a lost provider would cost all work since the last copy. ",
  onCommandLine(
    "Free some space: `dekuper copies` shows and clears what this machine keeps of other runs.",
    "Free some space.",
  ),
];

export const CONTROLLER_DISK_REMEDY: Message = [
  "The run continues, but a lost provider would cost all work since the last copy. Stop it, and resume with a larger ",
  onCommandLine("--controller-disk, or with a bucket in `checkpoints`.", "disk for its controller."),
];

type AttemptStatus = Pick<RunStatus, "phase" | "attempt" | "attempts" | "checkpoint" | "output">;

/** Says why a new attempt began, and what its workers resume from. `before` is the last status of the previous attempt. */
export function describeRestart(
  lease: Partial<Pick<OrderedLease, "checkpoint" | "output">>,
  before: AttemptStatus,
  now: AttemptStatus,
): string {
  // If `before` was taken between the attempts, ignore anything newer, because the new attempt may have written it.
  const seen = before.phase === "running" ? [lease, before, now] : [lease, before];
  const hasCheckpoint = seen.some(({ checkpoint }) => checkpoint !== undefined);
  const hasFiles = seen.some(({ output }) => output !== undefined);
  const from = hasCheckpoint ? "the last checkpoint" : hasFiles ? "their saved files" : "the beginning";
  const { restart } = now.attempts?.at(-2) ?? {};
  return `${restart ? `${describeRestartCause(restart)} ` : ""}All workers start again from ${from}: attempt ${now.attempt}.`;
}
