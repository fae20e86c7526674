import type { RunOverview } from "@dekuper/client";
import { describeTrial } from "@dekuper/client/internal/tasks";
import type { RunNote } from "@dekuper/protocol";
import { formatTime } from "../../ui/format-time.ts";

type RunToLabel = Pick<RunOverview, "id" | "name" | "startedAt"> & {
  readonly note?: RunNote | null | undefined;
};

/** Maximum number of settings in a label, and maximum length of each setting. */
const [SETTINGS, LENGTH] = [3, 40];

/** Returns a run's environment variables and command arguments, keeping each flag together with its value. */
function settingsOf({ note }: RunToLabel): string[] {
  const variables = (note?.env ?? []).flatMap(([name, value]) => (value === null ? [] : `${name}=${value}`));
  return [...variables, ...(note?.command.match(/--[\w.-]+ (?!--)\S+|\S+/g) ?? [])];
}

/** Suffixes that distinguish runs with the same label, most informative first: settings, start time, then id. */
const LABEL_DISAMBIGUATORS: readonly ((run: RunToLabel, others: readonly RunToLabel[]) => string)[] = [
  (run, others) => {
    const theirs = others.map((other) => new Set(settingsOf(other)));
    const own = settingsOf(run).filter((setting) => !theirs.every((settings) => settings.has(setting)));
    return own
      .slice(0, SETTINGS)
      .map((setting) => setting.slice(0, LENGTH))
      .join(" ");
  },
  ({ startedAt }) => formatTime(startedAt),
  ({ id }) => id.slice(0, 10) + id.slice(66),
];

/** Returns a unique label for each run. If all are trials of one sweep, the labels show only their parameter values. */
export function uniqueLabelsOf(runs: readonly RunToLabel[]): string[] {
  const isOneSweep = new Set(runs.map(({ note }) => note?.trial?.sweepId)).size === 1;
  let labels = runs.map(({ name, note }) =>
    note?.trial && !note.trial.replica
      ? `${isOneSweep ? "" : `${note.trial.sweep} `}${describeTrial(note.trial.values)}`
      : name,
  );
  for (const distinction of LABEL_DISAMBIGUATORS)
    labels = labels.map((label, at, all) => {
      const alike = runs.filter((_, other) => all[other] === label);
      const [own, ...others] =
        alike.length < 2 ? [] : [runs[at] as RunToLabel, ...alike].map((run) => distinction(run, alike));
      return own && others.some((other) => other !== own) ? `${label}, ${own}` : label;
    });
  return labels;
}
