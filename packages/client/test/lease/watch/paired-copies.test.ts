import assert from "node:assert/strict";
import { it } from "node:test";
import { memorySink } from "@dekuper/client";
import { DekuperError, type Digest, type RunStatus } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { Duties } from "../../../src/lease/duties.ts";
import { RunCopier } from "../../../src/lease/watch/copies.ts";
import { openCheckpointStore } from "../../../src/node/checkpoint-folder.ts";
import type { PeerConnections } from "../../../src/transport/connections.ts";
import { aRun } from "../../builders.ts";
import { key, outputOf, outputs } from "../../watch-builders.ts";

for (const lost of ["checkpoint", "output"] as const)
  it(`this machine keeps the last whole snapshot if the provider goes before the next one's ${lost} has come`, async (t) => {
    const [run, sink, store] = [aRun(), memorySink(), openCheckpointStore(scratchFolder())];
    const statusAt = async (step: number) => ({
      ...({ phase: "running", attempt: 1, workers: ["running"] } as RunStatus),
      snapshot: { kind: "preferred", takenAt: step, step } as const,
      checkpoint: await outputOf(`position ${step}`),
      output: await outputOf(`rows ${step}`),
    });
    const [first, second] = [await statusAt(1), await statusAt(2)];
    let missing: Digest | undefined = second[lost].digest;
    const get: PeerConnections["get"] = async (node, name) => {
      if (name === missing) throw new DekuperError("PEER_UNREACHABLE", "The node is gone.");
      return (outputs as unknown as PeerConnections).get(node, name);
    };
    const options = {
      links: { get, ask: async () => ({}) as never },
      key,
      run,
      output: sink,
      duties: new Duties(run.taskId),
      checkpoints: () => store,
    };
    const copies = new RunCopier(
      options,
      t.signal,
      async () => undefined,
      async (_, words) => assert.fail(words),
    );
    const after = async (status: RunStatus) => {
      await copies.finish(0, run.leases[0] ?? assert.fail(), status);
      return [
        (await store.newest())?.step,
        ...[...sink.files.values()].map((bytes) => `${Buffer.from(bytes)}`),
      ];
    };
    assert.deepEqual(await after(first), [1, "rows 1"]);
    assert.deepEqual(await after(second), [1, "rows 1"]);
    missing = undefined;
    assert.deepEqual(await after(second), [2, "rows 2"]);
  });
