/** Each recipe trains a real pretrained model from the command, with the real package index and Hub. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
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
const install = (...args: string[]) => python("-m", "pip", "install", "--no-compile", ...args);
await install("--no-deps", "--target", join(own, "data"), "scikit-learn==1.10.0");
await python(join(import.meta.dirname, "make_data.py"), join(own, "data"));
await install("-r", join(import.meta.dirname, "../../packages/python/recipes/requirements.txt"));

const printedLines = (output: string): string =>
  /^# pip install.*?^print.*?$/ms.exec(output)?.[0] ?? assert.fail(output);
const reportOf = (result: string) => JSON.parse(outsider.read(`${result}/output/report.json`));

function assertImproved(output: string): void {
  assert.match(output, /^verdict +The model improved/m);
}

/** Makes the first attempt wait for its SIGTERM, however fast it trains. */
const HOLD = `
def hold(self, args, state, *_, **__):
    if not CHECKPOINT and state.global_step == 20:
        print("holding")
        while not self.has_signal:
            time.sleep(0.1)
Checkpoints.on_step_begin = hold
`;

/** All work in the folder that has the data. */
const newUser = async () => (await market.consumer()).user.with({ project: outsider.project });

const words = (line: string): string[] => line.split(" ");

describe("dekuper tune", { concurrency: 2 }, () => {
  it("a spreadsheet becomes a classifier on two GPUs, across a move", async (t) => {
    const user = await newUser();
    const tune = ["tune", "tickets.csv", "--text", "subject", "--label", "team", "--yes"];
    assert.match(await user.start(...tune).said(1), /line 4: the label is empty/);

    user.write({ "hold.py": HOLD });
    const run = user.start(
      ...tune,
      ...words("--skip-bad-rows --gpu 2 --cpu 2 --max-length 48 --to moved"),
      ...["--input", "hold.py", "--setup", "cat hold.py >> training.py"],
    );
    await run.until(/holding/);
    const checked = user.read("tickets.csv");
    user.write({ "tickets.csv": `${checked}A row that came later;NA\n` });
    await user.run("move", "tickets");
    const output = await run.output();
    t.diagnostic(await run.said());

    assert.match(output, /Resuming from checkpoint-21, with 192 rows on 2x CPU/);
    const lossAt = (step: number): number =>
      Number(new RegExp(`step ${step}/36 loss (\\S+)`).exec(output)?.[1]);
    assert.ok(lossAt(25) < 0.8 * lossAt(1), "the weights have moved along");
    assertImproved(output);
    assert.match(output, /^rows +192 trained on, 49 held out, 1 truncated, 1 skipped$/m);
    assert.match(
      await python("-c", printedLines(output).replace("Your text", "Decode the MIME header")),
      /'label': '007'/,
    );

    assert.match(await user.start("tune", "tickets.csv", "--resume").said(2), /after a change of its data/);
    assert.deepEqual(globSync("runs/*/tune/*/*", { cwd: user.stateDir }), [], "no copy of the data stays");
  });

  it("conversations improve a language model with the defaults, and the samples stay private", async (t) => {
    const user = await newUser();
    const run = user.start(
      ...words("tune support.jsonl --model HuggingFaceTB/SmolLM2-135M-Instruct --to chat --yes"),
    );
    const output = await run.output();
    t.diagnostic(await run.said());
    assertImproved(output);
    const [sample] = JSON.parse(user.read("chat/private/home/samples.json"));
    assert.notEqual(sample.after, sample.before);
    assert.match(
      user.read("chat/output/model/README.md"),
      /^base_model: HuggingFaceTB\/SmolLM2-135M-Instruct$/m,
    );
    for (const path of ["receipt.json", "log", "output/report.json", "output/model/README.md"])
      for (const text of [sample.input, sample.expected, "samples."])
        assert.ok(!user.read(`chat/${path}`).includes(text), `${path} has ${text}`);
    const greedy = printedLines(output).replace(
      '"Hello"}]',
      `${JSON.stringify(sample.input)}}], do_sample=False`,
    );
    // At the pod's precision, the loaded model must repeat the sample word for word.
    const answer = await python("-c", greedy.replace("tokenizer=path", '$&, dtype="float32"'));
    assert.ok(answer.includes(sample.after), answer);
  });

  it("images become a classifier without the damaged ones, and --resume adds epochs", async (t) => {
    const user = await newUser();
    await user.run(...words("tune digits --skip-bad-rows --epochs 1 --batch-size 8 --cpu 1 --to first"));
    const run = user.start(...words("tune digits --resume --epochs 3 --to resumed --yes"));
    const output = await run.output();
    t.diagnostic(await run.said());
    assert.match(run.stderr(), /0\/cut\.jpg: the file is cut short/);
    assert.match(output, /2 skipped\ndamaged +1 image could not be decoded/);
    assert.equal(user.read("resumed/private/home/damaged.txt"), "0/garbled.png\n");
    assert.match(output, /Resuming from checkpoint-8,.*step 24\/24 /s);
    assert.doesNotMatch(run.stderr(), /all public hosts/);
    assertImproved(output);
    assert.deepEqual(reportOf("resumed").scores.before, reportOf("first").scores.before);
    assert.match(await python("-c", printedLines(output)), /^\[\{'label': '0'/);
  });

  it("an ejected recipe learns plain text in the background, and fetch shows its scores", async (t) => {
    const user = await newUser();
    await user.run(...words("tune notes.txt --eject ejected --cpu 1"));
    await user.run("run", "ejected/task.yaml", "--detach");
    assertImproved(await user.run("attach", "notes"));
    const output = await user.run("fetch", "notes", "--to", "fetched");
    t.diagnostic(output);
    assertImproved(output);
    assert.match(await python("-c", printedLines(output)), /'generated_text': .The/);
  });

  it("two workers share the training, and the result says so if the model has not improved", async (t) => {
    const user = await newUser();
    const output = await user.run(
      ...words("tune tickets.csv --text subject --label team --skip-bad-rows"),
      ...words("--workers 2 --cpu 1 --epochs 1 --batch-size 64 --learning-rate 1"),
    );
    t.diagnostic(output);
    assert.match(output, /rows on 2x CPU/);
    assert.match(output, /^verdict +The model did not (clearly )?improve/m);
  });
});
