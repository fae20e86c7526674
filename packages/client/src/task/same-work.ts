/**
 * Decides whether a task does the same work as another task or an existing run. Comparing spec digests is not enough,
 * because each spec has a random salt and is adapted to the providers that run it. Specs are normalized first, and inputs
 * are compared by content.
 */

import { withoutInstaller } from "@dekuper/project/command";
import { carriedPythonPathOf, sharedLinkLinesOf } from "@dekuper/project/paths";
import {
  type Digest,
  encodeSpec,
  type FolderTree,
  fewestOf,
  isInherited,
  isLabImage,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";
import { bytesToHex, zeroHash } from "viem";
import type { Run } from "../model/run.ts";
import { type Sizing, specAsWritten } from "../model/sizing.ts";
import { withoutMaskingVariables } from "./env/inline-secrets.ts";

/** The fields of a run or a prepared task that determine what it computes. */
export interface Work {
  readonly spec: TaskSpec;
  readonly sizing?: Sizing | undefined;
  readonly inputs?: Run["inputs"] | Pick<FolderTree, "sealed">;
}

/** Like `isSameWork`, but does not compare the contents of the inputs. */
export function isSameSpec(left: Work, right: Work): boolean {
  // Ignore the registry login, which may be a short-lived token, and the fields that differ when a run resumes an earlier one.
  const work = ({
    login: _login,
    needs: _needs,
    after: _after,
    shareBytes: _share,
    inputFiles: _files,
    // A run that was launched without it does the same work.
    isStrict: _strict,
    perGpu: _perGpu,
    retries: _retries,
    hang: _hang,
    isInteractive: _interactive,
    minUtilization: _utilization,
    // These follow from what the lab shares today.
    sharedFolders: _folders,
    sharedPaths: _paths,
    ...spec
  }: TaskSpec) => {
    const { providers, inherits, runInputs = [], ...others } = spec;
    const isVague = spec.minProviders !== undefined;
    return bytesToHex(
      encodeSpec({
        ...others,
        ...(providers === undefined || isVague ? {} : { providers }),
        // A lab renews its images without the user's doing, which must not make them pay for the same work again.
        ...(isLabImage(spec.image) && { image: spec.image.replace(/[0-9a-f]{64}$/, zeroHash.slice(2)) }),
        // Each release has its own installer.
        ...(spec.setup !== undefined && { setup: withoutInstaller(spec.setup) }),
        ...(inherits && { inherits: { run: inherits.run } }),
        runInputs: runInputs.filter((input) => !isInherited(input)),
        env: withoutMaskingVariables(spec.env),
        ...(spec.group && { group: { ...spec.group, id: zeroHash } }),
        salt: zeroHash,
        inputBytes: 0,
        workers: isVague ? 1 : fewestOf(spec),
      }),
    );
  };
  const [one, other] = [specAsWritten(left), specAsWritten(right)];
  const isEquallySpread = one.workers === other.workers || workersOfSite(one) === workersOfSite(other);
  const isSpread = one.minProviders === undefined || isEquallySpread;
  // A run of an earlier release, or from a shell without PYTHONPATH, has none to compare.
  const pythonPaths = new Set([one, other].flatMap(({ setup }) => carriedPythonPathOf(setup) ?? []));
  const isLinkedAlike = sharedLinkLinesOf(one.setup).join() === sharedLinkLinesOf(other.setup).join();
  return isSpread && isLinkedAlike && pythonPaths.size < 2 && work(one) === work(other);
}

/**
 * Returns true if two tasks do the same work. It ignores keys and the digests of encrypted inputs, which always differ,
 * resources sized to the providers' machines, and the numbers of workers and providers if those are ranges. A prepared
 * task's inputs are read only if everything else matches.
 */
export async function isSameWork(left: Work, right: Work, signal?: AbortSignal): Promise<boolean> {
  return (
    isSameSpec(left, right) && (await inputsDigestOf(left, signal)) === (await inputsDigestOf(right, signal))
  );
}

async function inputsDigestOf({ inputs }: Work, signal?: AbortSignal): Promise<Digest | undefined> {
  return inputs && ("sealed" in inputs ? (await inputs.sealed(signal)).content : inputs.content);
}
