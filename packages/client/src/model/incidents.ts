import type { WorkerIncident } from "@dekuper/protocol";

/**
 * Something that went wrong at a worker, even if the command succeeded. An entry without a name counts those that did not
 * fit into the list. Later releases may add kinds.
 */
export type Incident = WorkerIncident & { readonly rank: number };

interface RunShape {
  /** With more than one worker, the sentences say where each incident happened. */
  readonly workers?: number | undefined;
  /** True if the machine is kept, so that background processes live until its next run. */
  readonly isKept?: boolean | undefined;
}

const MAX_LISTED = 8;

/** Tells whether an incident proves that a command has not done all its work, whatever its exit code. */
export const isUnfinishedWork = (incident: Incident): boolean =>
  incident.kind === "memory-kill" ||
  incident.kind === "crash" ||
  (incident.kind === "not-run" && incident.isUnhandled === true) ||
  (incident.kind === "left-running" && incident.isWriting === true);

/** Describes a run's incidents in a few sentences. Those that several workers share appear once. */
export function describeIncidents(
  incidents: readonly Incident[],
  { workers = 1, isKept = false }: RunShape = {},
): string[] {
  const hasPeers = workers > 1 || incidents.some(({ rank }) => rank > 0);
  const where = (some: readonly Incident[]): string => {
    const ranks = [...new Set(some.map(({ rank }) => String(rank)))];
    return hasPeers ? ` on ${ranks.length > 1 ? "workers" : "worker"} ${formatList(ranks)}` : "";
  };
  const sentences: string[] = [];

  const kills = incidents.filter((one) => one.kind === "memory-kill");
  if (kills.length > 0)
    sentences.push(`The task ran out of memory${where(kills)}, and the kernel killed ${processesIn(kills)}.`);

  const ended = incidents.filter((one) => one.kind === "crash" || one.kind === "exit-blocked");
  for (const same of [...Map.groupBy(ended, (one) => describeEnd(one, "")).values()].slice(0, MAX_LISTED))
    if (same[0]) sentences.push(describeEnd(same[0], where(same)));

  const cut = incidents.filter((one) => one.kind === "save-killed");
  if (cut.length > 0)
    sentences.push(`The command was killed during its save${where(cut)}, which may be incomplete.`);

  const filled = incidents.filter((one) => one.kind === "shm-full");
  if (filled.length > 0) sentences.push(`The task ran out of shared memory (/dev/shm)${where(filled)}.`);

  const skipped = incidents.filter((one) => one.kind === "not-run");
  const lines = [...Map.groupBy(skipped, (one) => describeLine(one, "")).values()];
  for (const same of lines.slice(0, MAX_LISTED))
    if (same[0]) sentences.push(describeLine(same[0], where(same)));
  if (lines.length > MAX_LISTED) sentences.push("More lines could not run: see the log.");

  const left = incidents.filter((one) => one.kind === "left-running");
  if (left.length > 0) {
    const names = [...Map.groupBy(left, ({ command }) => (command ? `\`${command}\`` : "others")).keys()];
    const were = totalOf(left) === 1 ? "was" : "were";
    const fate = isKept ? "will be killed by the next run" : `${were} killed`;
    const doing = left.some(({ isWriting }) => isWriting) ? "writing" : "running";
    sentences.push(
      `${processesIn(left)} ${were} still ${doing}${where(left)} when the command ended, and ${fate}: ${formatList(names)}. ` +
        "To let background work finish, make the script `wait` for it.",
    );
  }
  return sentences;
}

function describeEnd(incident: Extract<Incident, { kind: "crash" | "exit-blocked" }>, where: string): string {
  const { command, exitCode, error, place, count } = incident;
  const program = command === undefined ? "A program" : `\`${command}\``;
  const cause = error ?? (exitCode && `exit code ${exitCode}`);
  if (incident.kind === "exit-blocked") {
    const outcome = cause ? `failed with ${cause}` : "finished";
    return `${program} had ${outcome}${where}, but could not exit and was ended.${place ? ` It waited at ${place}.` : ""}`;
  }
  const { script, line } = incident;
  const details = [count > 1 && ` ${count} times`, where, cause && ` with ${cause}`, place && ` at ${place}`];
  const caller = script === undefined ? "the command" : line ? `line ${line} of ${script}` : script;
  return `${program} failed${details.filter(Boolean).join("")}, and ${caller} ignored that.`;
}

function describeLine(
  { reason, program, path, script, line }: Extract<Incident, { kind: "not-run" }>,
  where: string,
): string {
  if (reason === "failed") return `A task of \`${program}\` failed${where}.`;
  if (program === undefined && path === undefined) return `More lines could not run${where}: see the log.`;
  const place =
    script === undefined ? "A line" : `${line === undefined ? "A line" : `Line ${line}`} of ${script}`;
  const causes = new Map([
    ["not-found", `\`${program}\` was not found`],
    ["not-executable", `\`${program}\` is not executable`],
    ["unsupported", `\`${program}\` is not supported`],
    ["no-path", `${path} could not be opened`],
    ["deleted-input", `the command had deleted or moved ${path} before its restart`],
  ]);
  return `${place} could not run${where}: ${causes.get(reason ?? "") ?? program ?? path}.`;
}

const totalOf = (some: readonly Incident[]): number => some.reduce((sum, { count }) => sum + count, 0);

const processesIn = (some: readonly Incident[]): string =>
  totalOf(some) === 1 ? "1 process" : `${totalOf(some)} processes`;

const formatList = (names: readonly string[]): string =>
  names.slice(0, MAX_LISTED).join(", ") +
  (names.length > MAX_LISTED ? ` and ${names.length - MAX_LISTED} more` : "");
