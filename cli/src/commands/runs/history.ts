import type { RunOverview } from "@dekuper/client";
import { describeGoodput, type Goodput, goodputOf } from "@dekuper/client/internal/progress";
import type { Run } from "@dekuper/client/internal/runs";
import { describeRestartCause } from "@dekuper/client/internal/states";
import type { RunStatus } from "@dekuper/protocol";
import { formatBytes, formatTime } from "../../output/format.ts";

export interface TimelineEntry {
  /** When the event happened, in Unix seconds. */
  readonly time: number;
  readonly words: string;
}

/** The part of `dekuper show` that covers a run's whole life, across all of its providers. */
export interface RunHistory {
  readonly goodput: Goodput | undefined;
  /** One timeline entry for each time the run changed providers, or its current ones restarted it. */
  readonly moments: readonly TimelineEntry[];
  readonly fields: readonly (readonly [string, string | undefined])[];
}

export function historyOf(run: RunOverview, statuses: readonly (RunStatus | undefined)[]): RunHistory {
  const { tasks } = run;
  const launched = run.local?.launched;
  const { former = [], leases = [] } = launched ?? {};
  const goodput = goodputOf({ run: launched ?? run, tasks, statuses, now: Math.floor(Date.now() / 1000) });
  const words = goodput && isWorthShowing(goodput) ? describeGoodput(goodput) : undefined;
  const moments = former.flatMap(({ site, provider, isMoved }, at) => {
    const next = former.slice(at + 1).find((lease) => lease.site === site) ?? leases[site];
    const time = tasks.find(({ taskId }) => taskId === next?.taskId)?.orderedAt;
    const words = isMoved
      ? `Moved from ${provider} to ${next?.provider}`
      : `Replaced ${provider}, which was lost, by ${next?.provider}`;
    return time === undefined ? [] : { time, words };
  });
  const restarts = statuses.flatMap((status) =>
    (status?.attempts ?? []).flatMap(({ from, to = from, restart }) =>
      restart ? { time: to, words: `Restarted. ${describeRestartCause(restart)}` } : [],
    ),
  );
  return {
    goodput,
    moments: [...moments, ...restarts],
    fields: [
      ["goodput", words?.share],
      ["overhead", words?.rest.map(([use, time]) => `${time} ${use}`).join(", ") || undefined],
      ["checkpoints", describeCheckpointBucket(launched, statuses)],
    ],
  };
}

/** A shorter run consists mostly of its start and the minimum charge, so its goodput says nothing about the training. */
const MIN_GOODPUT_SECONDS = 600;

function isWorthShowing({ seconds }: Goodput): boolean {
  const paid = Object.values(seconds).reduce((sum, time) => sum + time);
  return paid >= MIN_GOODPUT_SECONDS || seconds.restarts + seconds.moving > 0;
}

function describeCheckpointBucket(
  launched: Run | undefined,
  statuses: readonly (RunStatus | undefined)[],
): string | undefined {
  const states = statuses.flatMap((status) => {
    const { checkpoint, problem } = status?.bucket ?? {};
    if (problem !== undefined) return `not written: ${problem}`;
    return checkpoint === undefined
      ? []
      : `${formatBytes(checkpoint.size)} of ${formatTime(checkpoint.takenAt)}`;
  });
  return launched?.spec.checkpoints && [launched.spec.checkpoints, ...states].join("\n");
}
