import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { supportsUserNamespaces } from "../../src/cluster/abilities.ts";
import { ApiError } from "../../src/cluster/api/api-errors.ts";
import type { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";

interface Made {
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

/** Tries a cluster that answers a pod's dry run with `onPod`. `abilities.slow.test.ts` asks a real one. */
function tryCluster(onPod: (pod: Made) => object, signal = new AbortController().signal) {
  const left = new Set<string>();
  const api = {
    create: async (object: Made, _: AbortSignal, dryRun = false) => {
      if (object.kind === "Namespace") left.add(`/api/v1/namespaces/${object.metadata.name}`);
      assert.equal(dryRun, object.kind === "Pod");
      return dryRun ? onPod(object) : object;
    },
    delete: async (path: string, _: undefined, until: AbortSignal) => until.aborted || left.delete(path),
  };
  return { left, answer: supportsUserNamespaces(api as unknown as KubernetesApi, "agent", signal) };
}

const refuse = (status: number) => (): never => {
  throw new ApiError(status, "", "refused");
};

describe("the trial of user namespaces", () => {
  for (const [what, onPod, expected] of [
    ["takes the pod", (pod: Made) => pod, true],
    ["refuses the pod", refuse(403), false],
    ["drops the field", () => ({ spec: {} }), false],
  ] as const) {
    it(`says ${expected} if the cluster ${what}, and leaves nothing`, async () => {
      const { answer, left } = tryCluster(onPod);
      assert.equal(await answer, expected);
      assert.deepEqual([...left], []);
    });
  }

  it("concludes nothing from an API server that is busy or broken", async () => {
    for (const status of [429, 503]) await assert.rejects(tryCluster(refuse(status)).answer, { status });
  });

  it("leaves nothing if it is interrupted", async () => {
    const stop = new AbortController();
    const interrupt = (): never => {
      stop.abort();
      throw stop.signal.reason;
    };
    const { answer, left } = tryCluster(interrupt, stop.signal);
    await assert.rejects(answer, { name: "AbortError" });
    assert.deepEqual([...left], []);
  });
});
