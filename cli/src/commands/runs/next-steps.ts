/** Decides what `next:` says after a run. It never offers a command that would fail in the same way as a cure. */
import type { EndKind } from "@dekuper/client";
import type { TokenInfo } from "@dekuper/client/internal/account";
import { budgetAfter } from "@dekuper/client/internal/offers";
import type { Remedy } from "@dekuper/client/internal/remedies";
import { durationArgument } from "@dekuper/client/internal/time";
import { costOf, leaseSeconds, MAX_RUN_SECONDS, parseSeconds, type TaskSpec } from "@dekuper/protocol";
import { formatUnits } from "viem";
import { withFlag, withOptions, withScript } from "../../base/command-line.ts";
import type { NextStep } from "../../output/terminal.ts";
import { describeFileEdit, describeStep, REMEDY_SETTINGS, type Rerun } from "./advice.ts";

/** Long enough to look around and try a fix. */
const DEBUG_KEEP_SECONDS = 900;
/** The ends that a task brings about itself, and so would meet again. */
const REPEATING_ENDS: readonly EndKind[] = [
  "failed",
  "idle",
  "stuck",
  "no-gpu",
  "diverged",
  "cannot-finish",
  "trains-on-cpu",
  "underused",
  "partner-ended",
  "unknown",
];

export interface EndedRun extends Rerun {
  readonly kind: EndKind;
  /** The name that the next run will have too. */
  readonly name: string;
  readonly spec: TaskSpec;
  /** `again` with `--resume`, if the run has saved work that is worth it. */
  readonly resume: string | undefined;
  readonly extendedSeconds: number;
  readonly machine: "kept" | "keepable" | "unkeepable";
  /** In token base units. */
  readonly budget: bigint | undefined;
  readonly ratePerHour: bigint;
  readonly token: Pick<TokenInfo, "decimals">;
}

export function nextStepsOf(run: EndedRun, remedy: Remedy | undefined): NextStep[] {
  const { kind, name, spec, machine } = run;
  const step = remedy && describeStep(remedy, run);
  const { command, setting, more = [], script, isStepEnough } = remedy ?? {};
  if (kind === "succeeded" && remedy === undefined) return machine === "kept" ? [run.again] : [];
  const isUncured =
    !isStepEnough && (setting ?? command ?? script) === undefined && REPEATING_ENDS.includes(kind);
  const isDebugged = isUncured && kind === "failed" && machine === "keepable";

  let line = run.resume ?? run.again;
  // A script that began again has overwritten its best save.
  if (kind === "cannot-finish" && run.resume !== undefined) line = withOptions(line, "--earlier");
  const duration =
    setting?.name === "duration"
      ? parseSeconds(setting.value)
      : Math.min(spec.duration + run.extendedSeconds, MAX_RUN_SECONDS);
  const keep = spec.keep ?? (isDebugged ? DEBUG_KEEP_SECONDS : undefined);
  if (duration !== spec.duration) line = withFlag(line, "--duration", durationArgument(duration));
  if (isDebugged && keep !== undefined) line = withFlag(line, "--keep", durationArgument(keep));
  if (script !== undefined) line = withScript(line, script);
  for (const one of setting ? [setting, ...more] : []) {
    const known = REMEDY_SETTINGS[one.name];
    line = withFlag(line, known.flag, one.value, "isList" in known);
  }
  const budget = setting?.name === "budget" ? undefined : raisedBudgetFor({ ...spec, duration, keep }, run);
  if (budget !== undefined) line = withFlag(line, "--budget", budget);

  const edit = setting && more.length === 0 && describeFileEdit(setting, run);
  const unknown = isDebugged
    ? "to debug it, keep the machine after the failure and open a shell there"
    : "fix the cause, then";
  const instructions = [
    step ? `${step}, then` : edit ? `${edit}, or for one run` : isUncured && unknown,
    budget && "(the longer time needs a larger budget)",
  ].filter(Boolean);
  return [
    ...(instructions.length > 0 ? [{ text: instructions.join(" ") }] : []),
    ...(command === undefined ? [] : [command]),
    line,
    ...(isDebugged ? [`dekuper shell ${name}`] : []),
  ];
}

/** Returns the budget that a longer lease needs, rounded up to a hundredth, if the run's own would refuse it. */
function raisedBudgetFor(next: TaskSpec, { spec, budget, ratePerHour, token }: EndedRun): string | undefined {
  const needed = costOf(ratePerHour, leaseSeconds(next));
  if (budgetAfter(budget).allows(needed) || leaseSeconds(next) <= leaseSeconds(spec)) return undefined;
  const cent = 10n ** BigInt(Math.max(0, token.decimals - 2));
  return formatUnits((needed / cent + 1n) * cent, token.decimals);
}
