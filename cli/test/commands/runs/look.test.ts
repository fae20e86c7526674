import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { freePort } from "../../../../devnet/market/src/ports.ts";
import { until } from "../../../../oracle/test/until.ts";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

/** Commands that look into a running task, with a node whose workers are child processes. */
describe("a look into a running task", () => {
  market.attach();
  before(async () => {
    const file = await market.task("long", "echo begun; sleep 3600", { resources: { duration: "1h" } });
    await market.start(["run", file, "--yes", "--to", join(market.stateDir, "long")]).until(/^begun$/m);
  });

  it("runs a command there, and passes on its words, its bytes and its exit code", async () => {
    const script = "echo out; echo oops >&2; exit 7";
    const ran = await market.run(["shell", "long", "--", "sh", "-c", script]);
    assert.deepEqual([ran.code, ran.stdout, ran.stderr.includes("oops\n")], [7, "out\n", true]);
    const json = await market.run(["shell", "long", "--json", "--", "sh", "-c", script]);
    const { exitCode, stdout, stderr } = json.json();
    assert.deepEqual([exitCode, stdout, stderr], [7, "out\n", "oops\n"]);
  });

  it("refuses a worker that the run does not have", async () => {
    const ran = await market.run(["stats", "long", "--worker", "1"]);
    assert.equal(ran.code, 2);
    assert.match(ran.stderr, /--worker: got 1, expected a number from 0 to 0\./);
  });

  it("shows what the workers use", async () => {
    const { workers } = (await market.run(["stats", "long", "--json"])).json<{ workers: object[] }>();
    assert.deepEqual(workers, [{ worker: 0, at: 2_000, cpuMs: 3_000, memoryBytes: 2 ** 20, cpus: 1.5 }]);
  });

  it("forwards a port to more connections at once than a node takes from one consumer", async () => {
    const body = randomBytes(100_000);
    const port = await freePort();
    await using _server = serve(port, body);
    await using forward = market.start(["forward", "long", `0:${port}`]);
    const url = await forward.until(/^http:\S+$/m);
    const digest = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");
    const fetched = await Promise.all(Array.from({ length: 100 }, () => read(url)));
    assert.deepEqual(new Set(fetched.map(digest)), new Set([digest(body)]));
  });

  it("lets a connection wait until something listens", async () => {
    const port = await freePort();
    await using forward = market.start(["forward", "long", `0:${port}`]);
    const url = await forward.until(/^http:\S+$/m);
    const reading = read(url);
    await forward.until(/Nothing listens on port \d+ of worker-0 yet/);
    await using _server = serve(port, "at last");
    assert.equal((await reading).toString(), "at last");
  });

  it("refuses to forward to a port of this machine that is taken, and names another", async () => {
    const port = await freePort();
    await using _server = serve(port, "");
    const ran = await market.run(["forward", "long", String(port)]);
    assert.equal(ran.code, 1);
    assert.match(ran.stderr, new RegExp(`forward long ${port + 1}:${port}`));
  });

  it("waits until the command has started", async (t) => {
    const { promise: mayStart, resolve: letStart } = Promise.withResolvers<void>();
    t.after(() => letStart());
    await market.addNode("Slow GPUs", 10_000n, { mayStart });
    await using _run = market.start(["run", await market.task("slow", "sleep 3600")]);
    await until(async () => (await market.run(["show", "slow"])).code === 0);
    await using shell = market.start(["shell", "slow", "--", "echo", "inside"]);
    await using stats = market.start(["stats", "slow"]);
    for (const command of [shell, stats]) await command.until(/waiting for the command to start/);
    letStart();
    await shell.until(/^inside$/m);
    assert.deepEqual([await shell.code, await stats.code], [0, 0]);
  });
});

async function read(url: string): Promise<Buffer> {
  const [answer] = (await once(get(url, { agent: false }), "response")) as [IncomingMessage];
  return Buffer.concat(await answer.toArray());
}

function serve(port: number, body: string | Buffer) {
  return createServer((_, answer) => answer.end(body)).listen(port, "127.0.0.1");
}
