import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startS3 } from "../../../../packages/client/test/s3-server.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

describe("dekuper run with output.to", { skip: unless("python-venv") }, () => {
  market.attach();

  it("copies the result into the bucket, and pays nothing if the bucket does not exist", async (t) => {
    const s3 = await startS3();
    t.after(() => s3.close());
    const output = { to: "s3://my-results/runs" };
    const file = await market.task("x", "echo 42 > /output/answer", { output });
    const run = () => market.run(["run", file, "--to", `${market.stateDir}/result`, "--json"], s3.env);
    const ids = async () => (await market.list()).map(({ id }) => id);
    const before = await ids();
    const early = await run();
    assert.match(early.stderr + early.stdout, /NoSuchBucket/);
    assert.deepEqual(await ids(), before);

    await s3.request("/my-results", { method: "PUT" });
    const { code, stderr, json } = await run();
    assert.equal(code, 0, stderr);
    const { copiedTo, taskId } = json<{ copiedTo: string; taskId: string }>();
    assert.equal(copiedTo, `s3://my-results/runs/x-${taskId.slice(2, 10)}`);
    const copy = await s3.request(`${copiedTo.slice("s3:/".length)}/output/answer`);
    assert.equal(await copy.text(), "42\n");
  });

  it("leaves the copy to `fetch` if nobody has followed the run to its end", async (t) => {
    const s3 = await startS3();
    t.after(() => s3.close());
    await s3.request("/my-results", { method: "PUT" });
    const script = `echo beg''un; until [ -e ${market.stateDir}/go ]; do sleep 0.1; done; echo 43 > /output/answer`;
    const file = await market.task("y", script, { output: { to: "s3://my-results/runs" } });
    {
      await using follower = market.start(["run", file], s3.env);
      await follower.until(/^begun$/m);
    }
    await market.write("go", "");
    await market.untilPhase("y", "ended");
    const { copiedTo } = (await market.run(["fetch", "y", "--json"], s3.env)).json<{ copiedTo: string }>();
    assert.equal(await (await s3.request(`${copiedTo.slice("s3:/".length)}/output/answer`)).text(), "43\n");
  });
});
