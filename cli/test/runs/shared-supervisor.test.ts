/** One background process supervises all of an account's runs, which `--wait --detach` only stores. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { identify } from "@dekuper/protocol/host";
import { until } from "../../../oracle/test/until.ts";
import { startS3 } from "../../../packages/client/test/s3-server.ts";
import { unless } from "../../../test/lib/needs.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();
const place = (path: string): string => join(market.stateDir, path);
const read = (path: string): string => (existsSync(place(path)) ? readFileSync(place(path), "utf8") : "");

interface Submitted {
  readonly pid: number;
  readonly phase: string;
  readonly folder: string;
}

async function submit(name: string, script: string, more = {}, env = {}): Promise<Submitted> {
  const args = [
    "run",
    await market.task(name, script, more),
    "--wait",
    "--detach",
    "--to",
    place(name),
    "--json",
  ];
  const { code, stdout, stderr, json } = await market.run(args, { CI: "", ...env });
  assert.equal(code, 0, stdout + stderr);
  return json<Submitted>();
}

/** Fills the provider until the file NAME.go exists. */
async function occupy(name: string, env = {}): Promise<Submitted> {
  const script = `touch ${place(`${name}.begun`)}; until [ -e ${place(`${name}.go`)} ]; do sleep 0.1; done`;
  const submitted = await submit(name, script, {}, env);
  await until(() => existsSync(place(`${name}.begun`)));
  return submitted;
}

describe("dekuper run --wait --detach", () => {
  market.attach({ slots: 1 });

  it("refuses at once what needs no provider's answer", async () => {
    const file = await market.task("huge", "true", { resources: { cpu: 4_000, duration: "1m" } });
    const { stdout } = await market.run(["run", file, "--wait", "--detach", "--json"], { CI: "" });
    assert.match(stdout, /NO_NODE_FITS/);
    assert.deepEqual(await market.list(), []);
  });

  it("waits for the launch in a CI job, and has the same keys otherwise", async () => {
    const launched = await submit("ci", "true", {}, { CI: "true" });
    assert.notEqual(launched.phase, "waiting");
    await market.untilPhase("ci", "ended");
    assert.deepEqual(Object.keys(await submit("stored", "true")), Object.keys(launched));
    await market.untilPhase("stored", "ended");
  });

  it("runs each job once, in order and with its own code, although the supervisor is killed", async () => {
    const { pid } = await occupy("first");
    const names = ["a", "b", "c", "d", "e", "f"];
    const job = async (name: string): Promise<Submitted> => {
      await market.write("code", `${name}\n`);
      return submit(name, `cat code >> ${place("order")}`, { inputs: ["code"] });
    };
    for (const name of names.slice(0, -1))
      assert.partialDeepStrictEqual(await job(name), { pid, phase: "waiting" });
    process.kill(pid, "SIGKILL");
    await until(() => identify(pid) === undefined);
    const heir = (await job("f")).pid;
    const active = (await market.list()).filter(({ isActive }) => isActive);
    assert.deepEqual(
      active.map(({ supervisor }) => supervisor),
      Array(7).fill(heir),
    );
    await market.write("first.go", "");
    await until(() => identify(heir) === undefined, "the supervisor has exited");
    assert.deepEqual(read("order").trim().split("\n"), names);
    assert.deepEqual(
      names.filter((name) => !existsSync(place(`${name}/log`))),
      [],
    );
  });

  it("gives each run the logins of its own shell, and stores none", {
    skip: unless("python-venv"),
  }, async (t) => {
    const stores = await Promise.all([startS3(), startS3()]);
    t.after(() => Promise.all(stores.map((s3) => s3.close())));
    const { pid } = await occupy("holder", stores[0].env);
    for (const [at, s3] of stores.entries()) {
      await s3.request("/results", { method: "PUT" });
      const env = { ...s3.env, SHELL_SECRET: `s3cr3t-of-shell-${at}` };
      const submitted = await submit(
        `own-${at}`,
        "touch /output/done",
        { output: { to: "s3://results" } },
        env,
      );
      assert.equal(submitted.pid, pid);
    }
    if (process.platform === "linux")
      assert.doesNotMatch(readFileSync(`/proc/${pid}/environ`, "utf8"), /AWS_(ACCESS|SECRET|ENDPOINT)/);
    const files = globSync("runs/*/{records,supervisors}/*.{json,log,address}", { cwd: market.stateDir });
    assert.doesNotMatch(files.map(read).join(), /s3cr3t-of-shell/);
    await market.write("holder.go", "");
    await until(() => identify(pid) === undefined, "the supervisor has exited");
    for (const [at, s3] of stores.entries()) {
      const listed = await (await s3.request("/results")).text();
      assert.deepEqual([...new Set(listed.match(/own-\d/g))], [`own-${at}`]);
    }
  });
});
