/** Each recipe trains a real pretrained model from the command, with the real package index and Hub. */
import assert from "node:assert/strict";
import { globSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../kit/market.ts";
import { whyMissing } from "../releases/history.ts";
import { openReleasedMarket } from "../releases/released-market.ts";
import { releases } from "../releases/releases.ts";
import { checkout, versionOf } from "../releases/version.ts";
import { recipePython } from "./python.ts";

const hosts = await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]);
const market = await TestMarket.open({ mode: "light", providers: 2, images: ["torch"], hosts });
after(() => market[Symbol.asyncDispose]());
const { user: outsider } = market;

/** The user's own Python, which knows nothing of Dekuper. */
const own = scratchFolder();
const interpreter = await recipePython();
const python = (...args: string[]): Promise<string> =>
  outsider.program(interpreter, args, { env: { HF_HOME: join(own, "hub"), OMP_NUM_THREADS: "1" } }).output();
await python(join(import.meta.dirname, "make_data.py"));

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

const release = releases.find(({ version }) => version === "0.5.0") ?? assert.fail();
const skip = await whyMissing(release);

describe("dekuper tune", { concurrency: 2 }, () => {
  it("a spreadsheet becomes a classifier on two GPUs, across a move", async (t) => {
    const user = await newUser();
    const tune = ["tune", "tickets.csv", "--text", "subject", "--label", "team", "--yes"];
    assert.match(await user.start(...tune).said(1), /row 4: the label is empty/);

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

    assert.match(output, /Resuming from checkpoint-21, with 172 rows on 2x CPU/);
    const { scores, validation } = reportOf("moved");
    assert.ok(scores.head.accuracy > 0.8, "the frozen model's features are used");
    assert.deepEqual(
      validation.curve.map(({ step }: { step: number }) => step),
      [0, 4, 8, 12, 16, 20, 24, 28, 32, 33],
    );
    assert.match(output, /^HELD OUT +MAJORITY +BEFORE +HEAD +AFTER$/m);
    assertImproved(output);
    assert.match(output, /^rows +172 trained on, 49 held out, 1 truncated, 1 skipped$/m);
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
    assert.match(output, /Resuming from checkpoint-7,.*step 21\/21 /s);
    assert.doesNotMatch(run.stderr(), /all public hosts/);
    assertImproved(output);
    for (const stage of ["before", "head"])
      assert.deepEqual(reportOf("resumed").scores[stage], reportOf("first").scores[stage] ?? assert.fail());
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

  it("two workers share the training, and the result is the linear head if training ruins it", async (t) => {
    const user = await newUser();
    const output = await user.run(
      ...words("tune tickets.csv --text subject --label team --skip-bad-rows"),
      ...words("--workers 2 --cpu 1 --epochs 1 --batch-size 64 --learning-rate 1"),
    );
    t.diagnostic(output);
    assert.match(output, /rows on 2x CPU/);
    assert.match(output, /^ +Training did not beat a linear head.*\nbest +The linear head scored best/m);
  });

  it("later rows continue a run's model under the same name, with a new label, and across a resume", async (t) => {
    const user = await newUser();
    const [header = "", ...rows] = user
      .read("tickets.csv")
      .split("\r\n")
      .filter((_, line) => line === 2 || line > 4);
    const tune = words("tune months.csv --text subject --label team --cpu 1 --epochs 1 --yes");
    user.write({ "months.csv": [header, ...rows.filter((row) => !row.endsWith(";NA"))].join("\n") });
    await user.run(...tune, "--to", "january", "--never", market.provider(0).operator.address);
    rmSync(join(user.project, "january"), { recursive: true });
    user.write({ "months.csv": [header, ...rows].join("\n") });
    const run = user.start(...tune, ...words("--model months --to february"));
    await run.output();
    t.diagnostic(await run.said());
    const { leases } = await user.json<{ leases: { node: string }[] }>("show", "months");
    assert.equal(leases[0]?.node, market.provider(1).operator.address, "it inherits --never");
    const { before, after } = reportOf("february").scores;
    assert.ok(before.accuracy > 0.55 && before.accuracy < 0.7, "it knows two of the three labels");
    assert.ok(after.accuracy > 0.8);
    assert.match(await user.run(...words("tune months.csv --resume --epochs 2")), /Resuming from checkpoint/);
  });

  it("a run of 0.5.0 resumes, and a task folder of 0.5.0 runs", { skip }, async () => {
    const released = await versionOf(release);
    const upgrading = await openReleasedMarket(released, { providers: 1, images: ["torch"], hosts });
    await using network = upgrading.network;
    const user = (await network.consumer()).user.with({ project: outsider.project });
    user.write({ "old.csv": user.read("tickets.csv") });
    const tune = words("tune old.csv --text subject --label team --skip-bad-rows --cpu 1 --max-length 16");
    user.command = released.command;
    await user.run(...tune, ...words("--epochs 1 --to old"));
    await user.run(...tune, ...words("--epochs 1 --eject old-task"));
    await upgrading.upgrade();
    user.command = checkout.command;
    const output = await user.run(...words("tune old.csv --resume --epochs 2 --to continued"));
    assert.match(
      output,
      /Resuming from checkpoint-\d+, with 19\d rows.*^HELD OUT +MAJORITY +BEFORE +AFTER$/ms,
    );
    assertImproved(output);
    assert.deepEqual(reportOf("continued").scores.before, reportOf("old").scores.before);
    await user.run(...words("run old-task/task.yaml --to again"));
    assert.deepEqual(reportOf("again").rows, reportOf("old").rows);
  });
});
