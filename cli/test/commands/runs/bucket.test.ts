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

  it("publishes only with consent, and neither a failed run nor a file with a secret", async (t) => {
    const s3 = await startS3();
    t.after(() => s3.close());
    const Statement = [
      { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::shown/*" },
    ];
    await s3.request("/shown", { method: "PUT" });
    await s3.request("/shown?policy", {
      method: "PUT",
      body: JSON.stringify({ Version: "2012-10-17", Statement }),
    });
    const script = "echo $API_TOKEN > /output/config; echo 42 > /output/answer; exit $CODE";
    const file = await market.task("open", script, { output: { to: "s3://shown" } });
    const run = (code: number, ...flags: string[]) =>
      market.run(
        ["run", file, "--yes", "--env", "API_TOKEN=made-up-token", "--env", `CODE=${code}`, ...flags],
        s3.env,
      );
    const published = async () => (await (await s3.request("/shown")).text()).match(/output\/\w+|probe/g);
    assert.match((await run(0)).stderr, /s3:..shown is public.*--allow public-output/s);
    assert.ok((await market.list()).every(({ name }) => name !== "open"));
    assert.match((await run(3, "--allow", "public-output", "--json")).stdout, /"exitCode": ?3/);
    assert.equal(await published(), null);
    const { stdout, stderr } = await run(0, "--allow", "public-output");
    assert.match(stdout + stderr, /Not published.*output\/config/s);
    assert.deepEqual(await published(), ["output/answer"]);
  });

  it("leaves the copy of a run that nobody has followed to a `fetch` with the same store", async (t) => {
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
    const other = await startS3();
    t.after(() => other.close());
    await other.request("/my-results", { method: "PUT" });
    const refused = await market.run(["fetch", "y", "--json"], other.env);
    assert.match(refused.stdout + refused.stderr, /Nothing was copied to s3:..my-results.runs/);
    assert.doesNotMatch(await (await other.request("/my-results")).text(), /answer/);
    const { copiedTo } = (await market.run(["fetch", "y", "--json"], s3.env)).json<{ copiedTo: string }>();
    assert.equal(await (await s3.request(`${copiedTo.slice("s3:/".length)}/output/answer`)).text(), "43\n");
  });
});
