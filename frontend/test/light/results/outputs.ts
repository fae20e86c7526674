import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { promisify } from "node:util";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { sized } from "../../../../test/kit/sizes.ts";
import { until } from "../../../../test/kit/until.ts";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import { setTaskFields } from "../../form-page.ts";
import {
  button,
  download,
  endOfRun,
  field,
  openDraft,
  openPage,
  openTab,
  orderRun,
  RUN,
  runDraft,
  stopRun,
  storedText,
} from "../../task-path.ts";

const STEPS = 30_000;
/** 100,000 lines, a long curve, and 1,000 files in ten folders. */
const MANY = `set -e
echo "the very first line"; seq 99999
(echo step,reward; seq ${STEPS} | sed 's/.*/&,&/') > /output/progress.csv
for folder in $(seq 10); do
  mkdir -p /output/ckpt/$folder
  for file in $(seq 100); do echo $folder/$file > /output/ckpt/$folder/$file.txt; done
done
`;
/** Python checks the sum of each file. */
const READ_ZIP = `import hashlib, json, sys, zipfile
archive = zipfile.ZipFile(sys.argv[1])
texts = {one.filename: archive.read(one).decode() for one in archive.infolist() if one.file_size < 100 and not one.is_dir()}
print(json.dumps([texts, hashlib.file_digest(archive.open("output/model.bin"), "md5").hexdigest()]))`;

export function describeOutputs({ url, visitor }: AppMarket): void {
  describe("what a run writes", () => {
    it("is searched in 100,000 lines, exports every point of its curve, and arrives with 1,000 files and a large one in one click", async () => {
      await using user = await visitor(20);
      const { page } = user;
      user.context.setDefaultTimeout(sized(300_000, 1_200_000));
      const big = `dd if=/dev/urandom bs=1000000 count=${sized(50, 2_000)} 2>/dev/null | tee /tmp/model.bin | md5sum > /output/md5\nmv /tmp/model.bin /output/`;
      await orderRun(page, url, {
        script: MANY + big,
        resources: { memory: "1Gi", storage: sized("1Gi", "6Gi") },
      });
      await openTab(page, "Log");
      await page.getByRole("log").getByText("99999").waitFor();
      await page.getByLabel("Search the log").fill("VERY first");
      await page.getByRole("log").getByText("the very first line").waitFor();
      assert.ok(
        (await page.getByRole("log").locator("div").count()) < 500,
        "only the lines in view are drawn",
      );
      assert.equal(await endOfRun(page), "Succeeded");
      await openTab(page, "Charts");
      const rows = Array.from({ length: STEPS }, (_, at) => `${at + 1},${at + 1}\r\n`);
      const curve = readFileSync(await download(page, "Download CSV"), "utf8");
      assert.equal(curve, `step,reward\r\n${rows.join("")}`);
      await openTab(page, "Files");
      await page.getByText(sized(/1,003 files, 4[78](\.\d)? MiB/, /1,003 files, 1\.9 GiB/)).waitFor();
      const { stdout } = await promisify(execFile)("python3", [
        "-c",
        READ_ZIP,
        await download(page, "Download these files"),
      ]);
      const [texts, md5] = JSON.parse(stdout);
      assert.deepEqual(
        [Object.keys(texts).length, texts["output/ckpt/7/42.txt"], texts["output/md5"]],
        [1001, "7/42\n", `${md5}  -\n`],
      );
    });

    it("stays text in pages and CSV, and no secret is in a link or in the storage", async () => {
      await using user = await visitor(20);
      const { page } = user;
      const html = "<img id=hit src=x>";
      const secrets = [
        "correct horse battery",
        "hf_0123456789abcdefghijABCDEFGHIJ",
        "f1le-s3cret-9x8y7z",
      ] as const;
      const script = `echo '${html} =1+1' | tee '/output/${html}.html'
echo '<svg xmlns="http://www.w3.org/2000/svg" id="hit" width="9" height="9"/>' > /output/plot.svg
echo '{"step": 1, "${html}": 2}' > /output/metrics.jsonl
echo "$WORDS, $HF_TOKEN, $API_KEY: \${#WORDS} \${#HF_TOKEN} \${#API_KEY}"`;
      await openDraft(page, url, { name: "=1+1 <b>", script, resources: { gpu: "H100" } });
      await setTaskFields(page, { env: { HF_TOKEN: secrets[1] } });
      await field(page, "Secrets").fill("WORDS");
      await button(page, "Add the secret").click();
      await field(page, "WORDS").fill(secrets[0]);
      await page
        .getByLabel("Add files")
        .setInputFiles(`${scratchFolder({ ".env": `API_KEY=${secrets[2]}` })}/.env`);
      await page.getByText(/Gets your files.*API_KEY/).waitFor();
      await button(page, "Copy link").click();
      await button(page, "Copied").waitFor();
      const link = decodeURIComponent(
        (await page.evaluate<string>("navigator.clipboard.readText()")).replaceAll("+", " "),
      );
      assert.match(link, /HF_TOKEN/);
      const shows = async (text: string) => {
        await page.getByText(text).filter({ visible: true }).first().waitFor();
        assert.equal(await page.locator("#hit").count(), 0, text);
      };
      await shows("=1+1 <b id=hit>Halle</b>");
      await runDraft(page);
      await shows(`***, ***, ***: ${secrets.map(({ length }) => length).join(" ")}`);
      await page.getByRole("slider", { name: `${html}, by step` }).waitFor();
      await shows(`${html} =1+1`);
      await openTab(page, "Files");
      await shows("This browser keeps a copy.");
      await button(page, `${html}.html`).click();
      await shows(`${html} =1+1`);
      await button(page, "plot.svg").click();
      assert.match((await page.getByAltText("Content of plot.svg").getAttribute("src")) ?? "", /^data:/);
      await openPage(page, url, "My runs");
      await shows(html);
      await openPage(page, url, "Balance");
      await shows("to =1+1 <b id=hit>Halle</b> for 1m");
      const [statement] = await Promise.all([
        page.waitForEvent("download"),
        button(page.getByRole("region", { name: "Statement", exact: true }), "Download CSV").click(),
      ]);
      assert.match(readFileSync(await statement.path(), "utf8"), /,1-1-b,"?'=1\+1 <b id=hit>Halle/);
      const kept = link + (await storedText(page));
      assert.deepEqual(
        secrets.filter((secret) => kept.includes(secret)),
        [],
      );
    });

    it("is offered through the command if it is large, also in the home folder", async () => {
      await using user = await visitor(50);
      const { page } = user;
      const script = "head -c 270000000 /dev/zero > ~/model.pt";
      await orderRun(page, url, { script, resources: { storage: "1Gi" } });
      await page.getByText(/^dekuper fetch 0x[0-9a-f]{8} /).waitFor();
      await openTab(page, "Files");
      await page.getByText("The command also wrote 1 file").waitFor();
      await looksRight(page, "large-result");
    });

    it("is there while it runs, comes back with Resume, and feeds the next run", async () => {
      await using user = await visitor(20);
      const { page } = user;
      const project = scratchFolder({
        "task.yaml": "name: mine\ntemplate: batch\ncommand: ./run.sh\ninputs: [.]\nduration: 30m\n",
        "run.sh": `#!/bin/sh
if [ -e saved.txt ]; then echo "found $(cat saved.txt $CHECKPOINT_DIR/step)"; exit; fi
trap 'exit 0' TERM
printf ' at 7' > $CHECKPOINT_DIR/step; printf "$(cat data/*)" > saved.txt; sleep 1800 & wait`,
        ".gitignore": "*.private\n",
        "data/words.txt": "forty-two",
        "data/notes.private": "stays here",
      });
      await page.goto(`${url}/submit?start=script`);
      await page.waitForURL(`${url}/submit`);
      await page.getByLabel("Add a folder").setInputFiles(project);
      await page.getByText("Excluded, as ignored or secret: data/notes.private").waitFor();
      await runDraft(page);
      await openTab(page, "Files");
      await page.getByText("1 file, 9 B").waitFor();
      assert.equal(readFileSync(await download(page, "Download saved.txt"), "utf8"), "forty-two");
      assert.match(readFileSync(await download(page, "Download the checkpoint"), "latin1"), /step.* at 7/s);
      await stopRun(page);
      await page.getByText(/ in total, at/).waitFor();
      await button(page, "Resume").click();
      await page.getByText("It resumes from 2 saved files").waitFor();
      await runDraft(page);
      await page.getByRole("log").getByText("found forty-two at 7").waitFor();
      await until("the title", async () => (await page.title()).startsWith("mine: Succeeded"));
      await page.getByText(/ in total, at/).waitFor();
      const byPrefix = page.url().slice(0, -56);
      await openTab(page, "Files");
      const earlier = readFileSync(await download(page, "Download the earlier save"), "latin1");
      assert.match(earlier, /output\/saved\.txt.*forty-two.*checkpoint\/step.* at 7/s);
      await looksRight(page, "earlier-save");
      await page.goto(`${url}/submit`);
      await button(page, RUN).waitFor();
      assert.equal(
        await page.getByText("It resumes from").count(),
        0,
        "the form starts from the beginning again",
      );
      await page.goto(byPrefix);
      await button(page, "Change and run").click();
      await page.getByText("It resumes from 2 saved files").waitFor();
      await orderRun(page, url, { script: "cat saved.txt", inputs: ["run://mine/saved.txt"] });
      await page.getByRole("log").getByText("forty-two").waitFor();
    });
  });
}
