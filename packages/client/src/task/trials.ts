import { withOverrides } from "@dekuper/project/command";
import { DekuperError, MAX_TRIALS, msg, option, subject, type TaskFile } from "@dekuper/protocol";
import { holdsWrittenSecret, secretsIn } from "./env/inline-secrets.ts";
import { requireNoRoles } from "./roles.ts";

/** Variables and overrides of one trial, from the command line. */
export type TrialValues = Readonly<Record<string, string>>;

const SWEEP_ARGUMENT = /^(\+{0,2}[A-Za-z_]\w*|\+{0,2}[A-Za-z_][\w-]*(?:[./@][\w-]+)+)=(.+)$/s;
/** In an override, commas between brackets belong to one value. */
const OVERRIDE_VALUE = /(?:\[(?:[^[\]]|\[[^[\]]*\])*\]|\{[^{}]*\}|[^,])+/g;

/** Returns true if a swept name, such as `optimizer.lr` or `++seed`, is passed as a Hydra override instead of a variable. */
export const isOverride = (name: string): boolean => /[+./@]/.test(name);

/** Returns every combination of values such as `lr=1e-3,1e-4`, in order. Throws `USAGE`. */
export function trialsOf(sweeps: readonly string[]): readonly TrialValues[] {
  let trials: readonly TrialValues[] = [{}];
  for (const sweep of sweeps) {
    const [, name = "", list = ""] = SWEEP_ARGUMENT.exec(sweep) ?? [];
    const values = list.match(isOverride(name) ? OVERRIDE_VALUE : /[^,]+/g) ?? [];
    if (values.length === 0) throw invalidSweepError(JSON.stringify(sweep), "lr=1e-3,1e-4");
    trials = trials.flatMap((trial) => values.map((value) => ({ ...trial, [name]: value })));
  }
  if (trials.length <= MAX_TRIALS) return trials;
  throw invalidSweepError(`${trials.length} trials`, `at most ${MAX_TRIALS}`);
}

const invalidSweepError = (got: string, expected: string): DekuperError =>
  new DekuperError("USAGE", msg`${subject("sweep", "--sweep: ")}got ${got}, expected ${expected}.`, {
    details: { field: "sweep", got, expected },
  });

/** Returns the task for one trial, numbered from 1. A swept `lr` sets `LR` if the file has that variable. Throws `USAGE`. */
export function taskOfTrial(file: TaskFile, number: number, values: TrialValues): TaskFile {
  requireNoRoles(file);
  const nameIn = (item: string) => item.split("=")[0] ?? "";
  const own = Array.isArray(file.env) ? file.env.map(nameIn) : Object.keys(file.env ?? {});
  const overrides = Object.entries(values).filter(([name]) => isOverride(name));
  const variables = Object.entries(values)
    .filter(([name]) => !isOverride(name))
    .map(([name, value]) => {
      return [own.find((other) => other.toLowerCase() === name.toLowerCase()) ?? name, value] as const;
    });
  const swept = new Set(variables.map(([name]) => name));
  const fixed = file.translated?.expanded?.find((name) => swept.has(name));
  if (fixed !== undefined)
    throw new DekuperError(
      "USAGE",
      msg`${subject("sweep", "--sweep: ")}${fixed} is part of a path or of the image, which all trials share.`,
      {
        hint: msg`Start a run for each value, with --env ${fixed}=VALUE ${option("new")}.`,
      },
    );
  const env = Array.isArray(file.env)
    ? [
        ...file.env.filter((item) => !swept.has(nameIn(item))),
        ...variables.map(([name, value]) => `${name}=${value}`),
      ]
    : { ...file.env, ...Object.fromEntries(variables) };
  const task = withOverrides(
    file,
    overrides.map((override) => override.join("=")),
  );
  return { ...task, env, swept: [...swept], name: trialNameOf(file.name, number) };
}

/** Returns a trial's name, which leaves room for four digits within the limit on names. */
export const trialNameOf = (sweep: string, number: number): string => `${sweep.slice(0, 58)}-${number}`;

export const MASKED_VALUE = "***";

/** Returns a trial's values with its secrets masked, for records and for display. */
export const maskTrialValues = (values: TrialValues): TrialValues =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => {
      const isSecret = isOverride(name)
        ? secretsIn(`${name}=${value}`).length > 0
        : holdsWrittenSecret(name, value);
      return [name, isSecret ? MASKED_VALUE : value];
    }),
  );

/** Formats a trial's values, as in `lr=1e-3 epochs=4`. */
export const describeTrial = (values: TrialValues) =>
  Object.entries(values)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
