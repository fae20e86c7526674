import { decodeRun, encodeRun, isUnreadable, type ListableRuns, type Run } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { browserStore, databaseProblem } from "./browser-store.ts";
import { reportProblem, withPageHint } from "./storage-problems.ts";

const runs = browserStore<string>("runs");

/**
 * The runs that this browser has ordered for `consumer`. `save` and `all` throw if a newer app has stored data here, so
 * that no order is sent. `load` and `readable` leave such data out: the chain knows enough to show and stop a run.
 */
export function browserRuns(consumer: Address | undefined): ListableRuns {
  const own = (known: readonly (Run | undefined)[]) =>
    known.filter((run): run is Run => run !== undefined && run.consumer === consumer);
  const all = async () => {
    const problem = await databaseProblem();
    if (problem !== undefined) throw problem;
    return own((await runs.all()).map(decode));
  };
  return {
    save: async (run) => {
      await all();
      await runs.put(run.taskId, encodeRun(withoutSecrets(run)));
    },
    load: async (taskId) => {
      const text = await runs.get(taskId);
      return text === undefined ? undefined : tryDecode(text);
    },
    all,
    readable: async () => own((await runs.all()).map(tryDecode)),
  };
}

/** The order's sealed draft has their values. */
function withoutSecrets(run: Run): Run {
  const empty = Object.fromEntries(run.secrets?.map((name) => [name, ""]) ?? []);
  return { ...run, spec: { ...run.spec, env: { ...run.spec.env, ...empty } } };
}

/** Returns undefined for a damaged record. Throws for a newer one. The page tells of both. */
function decode(text: string): Run | undefined {
  try {
    const run = decodeRun(text);
    if (run === undefined)
      reportProblem(
        "damaged run",
        withPageHint(new DekuperError("STATE_DAMAGED", "A run record in this browser is damaged.")),
      );
    return run;
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    reportProblem("newer run", withPageHint(error));
    throw withPageHint(error);
  }
}

function tryDecode(text: string): Run | undefined {
  try {
    return decode(text);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return undefined;
  }
}
