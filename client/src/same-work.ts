import { encodeSpec, type FolderTree, fewestOf, type TaskSpec, workersOfSite } from "@dekuper/protocol";
import { bytesToHex, zeroHash } from "viem";
import type { Run } from "./run.ts";

/** The parts of a run or a prepared task that define its work. */
export interface Work {
  readonly spec: TaskSpec;
  readonly inputs?: Run["inputs"] | Pick<FolderTree, "sealed">;
}

/** `isSameWork` without the inputs' content. */
export function isSameSpec(left: Work, right: Work): boolean {
  // Logins may be tokens that change each time.
  const work = ({ spec: { login: _, ...spec } }: Work) => {
    const { providers, ...others } = spec;
    const isVague = spec.minProviders !== undefined;
    return bytesToHex(
      encodeSpec({
        ...others,
        ...(providers === undefined || isVague ? {} : { providers }),
        salt: zeroHash,
        workers: isVague ? 1 : fewestOf(spec),
      }),
    );
  };
  const [one, other] = [left.spec, right.spec];
  const isEquallySpread = one.workers === other.workers || workersOfSite(one) === workersOfSite(other);
  const isSpread = one.minProviders === undefined || isEquallySpread;
  return isSpread && work(left) === work(right);
}

/**
 * Tells whether two tasks are the same work. It ignores keys and the names of sealed inputs, which always
 * differ, and the numbers of workers and providers if those may vary. Reads the inputs of a prepared task only if
 * everything else is the same.
 */
export async function isSameWork(left: Work, right: Work, signal?: AbortSignal): Promise<boolean> {
  const contentOf = async ({ inputs }: Work) =>
    inputs && ("sealed" in inputs ? (await inputs.sealed(signal)).content : inputs.content);
  return isSameSpec(left, right) && (await contentOf(left)) === (await contentOf(right));
}
