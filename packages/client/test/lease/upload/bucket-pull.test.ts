import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type AnswerOf, checkRequest, type RequestOf, type TreePart } from "@dekuper/protocol";
import { numberToHex, zeroAddress, zeroHash } from "viem";
import { pullFromBucket } from "../../../src/lease/upload/bucket-pull.ts";

type Node = (request: RequestOf<"pull">) => AnswerOf<"pull">;

/** Pulls two packs of `count` chunks. Returns how many chunks each request had, and how many arrived. */
async function pullPacks(count: number, node: Node, rankOf = (_: number): number => 0) {
  const parts = Array.from(
    { length: 2 * count },
    (_, at): TreePart => ({
      name: numberToHex(at, { size: 32 }),
      size: 1,
      rank: rankOf(at),
      seal: () => assert.fail("read by the client"),
      link: async () => ({ url: `https://bucket.test/${at % 2}?signature=${at}`, offset: at >> 1, size: 1 }),
    }),
  );
  const requests: number[] = [];
  const pulled = new Set<TreePart>();
  const ask = async (_node: string, kind: "pull", request: RequestOf<"pull">) => {
    requests.push(1 + (request.more?.length ?? 0));
    return node(checkRequest(kind, request));
  };
  await pullFromBucket(parts, {
    links: { ask: ask as never },
    node: zeroAddress,
    lease: { taskId: zeroHash, index: 0 },
    onPulled: (some) => {
      for (const part of some) pulled.add(part);
    },
  });
  return { requests, pulled: pulled.size };
}

describe("a restore from a bucket", () => {
  const quick: Node = () => ({ missing: [] });

  it("takes one request for each pack and worker, within the size of a message", async () => {
    assert.deepEqual(await pullPacks(512, quick), { requests: [512, 512], pulled: 1024 });
    assert.deepEqual((await pullPacks(3, quick, (at) => Number(at > 3))).requests, [2, 2, 1, 1]);
    assert.deepEqual(await pullPacks(1030, quick), { requests: [1024, 1024, 6, 6], pulled: 2060 });
  });

  it("asks again for what the node has not reached in its turn", async () => {
    const slow: Node = ({ more = [] }) => ({ missing: more.length > 2 ? [0, 3] : [] });
    assert.deepEqual(await pullPacks(5, slow), { requests: [5, 5, 2, 2], pulled: 10 });
  });

  it("goes chunk by chunk if the request for a pack fails", async () => {
    const slow: Node = ({ more }) => (more ? assert.fail("too slow") : { missing: [] });
    assert.deepEqual(await pullPacks(3, slow), { requests: [3, 3, 1, 1, 1, 1, 1, 1], pulled: 6 });
  });

  it("leaves to the caller what the node cannot get", async () => {
    assert.equal((await pullPacks(2, () => ({ missing: [0, 1] }))).pulled, 0);
  });
});
