/** Each recipe trains a real pretrained model from the command, with the real package index and Hub. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { defaultCacheDir } from "../../devnet/kubernetes/src/layout.ts";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../kit/market.ts";

const market = await TestMarket.open({
  mode: "light",
  providers: 2,
  images: ["torch"],
  hosts: await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]),
});
after(() => market[Symbol.asyncDispose]());
const { user: outsider } = market;

/** The user's own Python, which knows nothing of Dekuper. */
const own = scratchFolder();
const { folder: torch = "" } = await ensureLightImage("torch", { cacheDir: defaultCacheDir() });
await outsider
  .program(join(torch, "bin/python"), ["-m", "venv", "--system-site-packages", "--without-pip", own])
  .output();
const python = (...args: string[]): Promise<string> =>
  outsider
    .program(join(own, "bin/python"), args, { env: { HF_HOME: join(own, "hub"), OMP_NUM_THREADS: "1" } })
    .output();
await python(join(import.meta.dirname, "make_data.py"));
await python(
  "-m",
  "pip",
  "install",
  "--no-compile",
  "-r",
  join(import.meta.dirname, "../../packages/python/recipes/requirements.txt"),
);

const printedLines = (output: string): string =>
  /^# pip install.*?^print.*?$/ms.exec(output)?.[0] ?? assert.fail(output);
const reportOf = (result: string) => JSON.parse(outsider.read(`${result}/output/report.json`));

function assertImproved(output: string): void {
  assert.match(output, /^verdict +The model improved/m);
}

/** Makes the first attempt wait for its SIGTERM, however fast it trains. */
const HOLD = `
def hold(self, args, state, *_, **__):
    if not CHECKPOINT and state.global_step == 30:
        print("holding")
        while not self.has_signal:
            time.sleep(0.1)
Checkpoints.on_step_begin = hold
`;

/** All work in the folder that has the data. */
const newUser = async () => (await market.consumer()).user.with({ project: outsider.project });

describe("dekuper tune", { concurrency: 2 }, () => {
  it("a spreadsheet becomes a classifier on two GPUs, across a move", async (t) => {
    const user = await newUser();
    const tune = ["tune", "tickets.csv", "--text", "subject", "--label", "team", "--yes"];
    assert.match(await user.start(...tune).said(1), /line 4: the label is empty/);

    user.write({ "hold.py": HOLD });
    const run = user.start(
      ...[...tune, "--skip-bad-rows", "--gpu", "2", "--cpu", "2", "--epochs", "8", "--max-length", "24"],
      ...[
        "--input",
        "hold.py",
        "--setup",
        "cat hold.py >> training.py",
        "--learning-rate",
        "3e-4",
        "--to",
        "moved",
      ],
    );
    await run.until(/holding/);
    const checked = user.read("tickets.csv");
    user.write({ "tickets.csv": `${checked}A row that came later;NA\n` });
    await user.run("move", "tickets");
    const output = await run.output();
    t.diagnostic(await run.said());

    assert.match(output, /Resuming from checkpoint-31, with 72 rows on 2x CPU/);
    const lossAt = (step: number): number =>
      Number(new RegExp(`step ${step}/40 loss (\\S+)`).exec(output)?.[1]);
    assert.ok(lossAt(35) < 1.1 * lossAt(30) && lossAt(30) < 0.8 * lossAt(1), "the weights have moved along");
    assertImproved(output);
    assert.match(output, /^rows +72 trained on, 19 held out, 1 truncated, 1 skipped$/m);
    assert.match(
      await python("-c", printedLines(output).replace("Your text", "Refund my sofa")),
      /'label': '007'/,
    );

    assert.match(await user.start("tune", "tickets.csv", "--resume").said(2), /after a change of its data/);
    assert.deepEqual(globSync("runs/*/tune/*/*", { cwd: user.stateDir }), [], "no copy of the data stays");
  });

  it("conversations teach a language model its answers, and the samples stay private", async (t) => {
    const user = await newUser();
    const run = user.start(
      "tune",
      "support.jsonl",
      "--epochs",
      "1",
      "--batch-size",
      "2",
      "--learning-rate",
      "2e-3",
      "--cpu",
      "1",
      "--to",
      "chat",
      "--yes",
    );
    const output = await run.output();
    t.diagnostic(await run.said());
    assertImproved(output);
    const [sample] = JSON.parse(user.read("chat/private/home/samples.json"));
    assert.equal(sample.after, sample.expected);
    assert.notEqual(sample.before, sample.expected);
    assert.match(
      user.read("chat/output/model/README.md"),
      /^base_model: HuggingFaceTB\/SmolLM2-135M-Instruct$/m,
    );
    for (const path of ["receipt.json", "log", "output/report.json", "output/model/README.md"])
      assert.doesNotMatch(user.read(`chat/${path}`), /Send it back|samples\./, path);
    const greedy = printedLines(output).replace('"Hello"}]', '"My sofa is broken"}], do_sample=False');
    assert.match(await python("-c", greedy), /Ahoy/);
  });

  it("images become a classifier, and --resume adds epochs", async (t) => {
    const user = await newUser();
    await user.run(
      "tune",
      "shapes",
      "--skip-bad-rows",
      "--epochs",
      "1",
      "--batch-size",
      "8",
      "--cpu",
      "1",
      "--to",
      "first",
    );
    const run = user.start("tune", "shapes", "--resume", "--epochs", "4", "--to", "resumed", "--yes");
    const output = await run.output();
    t.diagnostic(await run.said());
    assert.match(run.stderr(), /stripes\/cut\.jpg: the file is cut short/);
    assert.match(output, /Resuming from checkpoint-6,/);
    assertImproved(output);
    assert.deepEqual(reportOf("resumed").scores.before, reportOf("first").scores.before);
    assert.match(await python("-c", printedLines(output)), /^\[\{'label': 'stripes'/);
  });

  it("an ejected recipe runs as a task, and says so if plain text has not improved the model", async (t) => {
    const user = await newUser();
    user.write({
      "notes.txt": Array.from({ length: 10 }, (_, day) => `It rained on day ${day}.\n`).join(""),
    });
    await user.run(
      "tune",
      "notes.txt",
      "--eject",
      "ejected",
      "--epochs",
      "1",
      "--batch-size",
      "4",
      "--learning-rate",
      "1",
      "--cpu",
      "1",
    );
    const output = await user.run("run", "ejected/task.yaml");
    t.diagnostic(output);
    assert.match(output, /^verdict +The model did not improve/m);
  });
});
