import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { MockHub } from "../../packages/client/test/mock-hub.ts";
import { installS3, startS3 } from "../../packages/client/test/s3-server.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { ADDRESS, enterNetworkWithHub } from "../kit/own-hub.ts";

reuseCommandProcesses();

const rows = [..."01234567"].map((name) => [`rows/${name === "0" ? "cat" : "dog"}/${name}.txt`, name]);
const weights = randomBytes(12 * 2 ** 20);
const hub = new MockHub({ "model.bin": weights, ...Object.fromEntries(rows) });
await enterNetworkWithHub(hub, async () => installS3());

const resources = { cpu: 1, memory: "256Mi", storage: "16Mi", duration: "5m" };

describe("remote inputs", () => {
  let network: TestMarket;
  before(async () => {
    network = await TestMarket.open({ mode: "light", providers: 2 });
  });
  after(() => network?.[Symbol.asyncDispose]());

  it("are split among the workers of two providers, which download each file once", async () => {
    const { user } = await network.consumer();
    const inputs = [
      { from: "hf://datasets/org/open/rows", split: true },
      { from: "hf://org/gated/rows", to: "gated", split: true },
    ];
    const command = "echo share $(cat rows/*/*) $(cat gated/*/*) of $(ls rows)";
    const task = user.task("shares", command, { inputs, workers: 4, providers: 2 });
    const said = await user.with({ env: { HF_TOKEN: hub.token } }).run("run", task);
    for (const [rank, share] of ["04", "15", "26", "37"].entries())
      assert.match(said, new RegExp(`worker-${rank} .*share ${share} ${share} of cat dog`));
    assert.equal(hub.visits.filter(({ path }) => path.endsWith(".txt")).length, 2 * rows.length);
  });

  it("are split if they come from a bucket that is larger than a worker's storage", async (t) => {
    const s3 = await startS3(ADDRESS);
    t.after(() => s3.close());
    await s3.request("/corpus", { method: "PUT" });
    for (const name of "ab")
      await s3.request(`/corpus/${name}`, { method: "PUT", body: name.repeat(9 * 2 ** 20) });
    const { user } = await network.consumer();
    const fields = { inputs: [{ from: "s3://corpus", split: true }], workers: 2, resources };
    const { HOME: _, ...env } = s3.env;
    const said = await user
      .with({ env })
      .run("run", user.task("bucket", "echo $(wc -c corpus/*) only", fields));
    assert.match(said, /worker-0 \| 9437184 corpus\/a only/);
    assert.match(said, /worker-1 \| 9437184 corpus\/b only/);
  });

  it("are saved when a script rewrites more of them than the rest of its storage", async () => {
    const { user } = await network.consumer();
    const task = user.task("rewrite", "printf x >> model.bin", {
      inputs: ["hf://org/open/model.bin"],
      resources,
    });
    await user.run("run", task, "--to", "result");
    assert.equal(
      hash("sha256", readFileSync(user.path("result/output/model.bin"))),
      hash("sha256", Buffer.concat([weights, Buffer.from("x")])),
    );
  });
});
