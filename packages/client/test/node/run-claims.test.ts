import { deepEqual, equal, ok } from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { RunClaims } from "../../src/node/host/run-claims.ts";

function aFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "dekuper-claims-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

it("keeps a thousand claims in one file, which goes with the last of them", async (t) => {
  const folder = aFolder(t);
  const [own, other] = [new RunClaims(folder, "log"), new RunClaims(folder)];
  const [first, ...rest] = await Promise.all(Array.from({ length: 1_000 }, (_, at) => own.claim(`${at}`)));
  equal(readdirSync(folder).length, 1);
  deepEqual([await own.claim("0"), await other.claim("0")], [undefined, undefined]);
  equal(other.holderOf("999")?.logFile, "log");
  first?.();
  const taken = await other.claim("0");
  ok(taken);
  for (const release of [taken, ...rest]) release?.();
  deepEqual(readdirSync(folder), []);
});

it("gives each run to one of two processes that race for all, and frees those of a killed one", async (t) => {
  const folder = aFolder(t);
  const script = `
    const { RunClaims } = await import(${JSON.stringify(import.meta.resolve("../../src/node/host/run-claims.ts"))});
    const claims = new RunClaims(${JSON.stringify(folder)});
    process.on("message", async () => {
      const won = [];
      for (let id = 0; id < 300; id++) if (await claims.claim(String(id))) won.push(id);
      process.send(won);
    }).send("ready");`;
  const start = () =>
    spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: ["ignore", 1, 2, "ipc"] });
  const children = [start(), start()];
  t.after(() => children.map((child) => child.kill("SIGKILL")));
  await Promise.all(children.map((child) => once(child, "message")));
  for (const child of children) child.send("go");
  const answers = await Promise.all(children.map((child) => once(child, "message")));
  const won = answers.flatMap(([ids]): number[] => ids);
  deepEqual([won.length, new Set(won).size], [300, 300]);
  await Promise.all(children.map((child) => child.kill("SIGKILL") && once(child, "exit")));
  deepEqual([new RunClaims(folder).holderOf("7"), readdirSync(folder)], [undefined, []]);
});
