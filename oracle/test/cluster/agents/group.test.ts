import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { envelopeOf, RESERVED_ENV } from "@dekuper/protocol";
import { environmentOf } from "../../../src/cluster/agents/environment.ts";
import { groupVariables } from "../../../src/cluster/agents/group-variables.ts";
import { connectAgents } from "../../../src/cluster/agents/mesh.ts";
import { hostPrefixOf, jobNameOf } from "../../../src/cluster/objects/names.ts";
import { bytes32 } from "../../storage/journal/builders.ts";
import { aGroup, aTaskSpec } from "../../task-spec.ts";

const lease = { taskId: bytes32(0x33), index: 0 };
const place = { taskId: lease.taskId, attempt: 1, rank: 0, addresses: ["10.0.0.1"] };

describe("a replica's workers", () => {
  it("find their role, their number in it and all members in the environment", () => {
    const valuesAt = (seat: number) => {
      const env = environmentOf(aTaskSpec({ group: aGroup(seat) }), place);
      return [env.DEKUPER_ROLE, env.DEKUPER_REPLICA, env.DEKUPER_MEMBERS];
    };
    assert.deepEqual(valuesAt(0), ["trainer", "0", "trainer,rollout-0,rollout-1"]);
    assert.deepEqual(valuesAt(2), ["rollout", "1", "trainer,rollout-0,rollout-1"]);
    for (const { name } of groupVariables) {
      assert.match(name, RESERVED_ENV);
      assert.equal(environmentOf(aTaskSpec(), place)[name], undefined);
    }
  });

  it("form a process group of their own, and reach the members without the proxy", () => {
    const env = environmentOf(aTaskSpec({ group: aGroup(1), network: ["*"] }), place);
    assert.partialDeepStrictEqual(env, { NNODES: "1", NODE_RANK: "0", PET_MASTER_ADDR: "worker-0" });
    for (const name of ["trainer", "trainer-w1", "rollout-1", "127.1.0.4"])
      assert.ok(env.no_proxy?.split(",").includes(name), name);
  });

  it("get other names of their own if a role is called `worker`", () => {
    const spec = aTaskSpec({ group: aGroup(1, "worker") });
    const job = jobNameOf({ ...lease, envelope: envelopeOf(spec) });
    assert.notEqual(job, "worker");
    assert.equal(
      environmentOf(spec, { ...place, hostPrefix: hostPrefixOf(lease, spec) }).MASTER_ADDR,
      `${job}-0`,
    );
  });

  it("are told the names of all seats, also of vacant ones, and which replicas have ended", async (t) => {
    const ask = t.mock.fn(async (_: { readonly body?: unknown }) => undefined as never);
    const far = [{ taskId: bytes32(5), index: 0, ranks: [3], key: bytes32(6), hasEnded: true }];
    const mesh = { ranks: [2], workers: 4, key: bytes32(1), token: bytes32(2), far, group: aGroup(1) };
    await connectAgents(lease, [{ place: 0, address: "10.0.0.1", link: { ask } }], mesh, t.signal);
    assert.partialDeepStrictEqual(ask.mock.calls[0]?.arguments[0].body, {
      rank: 2,
      isGroup: true,
      ended: [3],
      names: { 0: "trainer", 1: "trainer-w1", 2: "rollout-0", 3: "rollout-1" },
    });
  });
});
