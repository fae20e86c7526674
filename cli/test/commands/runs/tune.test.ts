import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, readdirSync, readFileSync, truncateSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { askHere, runHere } from "../../../../test/kit/in-process.ts";
import { formatTuneCommand, recipeFlagsOf } from "../../../src/commands/runs/tune/flags.ts";
import { formerReadingOf } from "../../../src/commands/runs/tune/older-formats/former-reading.ts";
import { tunedModelOf } from "../../../src/commands/runs/tune/result.ts";
import { openSeekable } from "../../../src/commands/runs/tune/seekable-file.ts";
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
  assert.match(seen, /^rows +17 to train on, 5 held out\nlabels +of all 22 rows: 007 \(11\), NA \(11\)$/m);
  assert.match(seen, /^preview +=1\+1 → 007\n +\?\[2J\? → NA\n +長{30}… → NA$/m);
});

it("tune --check takes test rows, shows a whole example, and names both answers to a question", async () => {
  const table = (from: number) =>
    `text,label,title\n${rows.map((_, at) => `"Row\n${from + at}",${at % 2},My title ${at}\n`).join("")}`;
  const stateDir = scratchFolder({ "a.csv": table(0), "b.csv": table(20) });
  const args = ["tune", join(stateDir, "a.csv"), "--test", join(stateDir, "b.csv"), "--check"];
  const { stdout, stderr } = await runHere(args, { stateDir });
  assert.match(stdout, /20 to train on, 20 held out \(your test rows\)/, stderr);
  assert.match(stdout, /^example +\[text\]\n +Row\n +0\n +\[label, learned\] 0$/m);
  assert.match(stderr, /warning: The column "title".*--text '\{text\}\\n\{title\}'.*--ignore title/s);
  assert.match(stderr, /A launch asks about this/);
});

it("tune stops at an open question, even with --yes, until it is answered or allowed", async () => {
  const table = `text,label,title\n${rows.map((_, at) => `Row ${at},${at % 2},My title ${at}\n`).join("")}`;
  const stateDir = scratchFolder({ "a.csv": table });
  // The model is looked at only after the data.
  const later = ["--eject", join(stateDir, "task"), "--model", "not a model"];
  const tune = async (...flags: string[]) =>
    JSON.parse(
      (await runHere(["tune", join(stateDir, "a.csv"), "--yes", "--json", ...later, ...flags], { stateDir }))
        .stdout,
    ).error;
  const { code, message, hint } = await tune();
  assert.equal(code, "LAUNCH_REFUSED");
  assert.match(`${message} ${hint}`, /--ignore title.*--allow unused-column/s);
  for (const answer of [
    ["--ignore", "title"],
    ["--allow", "unused-column"],
  ])
    assert.match((await tune(...answer)).message, /not a model/);
});

it("a run of 0.5.0 resumes with the rows that it had, and a later one gets no other flags", async () => {
  const stateDir = scratchFolder({
    "a.txt": rows.map((_, at) => `Paragraph ${at} has\ntwo lines.\n\n`).join(""),
    "a.csv": `text,label,split\n${rows.map((_, at) => `Row ${at},${at % 2},${at < 16 ? "train" : "test"}\n`).join("")}`,
  });
  const context = { progress: { step: () => undefined, clear: () => undefined } } as never;
  // Release 0.5.0 gave these digests.
  for (const [name, DATA_VERSION, flags] of [
    ["a.txt", "9df96423071e", { format: "lines" }],
    ["a.csv", "ee3cbbedb40f", { ignore: "split" }],
  ] as const) {
    const read = (more = {}) => formerReadingOf(context, join(stateDir, name), {}, { DATA_VERSION, ...more });
    assert.deepEqual([await read(), await read({ VALIDATION_PERCENT: "10" })], [flags, {}]);
  }
});

it("a run of 0.7.0 resumes with its template's empty lines", async () => {
  const lines = rows.map((_, at) => `Row ${at},${at % 3 === 0 ? "late" : ""},${at % 2}\n`);
  const path = join(scratchFolder({ "a.csv": `text,note,label\n${lines.join("")}` }), "a.csv");
  const context = { progress: { step: () => undefined, clear: () => undefined } } as never;
  // That release gave this digest.
  const earlier = { DATA_VERSION: "6c6fdeed0117", VALIDATION_PERCENT: "10" };
  assert.deepEqual(await formerReadingOf(context, path, { text: "{text}\\nnote: {note}" }, earlier), {
    text: "{text}\\Nnote: {note}",
  });
});

it("a data file is read beyond 4 GiB, and not after it has changed", async () => {
  const path = join(scratchFolder({ "a.csv": "" }), "a.csv");
  truncateSync(path, 5 * 2 ** 30); // sparse, so it takes no space
  appendFileSync(path, "end");
  const tail = (await openSeekable(path)).slice(5 * 2 ** 30);
  assert.equal(Buffer.from(await tail.arrayBuffer()).toString(), "end");
  truncateSync(path, 0);
  await assert.rejects(tail.arrayBuffer(), /changed while it was read/);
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

  assert.match((await eject()).stderr, /row 24: it has 1 cell/);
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
  const flags = { text: "User's $& {a}\\n{b}", epochs: "2", combineLabels: true, skipBadRows: true };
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
