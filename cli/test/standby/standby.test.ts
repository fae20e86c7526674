/** The socket between the command and the standby of a kept machine. test/integration/next-run.ts has a real machine. */

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { shellQuote } from "@dekuper/protocol";
import { until } from "../../../oracle/test/until.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { StandbyEndpoint } from "../../src/standby/listener.ts";

const program = join(import.meta.dirname, "standby-process.ts");

function start(t: TestContext, [file = "", ...args]: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const child = spawn(file, args, { env: { PATH: process.env.PATH, ...env } });
  t.after(() => child.kill("SIGKILL"));
  const printed = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].setEncoding("utf8").on("data", (text: string) => {
      printed[name] += text;
    });
  const ended = once(child, "close").then(([code, signal]) => ({ code: code ?? signal, ...printed }));
  return { child, ended, until: (text: string) => until(() => printed.stdout.includes(text), text) };
}

const wordsOf = (role: string, place: StandbyEndpoint, act = "") => [
  process.execPath,
  program,
  role,
  JSON.stringify(place),
  act,
];
const aPlace = (): StandbyEndpoint => ({ address: join(scratchFolder(), "own", "socket"), identity: "same" });

async function aStandby(t: TestContext, place = aPlace()) {
  const standby = start(t, wordsOf("listen", place), { OF_STANDBY: "1" });
  await standby.until("listening");
  const call = (act: string, env = {}) => start(t, wordsOf("run", place, act), env);
  return { ...standby, place, call };
}

const ALONE = { code: 0, stdout: "alone\n", stderr: "" };

describe("a standby", () => {
  it("runs each command with its caller's variables and streams, and returns the exit code", async (t) => {
    const { call, place } = await aStandby(t);
    assert.deepEqual(await call("tell", { WORD: "one" }).ended, {
      code: 3,
      stdout: '["one",null,null]',
      stderr: "ü",
    });
    assert.equal((await call("tell").ended).stdout, "[null,null,null]");
    assert.equal(statSync(dirname(place.address)).mode & 0o777, 0o700);
  });

  it("passes a long log on whole and in order, and tells the command of a closed pipe", async (t) => {
    const { call } = await aStandby(t);
    const whole = Array.from({ length: 16 }, (_, mib) => String.fromCharCode(mib).repeat(2 ** 20)).join("");
    assert.ok((await call("flood").ended).stdout === whole);
    const reader = call("pipe");
    await reader.until("more");
    reader.child.stdout.destroy();
    assert.equal((await reader.ended).code, 7);
  });

  it("asks on its caller's terminal, in its colours and width, and hears Ctrl-C there", async (t) => {
    const { place } = await aStandby(t);
    const command = `stty cols 57; exec ${wordsOf("run", place, "ask").map(shellQuote).join(" ")}`;
    for (const [keys, answer] of [
      ["yex\u007fs\r", "yes"],
      ["\u0003", "^C"],
    ]) {
      const terminal = start(t, ["script", "--quiet", "--return", "--command", command, "/dev/null"], {
        TERM: "xterm-256color",
      });
      await terminal.until("Hire?");
      terminal.child.stdin.write(keys);
      const { code, stdout } = await terminal.ended;
      assert.ok(code === 0 && stdout.endsWith(`\u001b[31m${answer} at 57\u001b[39m`), JSON.stringify(stdout));
    }
  });

  it("sends a second caller away, and passes the first one's Ctrl-C on", async (t) => {
    const { call } = await aStandby(t);
    const first = call("wait");
    await first.until("waiting");
    assert.deepEqual(await call("tell").ended, ALONE);
    first.child.kill("SIGINT");
    assert.equal((await first.ended).code, 130);
  });

  for (const signal of ["SIGKILL", "SIGHUP"] as const)
    it(`ends with a caller that dies of ${signal}, and takes its socket along`, async (t) => {
      const { call, ended, place } = await aStandby(t);
      const caller = call("wait");
      await caller.until("waiting");
      caller.child.kill(signal);
      assert.equal((await caller.ended).code, signal);
      await ended;
      assert.ok(!existsSync(dirname(place.address)));
    });

  it("leaves the address to a later one", async (t) => {
    const first = await aStandby(t);
    const second = await aStandby(t, first.place);
    first.child.kill("SIGTERM");
    await first.ended;
    assert.equal((await second.call("tell").ended).code, 3);
  });

  it("does not listen in a folder that other users can enter", async (t) => {
    const place = aPlace();
    mkdirSync(dirname(place.address));
    chmodSync(dirname(place.address), 0o755);
    assert.match((await start(t, wordsOf("listen", place)).ended).stderr, /is open to other users/);
  });
});

describe("the command", () => {
  it("runs alone, and leaves the standby out of it, whenever something is off", async (t) => {
    const { call, child, ended, place } = await aStandby(t);
    const others = [
      wordsOf("run", { ...place, identity: "another version" }, "tell"),
      wordsOf("shell", place, "run"),
      wordsOf("run", place, "/dev/fd/63"),
      ["sh", "-c", 'echo | "$@"', "sh", ...wordsOf("run", place, "tell")],
    ];
    for (const words of others) assert.deepEqual(await start(t, words).ended, ALONE, words.join(" "));
    chmodSync(dirname(place.address), 0o755);
    assert.deepEqual(await call("tell").ended, ALONE);
    chmodSync(dirname(place.address), 0o700);
    child.kill("SIGSTOP");
    assert.deepEqual(await call("tell", { GIVES_UP: "1" }).ended, ALONE);
    child.kill("SIGCONT");
    await until(async () => (await call("wake").ended).code === 2);
    child.kill("SIGKILL");
    assert.equal((await ended).stdout, "listening\nwake\n");
    assert.deepEqual(await call("tell").ended, ALONE);
  });

  it("takes the submissions of a loop that reads a pipe, but no list from that pipe", {
    skip: process.platform !== "linux",
  }, async (t) => {
    const { place } = await aStandby(t);
    const piped = (...flags: string[]) =>
      start(t, ["sh", "-c", 'echo | "$@"', "sh", ...wordsOf("run", place, "tell"), ...flags]).ended;
    assert.equal((await piped("--wait")).code, 3);
    assert.deepEqual(await piped("--wait", "--commands", "-"), ALONE);
  });

  it("fails, and does not run again, if the standby dies after it has got the command line", async (t) => {
    const { call, child } = await aStandby(t);
    const caller = call("wait");
    await caller.until("waiting");
    child.kill("SIGKILL");
    const { code, stdout, stderr } = await caller.ended;
    assert.deepEqual([code, stdout], [1, "waiting"]);
    assert.match(stderr, /Its run may still be active/);
  });

  it("shares a standby only with the same build, folder and settings of Node and Dekuper", () => {
    const folder = scratchFolder({ "main.js": "", "other/main.ts": "" });
    const launcher = new URL("../../bin/launcher/standby.mjs", import.meta.url);
    const placeOf = (env = {}, cwd = folder, entry = "main.js"): StandbyEndpoint | null => {
      const script = `import { standbyPlace } from "${launcher}";
        console.log(JSON.stringify(standbyPlace(new URL("file://${join(folder, entry)}")) ?? null))`;
      return JSON.parse(
        spawnSync(process.execPath, ["--input-type=module", "-e", script], { env, cwd, encoding: "utf8" })
          .stdout,
      );
    };
    const place = placeOf();
    assert.deepEqual(placeOf({ HF_TOKEN: "new" }), place);
    for (const name of ["DEKUPER_KEY", "https_proxy", "TZ"])
      assert.notEqual(placeOf({ [name]: "other" })?.identity, place?.identity);
    assert.notEqual(placeOf({}, join(folder, "other"))?.address, place?.address);
    assert.equal(placeOf({}, folder, "other/main.ts"), null);
    writeFileSync(join(folder, "main.js"), "// built again");
    assert.notEqual(placeOf()?.identity, place?.identity);
  });
});
