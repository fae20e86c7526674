import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { askHere, runHere } from "../../../../test/kit/in-process.ts";
import { formatTuneCommand, recipeFlagsOf } from "../../../src/commands/runs/tune/flags.ts";
import { tunedModelOf } from "../../../src/commands/runs/tune/result.ts";
import { Terminal } from "../../../src/output/terminal.ts";

const rows = Array.from(
  { length: 20 },
  (_, index) => `${"長".repeat(60)}${index},${index % 2 ? "007" : "NA"}\n`,
);
const TABLE = `text,label\n=1+1,007\n\x1b[2J\u202e,NA\n${rows.join("")}`;

it("tune --check shows cells as text, within 80 columns, and needs no market", async () => {
  const stateDir = scratchFolder({ "a.csv": TABLE });
  const { code, seen } = await askHere(["tune", join(stateDir, "a.csv"), "--check"], { stateDir });
  assert.equal(code, 0, seen);
  assert.match(seen, /^rows +17 to train on, 5 held out\nlabels +007 \(11\), NA \(11\)$/m);
  assert.match(seen, /^preview +=1\+1 → 007\n +\?\[2J\? → NA\n +長{30}… → NA$/m);
});

it("tune names the kind of a fault only in JSON", async () => {
  const stateDir = scratchFolder({ "a.csv": "A,B\n1,2\n", "a.json": "[]" });
  const check = (name: string, ...flags: string[]) =>
    runHere(["tune", join(stateDir, name), "--check", ...flags], { stateDir });
  for (const name of ["a.csv", "a.json"]) {
    assert.match((await check(name)).stderr, /^error: .*\nhint: /m);
    assert.match((await check(name, "--json")).stdout, /"fault": ?"(columns|format)"/);
  }
});

it("tune --eject writes a task folder, overwrites nothing, and leaves nothing after bad data", async () => {
  const siblings = ["config.json", "model.safetensors", "vocab.txt"].map((rfilename) => ({ rfilename }));
  await using hub = createServer((_, response) =>
    response.end(JSON.stringify({ sha: "a".repeat(40), safetensors: { total: 1e8 }, siblings })),
  );
  await once(hub.listen(0, "127.0.0.1"), "listening");
  const env = { HF_ENDPOINT: `http://127.0.0.1:${(hub.address() as AddressInfo).port}` };
  const stateDir = scratchFolder({ "a.csv": `${TABLE}bad\n` });
  const eject = (...flags: string[]) =>
    runHere(["tune", join(stateDir, "a.csv"), "--eject", join(stateDir, "task"), ...flags], {
      stateDir,
      env,
    });

  assert.match((await eject()).stderr, /line 24: it has 1 cell/);
  assert.deepEqual(readdirSync(stateDir), ["a.csv"]);
  const { stdout, stderr } = await eject(
    "--skip-bad-rows",
    "--gpu",
    "2",
    "--epochs",
    "7",
    "--duration",
    "3h",
    "--region",
    "DE",
  );
  assert.match(stdout, /run \S+task\.yaml --region DE$/m, stderr);
  assert.match(
    readFileSync(join(stateDir, "task/task.yaml"), "utf8"),
    /EPOCHS: "7" #.*gpu: 2x 9GB\+\n +duration: 3h/s,
  );
  assert.match((await eject("--skip-bad-rows")).stderr, /is not empty/);
  assert.ok(readdirSync(join(stateDir, "task")).includes("train.py"));
});

it("a recipe's flags come back from the recorded command", () => {
  const flags = { text: "User's $& text", epochs: "2", skipBadRows: true };
  assert.deepEqual(
    recipeFlagsOf({ origin: { again: formatTuneCommand("my data.csv", { ...flags, gpu: "2" }, {}) } }),
    flags,
  );
});

it("a provider's report puts neither control characters nor code on the terminal", async () => {
  const report = {
    ...{ version: 1, kind: "chat", verdict: "not-improved", usage: "import evil" },
    scores: { before: { loss: 2 }, after: { loss: "evil", evil: 1 } },
    rows: { trained: 8, heldOut: 2, truncated: 0, skipped: 0 },
  };
  const folder = scratchFolder({
    "output/report.json": JSON.stringify(report),
    "private/home/samples.json": JSON.stringify([
      { input: "a", expected: "007", before: "\x1b[2J", after: "b\nc" },
    ]),
  });
  const resultOf = (outcome: string) =>
    tunedModelOf({ outputPath: join(folder, "output"), statement: { outcome } as never });
  const lines: string[] = [];
  (await resultOf("Success"))?.print(
    Object.assign(new Terminal({ stdout: new PassThrough() } as never, false), {
      line: (text = "") => lines.push(text),
    }),
  );
  assert.match(lines.join("\n"), /loss +2\.000 +diverged\n.*a +007 +\?\[2J +b c\n.*did not improve/s);
  assert.doesNotMatch(lines.join(), /evil/);
  assert.equal(await resultOf("Failure"), undefined);
});
