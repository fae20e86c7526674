import {
  type Digest,
  encodeSpec,
  type FolderTree,
  fewestOf,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";
import { bytesToHex, zeroHash } from "viem";
import type { Run } from "../model/run.ts";
import { asWritten, type Sizing } from "../model/sizing.ts";
import type { ReleasedWork } from "./released-work.ts";

/** The parts of a run or a prepared task that define its work. */
export interface Work {
  readonly spec: TaskSpec;
  readonly sizing?: Sizing | undefined;
  readonly inputs?: Run["inputs"] | Pick<FolderTree, "sealed">;
  /** What release 0.1.0 makes of the same task file. */
  readonly asReleased?: ReleasedWork | undefined;
}

/** Returns the pairs of forms in which two works may be equal: a run of release 0.1.0 equals the released form of its task. */
function pairsOf(left: Work, right: Work): (readonly [Work, Work])[] {
  const pairs: (readonly [Work, Work])[] = [[left, right]];
  if (left.asReleased !== undefined && right.asReleased !== undefined) return pairs;
  if (left.asReleased !== undefined) pairs.push([{ ...left, sizing: undefined, ...left.asReleased }, right]);
  if (right.asReleased !== undefined)
    pairs.push([left, { ...right, sizing: undefined, ...right.asReleased }]);
  return pairs;
}

/** `isSameWork` without the inputs' content. */
export function isSameSpec(left: Work, right: Work): boolean {
  return pairsOf(left, right).some((pair) => hasEqualSpec(...pair));
}

function hasEqualSpec(left: Work, right: Work): boolean {
  // Logins may be tokens that change each time. The rest differs if a run continues an earlier one.
  const work = ({
    login: _login,
    needs: _needs,
    after: _after,
    shareBytes: _share,
    inputFiles: _files,
    ...spec
  }: TaskSpec) => {
    const { providers, ...others } = spec;
    const isVague = spec.minProviders !== undefined;
    return bytesToHex(
      encodeSpec({
        ...others,
        ...(providers === undefined || isVague ? {} : { providers }),
        salt: zeroHash,
        inputBytes: 0,
        workers: isVague ? 1 : fewestOf(spec),
      }),
    );
  };
  const [one, other] = [asWritten(left), asWritten(right)];
  const isEquallySpread = one.workers === other.workers || workersOfSite(one) === workersOfSite(other);
  const isSpread = one.minProviders === undefined || isEquallySpread;
  return isSpread && work(one) === work(other);
}

/**
 * Tells whether two tasks are the same work. It ignores keys and the names of sealed inputs, which always
 * differ, what follows the providers' machines, and the numbers of workers and providers if those may vary. Reads the inputs of a prepared task only if
 * everything else is the same.
 */
export async function isSameWork(left: Work, right: Work, signal?: AbortSignal): Promise<boolean> {
  for (const [one, other] of pairsOf(left, right))
    if (hasEqualSpec(one, other) && (await contentOf(one, signal)) === (await contentOf(other, signal)))
      return true;
  return false;
}

/** Returns a task with its inputs laid out as a run got them. That differs if release 0.1.0 started the run. */
export async function taskOfRun<Task extends Work>(
  run: Work,
  task: Task,
  signal?: AbortSignal,
): Promise<Task> {
  const inputs = task.asReleased?.inputs;
  if (inputs === undefined || (await contentOf(task, signal)) === (await contentOf(run, signal))) return task;
  return { ...task, inputs, project: undefined };
}

async function contentOf({ inputs }: Work, signal?: AbortSignal): Promise<Digest | undefined> {
  return inputs && ("sealed" in inputs ? (await inputs.sealed(signal)).content : inputs.content);
}
