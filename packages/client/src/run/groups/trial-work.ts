/**
 * Decides whether an earlier trial has done the work of a new one.
 *
 * A trial's work is its code, its data and its values. Its name and its limits, such as time, memory and allowed hosts, are
 * no part of it: raising them for the trials that failed must not pay for the others again.
 */

import { shellQuote, type TaskSpec } from "@dekuper/protocol";
import { isSameSpec } from "../../task/same-work.ts";
import type { PreparedTask } from "../../task/task.ts";
import {
  COMMAND_KEY,
  isOverride,
  MASKED_VALUE,
  maskTrialValues,
  type TrialValues,
} from "../../task/trials.ts";
import type { Account } from "../account.ts";
import { revealSharedSecrets } from "../secrets.ts";
import type { TrialRun } from "./group.ts";
import { InputsComparer, type OwnFileOptions } from "./trial-inputs.ts";

/** A trial that is being submitted. Its values are not masked. */
export interface WantedTrial {
  readonly values: TrialValues;
  readonly task: PreparedTask;
  /** The folder that its position in the command would give it. */
  readonly to?: string | undefined;
}

/** A swept `lr` sets `LR` if the task has that variable. */
const keyFor = (map: Readonly<Record<string, string>>, name: string): string =>
  Object.hasOwn(map, name) || isOverride(name)
    ? name
    : (Object.keys(map).find((key) => key.toLowerCase() === name.toLowerCase()) ?? name);

/** Returns a spec without what differs between the trials of a sweep. */
function withoutValues(spec: TaskSpec, values: TrialValues): TaskSpec {
  const env = { ...spec.env };
  let { command } = spec;
  for (const [name, value] of Object.entries(values)) {
    const word = `${name}=${value}`;
    // The interpreter in front of a list's script follows from its line.
    if (name === COMMAND_KEY) command = command.slice(-1).map((script) => script.replaceAll(value, ""));
    else if (!isOverride(name)) env[keyFor(spec.env, name)] = "";
    else command = command.flatMap((part) => (part === word ? [] : part.replaceAll(shellQuote(word), "")));
  }
  return { ...spec, env, command };
}

/** Returns a spec with the name and the limits of another. The number of GPUs stays, because it changes the batch size. */
function withLimitsOf(other: TaskSpec, spec: TaskSpec): TaskSpec {
  const { name, duration, grace, longGrace, idle, network, resources, output } = other;
  return {
    ...spec,
    ...{ name, duration, grace, longGrace, idle, network },
    resources: { ...resources, gpus: spec.resources.gpus },
    output: { ...spec.output, maxBytes: output.maxBytes },
  };
}

/** Compares earlier trials with those of one submission. */
export class TrialComparer {
  readonly inputs: InputsComparer;
  readonly #account: Account;

  constructor(account: Account, options: OwnFileOptions) {
    this.#account = account;
    this.inputs = new InputsComparer(account, options);
  }

  /** A record has only the fingerprint of a secret value, which is enough to recognize it. */
  hasValues(run: TrialRun, { values, task }: WantedTrial): boolean {
    const recorded = run.record.trial.values;
    if (Object.keys(recorded).length !== Object.keys(values).length) return false;
    const masked = COMMAND_KEY in values ? maskTrialValues(values) : values;
    return Object.entries(values).every(([name, value]) => {
      const own = recorded[keyFor(recorded, name)];
      if (own !== MASKED_VALUE) return own === value || (name === COMMAND_KEY && own === masked[name]);
      const { env = {}, command = [] } = this.#specOf(run, task) ?? {};
      return isOverride(name) ? command.join(" ").includes(value) : env[keyFor(env, name)] === value;
    });
  }

  /** Tells whether a run has the code and data of this submission, and sweeps the same names over any values. */
  async hasCodeAndData(run: TrialRun, wanted: WantedTrial): Promise<boolean> {
    const { values, task } = wanted;
    const recorded = run.record.trial.values;
    const spec = this.#specOf(run, task);
    const own = Object.entries(values).map(([name, value]) => {
      const stored = recorded[keyFor(recorded, name)];
      const isMasked =
        stored?.includes(MASKED_VALUE) && (name !== COMMAND_KEY || this.hasValues(run, wanted));
      return [name, isMasked ? value : stored];
    });
    const hasNames =
      own.length === Object.keys(recorded).length && own.every(([, value]) => value !== undefined);
    if (spec === undefined || !hasNames) return false;
    const earlier = withLimitsOf(task.spec, withoutValues(spec, Object.fromEntries(own)));
    return (
      isSameSpec({ spec: earlier }, { spec: withoutValues(task.spec, values) }) &&
      this.inputs.hasInputs(run, task)
    );
  }

  #specOf({ record }: TrialRun, task: PreparedTask): TaskSpec | undefined {
    const stored = record.run ?? record.task;
    const { key } = this.#account.access(record.consumer);
    return stored && revealSharedSecrets({ spec: stored.spec }, task, key).spec;
  }
}

/** Names what a task downloads by itself, which no digest in its spec covers. */
export function unseenInputsOf({ spec: { network = [], setup } }: PreparedTask): string[] {
  const hosts = network.includes("*") ? "the Internet" : network.join(", ");
  return hosts === "" ? [] : [`${setup === undefined ? "" : "packages and other "}downloads from ${hosts}`];
}
