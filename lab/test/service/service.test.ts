import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { unless } from "../../../test/lib/needs.ts";
import { Service } from "../../src/service/service.ts";
import { parseUnit, renderUnit, type Unit } from "../../src/service/unit.ts";
import { verifyUnit } from "./verify-unit.ts";

const ODD = ["a b", "100%h", "$HOME", 'say "hi"', "it's", "back\\", ";", "", "é=\nUser=nobody"];
const ODD_UNIT: Unit = {
  name: "odd",
  description: "100%z\nodd\\",
  command: ["/bin/echo", ...ODD],
  env: Object.fromEntries(ODD.map((value, index) => [`V${index}`, value])),
};
const scratch = () => mkdtempDisposableSync(join(tmpdir(), "dekuper-unit-"));

describe("a unit", () => {
  it("keeps any argument and variable", () => {
    const { command, env } = ODD_UNIT;
    const text = renderUnit(ODD_UNIT, "system");
    assert.deepEqual(parseUnit(text), { command, env });
    assert.match(text, /^ExecStart=\/bin\/echo "a b" "100%%h" "\$\$HOME" /m);
  });

  for (const scope of ["system", "user"] as const)
    it(`is read by systemd as it was meant, as a ${scope} unit`, {
      skip: unless("program:systemd-analyze"),
    }, () => {
      using folder = scratch();
      const file = join(folder.path, "odd.service");
      writeFileSync(file, renderUnit(ODD_UNIT, scope));
      verifyUnit(file);
      const env = { ...process.env, SYSTEMD_LOG_LEVEL: "debug" };
      const dump = spawnSync("systemd-analyze", ["verify", "--recursive-errors=no", file], { env }).stdout;
      for (const [index, value] of ODD.entries())
        assert.ok(dump.includes(`Environment: V${index}=${value}\n`), value);
    });

  it("is refused for a program that systemd would not start", () => {
    for (const program of ["node", "/home/o'brien/node"])
      assert.throws(() => renderUnit({ ...ODD_UNIT, command: [program] }, "user"), { code: "PATH_INVALID" });
  });
});

describe("a service", () => {
  const saying = (WORD: string): Unit => ({
    name: "say",
    description: "Say",
    command: ["/bin/sh", "-c", 'echo "$WORD$DEKUPER_UNIT_DIR"; exec sleep 600'],
    env: { WORD },
  });

  it("runs in the background with DEKUPER_UNIT_DIR, and restarts only when its unit changes", async () => {
    using folder = scratch();
    const env = { ...process.env, DEKUPER_UNIT_DIR: join(folder.path, "units") };
    const service = new Service("say", { env, folder: folder.path });
    try {
      for (const word of ["one", "one", "two"]) {
        assert.deepEqual((await service.install(saying(word))).warnings, []);
        while (!(await service.lastLines()).includes(word)) await sleep(10);
      }
      assert.equal(await service.lastLines(), "one\ntwo");
      assert.equal(await service.isRunning(), true);
    } finally {
      await service.remove();
    }
    assert.deepEqual([await service.isRunning(), existsSync(service.file)], [false, false]);
  });

  it("warns where systemd does not run", async () => {
    using folder = scratch();
    const service = new Service("say", {
      env: { XDG_RUNTIME_DIR: folder.path },
      folder: folder.path,
      scope: "user",
    });
    const { warnings } = await service.install(saying("one")).finally(() => service.remove());
    assert.match(warnings.join(), /nothing restarts/);
  });

  it("is enabled and removed through a user's own service manager", async () => {
    using folder = scratch();
    const { path } = folder;
    mkdirSync(join(path, "systemd"));
    writeFileSync(join(path, "systemctl"), '#!/bin/sh\necho "$@" >> "$0.calls"', { mode: 0o755 });
    const env = { PATH: path, XDG_RUNTIME_DIR: path, XDG_CONFIG_HOME: path };
    const service = new Service("say", { env, folder: path, scope: "user" });
    assert.equal((await service.install(saying("one"))).file, join(path, "systemd/user/say.service"));
    await service.remove();
    const calls = ["enable", "start", "stop", "disable"]
      .map((verb) => `--user ${verb} say.service\n`)
      .join("");
    const reload = "--user daemon-reload\n";
    assert.equal(readFileSync(join(path, "systemctl.calls"), "utf8"), reload + calls + reload);
  });
});
