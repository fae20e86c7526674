/** A real classifier labels a spreadsheet's file, from the command and from Python. It needs the real package index and Hub. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { TestMarket } from "../kit/market.ts";

const hosts = await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]);
const market = await TestMarket.open({ mode: "light", images: ["torch"], hosts });
after(() => market[Symbol.asyncDispose]());
const { user } = await market.consumer();

const words = (line: string): string[] => line.split(" ");
const saveAsAnsi = (name: string, lines: readonly string[]): void =>
  writeFileSync(join(user.project, name), `${lines.join("\r\n")}\r\n`, "latin1");

const THINGS = ["café grinder", "kettle", "lamp", "oven", "radio", "fan", "drill", "toaster"];
const TICKETS = {
  Billing: ["I was charged twice for the %", "Please refund the payment for the %"],
  Shipping: ["My % has not arrived yet", "Where is the parcel with my %?"],
  Repair: ["The % does not switch on", "Smoke came out of the %"],
};

it("a classifier is tuned on a file in Windows-1252, and labels the next one", async (t) => {
  const rows = Object.entries(TICKETS).flatMap(([team, texts]) =>
    THINGS.flatMap((thing) => texts.map((text) => `${text.replace("%", thing)};${team}`)),
  );
  saveAsAnsi("tickets.csv", ["Message;Team", ...rows]);
  await user.run(
    ...words("tune tickets.csv --text Message --label Team --encoding windows-1252 --gpu 0 --epochs 1 --yes"),
  );
  const june = [
    "No;Message;Amount;Team",
    "001;I was charged twice for the café;-12,50;Billing",
    ";;;",
    `002;${"Smoke came out of the mixer. ".repeat(150)};=1+1;Repair`,
    "003;Where is the parcel with my mixer?;7,00;",
  ];
  saveAsAnsi("june.csv", june);

  await t.test(
    "the command returns the file with its predictions, marks the cut, and scores it",
    async (t) => {
      const question = await user.start(...words("predict tickets june.csv --yes")).said(1);
      assert.match(question, /not text in the encoding UTF-8.*--encoding windows-1252: "café"/s);
      const run = user.start(...words("predict tickets june.csv --encoding windows-1252 --to june --yes"));
      assert.match(await run.output(), /^score +100\.0% accuracy and 100\.0% macro F1 on 2 labelled rows/m);
      t.diagnostic(await run.said());
      const csv = user.read("june/output/predictions.csv");
      t.diagnostic(csv);
      assert.deepEqual(csv.replace(/;[01],\d{4};\w+;0,\d{4};/g, ";…;").split("\r\n"), [
        `\ufeff${june[0]};prediction;confidence;runner_up;runner_up_confidence;correct;cut`,
        `${june[1]};Billing;…;yes;`,
        `${june[2]};;;;;;`,
        `${june[3]?.replace("=", "'=")};Repair;…;yes;input`,
        `${june[4]};Shipping;…;;`,
        "",
      ]);
    },
  );

  await t.test("the command lists the columns of a file that lacks the training's", async (t) => {
    user.write({ "july.csv": "id,Request\nT-1,My mixer has not arrived yet\n" });
    const said = await user.start(...words("predict tickets july.csv --yes")).said(1);
    t.diagnostic(said);
    assert.match(said, /no column "Message".*--text Request: "My mixer has not arrived yet"/s);
  });

  await t.test("Python chooses that column, and gets each label's probability", async () => {
    const code = `import dekuper
print(dekuper.predict("tickets", "july.csv", text="Request").fetch()["predictions"]["jsonlPath"])`;
    const path = (await user.python(code).output()).trim();
    const { prediction, scores } = JSON.parse(readFileSync(path, "utf8"));
    assert.deepEqual([prediction, Object.keys(scores).sort()], ["Shipping", Object.keys(TICKETS).sort()]);
  });
});
