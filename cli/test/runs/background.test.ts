/** A run outlives the command that started it, unless the user says otherwise. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { until } from "../../../oracle/test/until.ts";
import { startPublicRpc } from "../../../packages/client/test/public-rpc.ts";
import { startWebhook } from "../../../packages/client/test/webhook-server.ts";
import { MarketFixture } from "../market-fixture.ts";

/** The supervisor deletes its note of an order while a test lists its files. */
function readUnlessDeleted(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, "ENOENT");
    return "";
  }
}

const market = new MarketFixture();
const place = (path: string) => join(market.stateDir, path);
const untilFile = (name: string) => `until [ -e ${place(name)} ]; do sleep 0.1; done`;

/** Starts `dekuper run` as a process, and sends it a signal once its task runs. Returns its exit code. */
async function interrupt(name: string, signal: NodeJS.Signals, more: object, ...flags: string[]) {
  const script = `touch ${place(`${name}.begun`)}; ${untilFile(`${name}.go`)}; echo 42 > /output/answer`;
  const file = await market.task(name, script, more);
  const command = market.user.start("run", file, "--to", place(name), ...flags);
  await until(() => existsSync(place(`${name}.begun`)));
  command.child.kill(signal);
  return command.ended;
}

describe("a command that is ended", () => {
  market.attach();

  for (const signal of ["SIGINT", "SIGHUP"] as const)
    it(`by ${signal} leaves a supervisor, which delivers and notifies without the task file`, async (t) => {
      const { got, url } = await startWebhook(t);
      const name = signal.toLowerCase();
      assert.notEqual(await interrupt(name, signal, { notify: url }), 0);
      await rm(place(`${name}.yaml`));
      const { phase, supervisor } = await market.listed(name);
      assert.deepEqual([phase, typeof supervisor], ["running", "number"]);
      await market.write(`${name}.go`, "");
      await market.untilPhase(name, "ended");
      assert.equal(await readFile(place(`${name}/output/answer`), "utf8"), "42\n");
      assert.deepEqual(
        got.map(({ event }) => event),
        ["ended"],
      );
    });

  it("with --stop-on-exit has stopped its run when it exits", async () => {
    assert.notEqual(await interrupt("job", "SIGTERM", {}, "--stop-on-exit"), 0);
    assert.partialDeepStrictEqual(await market.listed("job"), { phase: "ended", isActive: false });
    assert.notEqual((await market.listed("job")).state, "running");
  });

  /** Cancels a CI job once these runs have begun. */
  async function cancelJob(signal: NodeJS.Signals, begun: readonly string[], ...args: string[]) {
    const command = market.user.with({ env: { CI: "true" } }).start("run", ...args);
    await until(() => begun.every((name) => existsSync(place(`${name}.begun`))));
    if (begun.length === 0) await command.until(/^note: Following run/m);
    command.child.kill(signal);
    assert.equal(await command.ended, 130);
  }

  it("in a cancelled CI job has stopped all its trials when it exits", async () => {
    const file = await market.task("checks", `touch ${place("check")}$N.begun; sleep 600`);
    await cancelJob("SIGINT", ["check1", "check2"], file, "--sweep", "N=1,2");
    for (const name of ["checks-1", "checks-2"])
      assert.partialDeepStrictEqual(await market.listed(name), { phase: "ended", isActive: false });
  });

  it("in a cancelled CI job leaves a detached run that it only follows", async () => {
    const file = await market.task("nightly", "sleep 600");
    await market.user.with({ env: { CI: "true" } }).run("run", file, "--detach");
    await cancelJob("SIGTERM", [], file);
    assert.equal((await market.listed("nightly")).phase, "running");
    await market.run(["stop", "nightly", "--now"]);
  });

  it("leaves a stop that the chain could not take to a supervisor", async (t) => {
    await using follower = market.start(["run", await market.task("deaf", "echo beg''un; sleep 600")]);
    await follower.until(/^begun$/m);
    await follower[Symbol.asyncDispose]();
    const rpc = await startPublicRpc(t, market.market.rpcUrl, { losesAnswer: () => true });
    const network = JSON.parse(readFileSync(place("network.json"), "utf8"));
    const file = await market.write("public.json", JSON.stringify({ ...network, rpcUrls: [rpc.url] }));
    const { code, stderr } = await market.run(["stop", "deaf", "--now", "--network", file]);
    assert.equal(code, 1);
    assert.match(stderr, /The request to stop the run is recorded/);
    assert.partialDeepStrictEqual(await market.listed("deaf"), { phase: "stopping", state: "running" });
    rpc.limits.losesAnswer = () => false;
    await market.untilPhase("deaf", "ended");
    assert.notEqual((await market.listed("deaf")).state, "running");
  });
});

describe("a run's record", () => {
  market.attach();

  it("has no secret in the clear, and none at all after the end", async (t) => {
    const [token, { url }] = ["s3cr3t-0f-th3-us3r", await startWebhook(t)];
    const script = `${untilFile("go")}; echo $API_TOKEN | wc -c > /output/length`;
    const file = await market.task("private", script, { env: ["API_TOKEN"], notify: url });
    const started = await market.run(["run", file, "--detach", "--to", place("got")], { API_TOKEN: token });
    assert.equal(started.code, 0, started.stderr);
    const stored = () =>
      globSync("runs/**", { cwd: market.stateDir, withFileTypes: true })
        .filter((entry) => entry.isFile() && /\.(json|log)$/.test(entry.name))
        .map((entry) => readUnlessDeleted(join(entry.parentPath, entry.name)));
    const sealed = () => stored().filter((text) => /"secrets": ?"0x/.test(text));
    assert.equal(sealed().length, 1);
    for (const secret of [token, url]) assert.ok(!stored().join().includes(secret), secret);
    await market.write("go", "");
    await market.untilPhase("private", "ended");
    assert.equal(Number(await readFile(place("got/output/length"), "utf8")), token.length + 1);
    assert.deepEqual(sealed(), []);
  });
});

describe("runs that wait", () => {
  market.attach({ slots: 1 });
  const phases = async () =>
    Object.fromEntries((await market.list()).map(({ name, phase }) => [name, phase]));
  const submit = async (name: string, script: string, ...flags: string[]) => {
    const args = ["run", await market.task(name, script), "--detach", "--to", place(name), ...flags];
    const { code, stderr } = await market.run(args);
    assert.equal(code, 0, stderr);
    await rm(place(`${name}.yaml`));
  };
  /** Submits a run, and waits until it fills the provider. */
  const occupy = async (name: string, script: string) => {
    await submit(name, `touch ${place(`${name}.begun`)}; ${script}`);
    await until(() => existsSync(place(`${name}.begun`)));
  };

  it("for the only provider", async (t) => {
    await t.test("are listed, cost nothing, and can be stopped by sweep and by names", async () => {
      await occupy("first", untilFile("go"));
      await submit("grid", "echo $lr", "--wait", "--sweep", "lr=1,2");
      for (const name of ["second", "third", "fourth"]) await submit(name, "touch /output/done", "--wait");
      assert.match((await market.run(["list"])).stdout, /^second +0x\w+ +waiting .* 0\.00 dUSD/m);
      assert.equal((await market.run(["stop", "grid"])).stdout.match(/^grid-\d is stopped\.$/gm)?.length, 2);
      assert.equal((await market.run(["stop", "third", "fourth"])).code, 0);
      const ended = Object.fromEntries(
        ["grid-1", "grid-2", "third", "fourth"].map((name) => [name, "ended"]),
      );
      await until(
        async () => Object.values(await phases()).filter((phase) => phase === "ended").length === 4,
        "four runs have ended",
        1_000,
      );
      assert.deepEqual(await phases(), { first: "running", second: "waiting", ...ended });
    });

    await t.test("hire in the background when a provider is free", async () => {
      await market.write("go", "");
      await market.untilPhase("second", "ended");
      assert.ok(existsSync(place("second/output/done")));
      assert.equal((await market.list()).filter(({ leases }) => leases.length > 0).length, 2);
    });

    await t.test("end with all others by `stop --all`", async () => {
      await occupy("fifth", "sleep 600");
      await submit("sixth", "sleep 600", "--wait");
      const { stopped } = (await market.run(["stop", "--all", "--json"])).json<{ stopped: object[] }>();
      assert.equal(stopped.length, 2);
      for (const name of ["fifth", "sixth"]) await market.untilPhase(name, "ended");
      assert.deepEqual((await market.listed("sixth")).leases, []);
    });
  });
});
