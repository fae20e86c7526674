/** The unit of docs/guides/overnight.md. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { until } from "../../../oracle/test/until.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { MarketFixture } from "../market-fixture.ts";

const pathOf = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const [, unit = ""] =
  /```ini\n(.*?)```/s.exec(readFileSync(pathOf("../../../docs/guides/overnight.md"), "utf8")) ?? [];
const market = new MarketFixture();
const place = (path: string) => join(market.stateDir, path);

/** Runs the unit's `ExecStart` as systemd would: with hardly any variables. */
function startService(t: TestContext) {
  const HOME = scratchFolder({
    ".profile": `export PATH=$HOME:$PATH DEKUPER_STATE=${market.stateDir}; chmod +x $HOME/dekuper`,
    dekuper: `#!/bin/sh\nexec ${process.execPath} ${pathOf("../../bin/dekuper.mjs")} "$@"\n`,
  });
  const [, command] = /^ExecStart=(.*)$/m.exec(unit) ?? [];
  const child = spawn("/bin/sh", ["-c", `exec ${command}`], { cwd: HOME, env: { HOME } });
  t.after(() => child.kill("SIGKILL"));
  let journal = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (journal += text));
  return {
    pid: child.pid,
    says: (pattern: RegExp) =>
      until(() => pattern.test(journal) || (child.exitCode !== null && assert.fail(journal)), `${pattern}`),
    end: async (signal: NodeJS.Signals) => child.kill(signal) && (await once(child, "exit"))[0],
  };
}

describe("the service for a machine that is always on", () => {
  market.attach({ slots: 1 });

  it("passes systemd's own check", (t) => {
    const cwd = scratchFolder({ "dekuper.service": unit });
    const checked = spawnSync("systemd-analyze", ["verify", "./dekuper.service"], { cwd, encoding: "utf8" });
    if (checked.error) return t.skip("this machine has no systemd");
    assert.deepEqual([checked.status, checked.stderr.match(/.*dekuper.*/g)], [0, null]);
  });

  it("takes up a running and a waiting run after each kill, and each is hired once", async (t) => {
    const names = ["first", "second"];
    for (const name of names) {
      const script = `echo x >> ${place(`${name}.starts`)}; until [ -e ${place("go")} ]; do sleep 0.1; done; echo 42 > /output/answer`;
      const file = await market.task(name, script, {
        resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1h" },
      });
      const command = market.user.start("run", file, "--wait", "--to", place(name));
      const phase = name === "first" ? "running" : "waiting";
      await until(
        async () => (await market.list()).some((run) => run.name === name && run.phase === phase),
        phase,
        500,
      );
      command.child.kill("SIGKILL");
      await command.ended;
    }
    for (const signal of ["SIGKILL", "SIGTERM"] as const) {
      const service = startService(t);
      await until(
        async () => (await market.list()).every(({ supervisor }) => supervisor === service.pid),
        "it has both",
        500,
      );
      assert.equal(await service.end(signal), signal === "SIGTERM" ? 0 : null);
      assert.deepEqual(
        (await market.list()).map(({ isActive }) => isActive),
        [true, true],
      );
    }
    const service = startService(t);
    await market.write("go", "");
    for (const name of names) {
      await service.says(new RegExp(`${name} 0x\\w+: .*Its\\s+result\\s+is\\s+in`, "s"));
      await until(() => existsSync(place(`${name}/output/answer`)));
      assert.equal(readFileSync(place(`${name}.starts`), "utf8"), "x\n");
    }
    assert.deepEqual(
      (await market.list()).map(({ leases }) => leases.length),
      [1, 1],
    );
  });
});
