/** The command trains and uses real pretrained classifiers, with the real package index and Hub. `test_scripts.py` has the variants. */
import assert from "node:assert/strict";
import { globSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { ownPython, printedLines } from "./own-python.ts";

reuseCommandProcesses();
const hosts = await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]);
const market = await TestMarket.open({ mode: "light", providers: 3, images: ["torch"], hosts });
after(() => market[Symbol.asyncDispose]());
const { project } = market.user;
await ownPython(market.user, join(import.meta.dirname, "make_data.py"));

/** All work in the folder that has the data. */
const newUser = async () => (await market.consumer()).user.with({ project });
const words = (line: string): string[] => line.split(" ");
const reportOf = (result: string) => JSON.parse(market.user.read(`${result}/output/report.json`));

const IMPROVED = /^verdict +The model improved/m;
/** Makes the first attempt wait for its SIGTERM, however fast it trains. */
const HOLD = `
def hold(self, args, state, *_, **__):
    if not CHECKPOINT and state.global_step == 5:
        print("holding")
        while not self.has_signal:
            time.sleep(0.1)
Checkpoints.on_step_begin = hold
`;

describe("dekuper tune", { concurrency: 2 }, () => {
  it("a spreadsheet becomes a classifier, which later rows continue", async (t) => {
    const user = await newUser();
    const tickets = user.read("tickets.csv");
    const tune = words("tune months.csv --text subject --label team --cpu 1 --max-length 48 --yes");
    const avoided = market.provider(0).operator.address;
    let printed = "";

    await t.test("two workers share the training, and deliver the linear head if it ruins that", async () => {
      user.write({ "months.csv": tickets.replaceAll(/^.*;NA\r\n/gm, "") });
      assert.match(await user.start(...tune).said(1), /row 4: the label is empty/);
      const output = await user.run(
        ...tune,
        ...words("--skip-bad-rows --workers 2 --epochs 1 --batch-size 64 --learning-rate 1 --to january"),
        ...["--never", avoided],
      );
      assert.match(output, /rows on 2x CPU/);
      assert.match(output, /^ +Training did not beat a linear head.*\nbest +The linear head scored best/m);
      assert.ok(reportOf("january").scores.head.accuracy > 0.8, "the frozen model's features are used");
      rmSync(user.path("january"), { recursive: true });
    });

    await t.test(
      "a run of the same name learns a new label from the checked rows, across a move",
      async (t) => {
        user.write({ "months.csv": tickets, "hold.py": HOLD });
        const run = user.start(
          ...tune,
          ...words("--skip-bad-rows --model months --epochs 1 --to february"),
          ...["--input", "hold.py", "--setup", "cat hold.py >> training.py"],
        );
        await run.until(/holding/);
        const { leases } = await jsonHere<{ leases: { node: string }[] }>(user, "show", "months");
        assert.equal(leases[0]?.node, market.provider(1).operator.address, "it inherits --never");
        user.write({ "months.csv": `${tickets}A row that came later;NA\n` });
        await user.run("move", "months");
        const output = await run.output();
        t.diagnostic(await run.said());

        assert.match(output, /Resuming from checkpoint-6, with 17\d rows/);
        assert.match(output, /^HELD OUT +MAJORITY +BEFORE +HEAD +AFTER$/m);
        assert.match(output, IMPROVED);
        assert.match(output, /^rows +17\d trained on, 49 held out, 1 truncated, 1 skipped$/m);
        const { before, after } = reportOf("february").scores;
        assert.ok(before.accuracy > 0.5 && before.accuracy < 0.7, "it knows two of the three labels");
        assert.ok(after.accuracy > 0.8);
        printed = printedLines(output).replace("Your text", "Decode the MIME header");
      },
    );

    await t.test("the printed lines load the model", async () => {
      assert.match(await ownPython(user, "-c", printed), /'label': '007'/);
    });

    await t.test("--resume adds an epoch, unless the data has changed", async () => {
      const resume = words("tune months.csv --resume --epochs 2 --to march --yes");
      assert.match(await user.start(...resume).said(2), /after a change of its data/);
      user.write({ "months.csv": tickets });
      assert.match(await user.run(...resume), /Resuming from checkpoint-11,.*step 22\/22 /s);
      for (const stage of ["before", "head"])
        assert.deepEqual(
          reportOf("march").scores[stage],
          reportOf("february").scores[stage] ?? assert.fail(),
        );
      assert.deepEqual(globSync("runs/*/tune/*/*", { cwd: user.stateDir }), [], "no copy of the data stays");
    });

    await t.test("predict lists the columns of a file that lacks the training's", async () => {
      user.write({ "july.csv": "id,Request\nT-1,My mixer has not arrived yet\n" });
      assert.match(
        await user.start(...words("predict months july.csv --yes")).said(1),
        /no column "Subject".*--text Request: "My mixer has not arrived yet"/s,
      );
    });

    await t.test(
      "predict returns a file in Windows-1252 with its labels, marks the cut, and scores it",
      async () => {
        const june = [
          "No;Subject;Amount;Team",
          "001;Decode the MIME header of the café;-12,50;007",
          ";;;",
          `002;${"Cancel the future, and stop the event loop. ".repeat(150)};=1+1;NA`,
          "003;Parse the address in a message header;7,00;",
        ];
        writeFileSync(user.path("june.csv"), `${june.join("\r\n")}\r\n`, "latin1");
        const predict = words("predict months june.csv --to june --yes");
        assert.match(
          await user.start(...predict).said(1),
          /not text in the encoding UTF-8.*--encoding windows-1252: "café"/s,
        );
        assert.match(
          await user.run(...predict, "--encoding", "windows-1252"),
          /^score +100\.0% accuracy and 100\.0% macro F1 on 2 labelled rows/m,
        );
        const csv = user.read("june/output/predictions.csv");
        assert.deepEqual(csv.replace(/;[01],\d{4};[^;]+;0,\d{4};/g, ";…;").split("\r\n"), [
          `\ufeff${june[0]};prediction;confidence;runner_up;runner_up_confidence;correct;cut`,
          `${june[1]};007;…;yes;`,
          `${june[2]};;;;;;`,
          `${june[3]?.replace("=", "'=")};NA;…;yes;input`,
          `${june[4]};007;…;;`,
          "",
        ]);
        const [first = ""] = user.read("june/output/predictions.jsonl").split("\n");
        assert.deepEqual(Object.keys(JSON.parse(first).scores).sort(), ["007", "=1+1", "NA"]);
      },
    );
  });

  it("an ejected recipe learns images without the damaged ones, and fetch shows its scores", async (t) => {
    const user = await newUser();
    const eject = user.start(
      ...words("tune digits --skip-bad-rows --epochs 1 --cpu 1 --eject ejected --yes"),
    );
    assert.match(await eject.said(), /0\/cut\.jpg: the file is cut short/);
    const launch = user.start(...words("run ejected/task.yaml --detach --yes"));
    assert.doesNotMatch(await launch.said(), /all public hosts/);
    assert.match(await user.run("attach", "digits"), IMPROVED);
    const output = await user.run("fetch", "digits", "--to", "fetched");
    t.diagnostic(output);
    assert.match(output, IMPROVED);
    assert.match(output, /2 skipped\ndamaged +1 image could not be decoded/);
    assert.equal(user.read("fetched/private/home/damaged.txt"), "0/garbled.png\n");
    assert.match(await ownPython(user, "-c", printedLines(output)), /^\[\{'label': '0'/);
  });
});
