import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { basename, join } from "node:path";
import { after, before, it } from "node:test";
import { scratchFolder, writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { until } from "../../../test/kit/until.ts";
import { launchBrowser, looksRight, type Page } from "../browser.ts";
import { chooseStart, copiesIn, logs, panelOf, shows } from "../form-page.ts";
import { type GpuMarket, startGpuMarket } from "../gpu-market.ts";
import {
  button,
  dropFolder,
  endOfRun,
  field,
  openDraft,
  openPage,
  RUN,
  runDraft,
  storedText,
} from "../task-path.ts";

const WALLET = "Local test account";
const PROJECT = {
  "bench.py": 'print("benchmark")',
  "finetune.py": "import model\nprint(model.NAME)",
  "model.py": 'NAME = "first model"',
  ".gitignore": "*.private\ndata/\n",
  "notes.private": "",
  "data/raw/words.txt": "",
  "venv/pyvenv.cfg": "",
  "venv/bin/activate.py": "",
};

let market: GpuMarket;
before(async () => {
  // Handles for folders are the whole browser's.
  market = await startGpuMarket(["North"], {}, launchBrowser);
});
after(() => market?.stop());

it("a folder that the browser gives a handle for, from its drop until it is gone", async (t) => {
  const folder = scratchFolder(PROJECT);
  const page = await market.visit();
  t.after(() => page.context().close());

  await t.test(
    "asks which script to run, and then shows machine, command and price beside the button",
    async () => {
      await button(page, RUN).waitFor();
      await dropFolder(page, folder);
      await page.getByText("Choose a script to see the price.").waitFor();
      assert.equal(await button(page, "Run").isDisabled(), true);
      assert.deepEqual(await field(page, "Which script?").getByRole("option").allInnerTexts(), [
        "Choose one",
        "bench.py",
        "finetune.py",
        "model.py",
      ]);
      assert.match(
        await page.getByText(/^Excluded/).innerText(),
        /^(?=.*venv)(?=.*data\/)(?=.*notes\.private)/,
      );
      await field(page, "Which script?").selectOption("finetune.py");
      await shows(page, "python3 finetune.py");
      await page.evaluate("scrollTo(0, 0)");
      const parts = [
        panelOf(page).getByText("1 GPU, 4 vCPUs, 8 GB memory, 24 GB disk"),
        panelOf(page).getByText(/^At most/),
        button(page, RUN),
      ];
      for (const part of parts) {
        const { y = 0, height = 0 } = (await part.boundingBox()) ?? {};
        assert.ok(y > 0 && y + height <= 800, `${part} ends at ${y + height}`);
      }
      assert.equal(
        await page
          .locator("main :is(input:not([type=radio], [type=file]), select, textarea)")
          .filter({ visible: true })
          .count(),
        7,
      );
      await looksRight(page, "project");
    },
  );

  await t.test("runs the files as they are at the click", async () => {
    writeFiles(folder, { "model.py": 'NAME = "second model"' });
    await runDraft(page, WALLET);
    await logs(page, "second model");
    assert.equal(await endOfRun(page), "Succeeded");
  });

  await t.test("runs edited files at the second try, also from the run's own page", async () => {
    writeFiles(folder, {
      "model.py": 'NAME = "third model"',
      "finetune.py": 'import model\nprint("new", model.NAME)',
    });
    await button(page, "Run again").click();
    await field(page, "finetune.py").getByText('"new"').waitFor();
    await runDraft(page);
    await logs(page, "new third model");
    await endOfRun(page);
  });

  await t.test("orders nothing if the files have changed the task since the page has shown it", async () => {
    await openPage(page, market.url, "New run");
    await button(page, RUN).click({ trial: true });
    writeFiles(folder, { "requirements.txt": "timm" });
    await button(page, RUN).click();
    await page.getByText("Nothing was ordered, because your files have changed the task.").waitFor();
    assert.match(
      await page.getByRole("list", { name: "Settings in task.yaml" }).innerText(),
      /setup: requirements\.txt/,
    );
  });

  await t.test("keeps an edit on the page until the user takes the file from the disk", async () => {
    await field(page, "finetune.py").fill("print('from the page')");
    writeFiles(folder, { "finetune.py": "print('from the disk')", "more.py": "" });
    await page.evaluate('dispatchEvent(new Event("focus"))');
    await field(page, "Which script?").getByText("more.py").waitFor({ state: "attached" });
    await field(page, "finetune.py").getByText("from the page").waitFor();
    await button(page, "Reload from disk").click();
    await field(page, "finetune.py").getByText("from the disk").waitFor();
  });

  await t.test("asks for the script again if it is gone, and sells nothing if the folder is", async () => {
    rmSync(join(folder, "finetune.py"));
    await page.evaluate('dispatchEvent(new Event("focus"))');
    await page.getByText("Choose a script to see the price.").waitFor();
    await field(page, "Which script?").selectOption("bench.py");
    await shows(page, "python3 bench.py");
    rmSync(folder, { recursive: true });
    await button(page, RUN).click();
    await page.getByText(`This page cannot read ${basename(folder)} now.`).waitFor();
    assert.equal(await button(page, "Run").isDisabled(), true);
  });
});

it("reads a folder anew after a reload, once the browser allows that, and stores no copy for the draft", async () => {
  await using context = (await market.visit()).context();
  const [page] = context.pages() as [Page];
  // No test can click in the browser's own dialogs, so the folder lies in its private file system.
  await context.addInitScript(`{
    const folder = async () => (await navigator.storage.getDirectory()).getDirectoryHandle("mine", { create: true });
    window.showDirectoryPicker = folder;
    window.write = async (name, text) => {
      const file = await (await (await folder()).getFileHandle(name, { create: true })).createWritable();
      await file.write(text);
      await file.close();
    };
    let state = performance.getEntriesByType("navigation")[0]?.type === "reload" ? "prompt" : "granted";
    FileSystemHandle.prototype.queryPermission = async () => state;
    FileSystemHandle.prototype.requestPermission = async () => (state = "granted");
  }`);
  await page.goto(`${market.url}/submit`);
  await page.evaluate(`write("train.py", "print('before')").then(() => write("words.txt", "forty-two"))`);
  await page.getByText("Add a folder").click();
  await page.getByText("Read from disk for each run").waitFor();
  await until("the stored handle", async () => (await copiesIn(page)).includes("sources of Script"));
  assert.doesNotMatch(await storedText(page), /forty-two/);
  await page.evaluate(`write("train.py", "print('after')")`);
  await page.reload();
  await page.getByText("This page cannot read mine now.").waitFor();
  await button(page, "Allow reading").click();
  await field(page, "train.py").getByText("after").waitFor();
  await button(page, RUN).click({ trial: true });
});

it("uploads the files of a dropped folder whose names Chromium hides from its handle", async (t) => {
  const names = ["a.txt", "2026-01-01T12:00.csv", "x.lnk", "con.txt", "notes~"];
  const folder = scratchFolder({
    "train.py": 'import os\nprint("found", len(os.listdir("data")), "files")',
    ...Object.fromEntries(names.map((name) => [`data/${name}`, name])),
  });
  const page = await market.visit();
  t.after(() => page.context().close());
  await button(page, RUN).waitFor();
  await dropFolder(page, folder);
  await page.getByText(/6 files.*Copied/).waitFor();
  await runDraft(page, WALLET);
  await logs(page, "found 5 files");
});

it("the drafts of one browser", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());

  await t.test(
    "say how old the copy of a folder without a handle is, and take it anew with Add again",
    async () => {
      const folder = scratchFolder({
        "makemore.py": "import model\nprint(model.NAME)",
        "model.py": 'NAME = "old code"',
      });
      await page.getByLabel("Add a folder").setInputFiles(folder);
      await field(page, "Which script?").selectOption("makemore.py");
      await shows(page, "python3 makemore.py");
      writeFiles(folder, { "model.py": 'NAME = "newer code"' });
      await runDraft(page, WALLET);
      await logs(page, "old code");
      await endOfRun(page);
      await page.goto(`${market.url}/submit`);
      await page.getByText(/Copied on .*\d:\d\d/).waitFor();
      await page.getByLabel("Add again").setInputFiles(folder);
      await until("the new copy", async () => (await storedText(page)).includes("newer code"));
      await runDraft(page);
      await logs(page, "newer code");
      await endOfRun(page);
    },
  );

  await t.test("delete a copy that no draft needs, and keep those of runs", async () => {
    const ofRuns = (await copiesIn(page)).filter((name) => /^(files|sealed) 0x/.test(name));
    assert.equal(ofRuns.length, 4);
    // What release 0.2.0 has left of an order that was called off.
    await page.evaluate(`new Promise((done) => {
      indexedDB.open("dekuper").onsuccess = ({ target }) => {
        const drafts = target.result.transaction("drafts", "readwrite").objectStore("drafts");
        drafts.put({ text: new Uint8Array(), files: "0x02" }, "sealed 0x01");
        drafts.put([{ path: "a", blob: new Blob(["called off"]) }], "files 0x02").onsuccess = done;
      };
    })`);
    await openPage(page, market.url, "New run");
    await page
      .getByLabel("Add files")
      .setInputFiles({ name: "b", mimeType: "text/plain", buffer: Buffer.from("never run") });
    await until("the copy", async () => (await storedText(page)).includes("never run"));
    await button(page, "Start over").click();
    await button(page, "Discard my changes").click();
    await until("the end of both copies", async () => !/never run|called off/.test(await storedText(page)));
    assert.deepEqual(
      (await copiesIn(page)).filter((name) => /^(files|sealed) 0x/.test(name)),
      ofRuns,
    );
  });

  await t.test("keep a secret over a reload, encrypted, and give it to no link", async () => {
    await openDraft(page, market.url, { env: ["HF_TOKEN"] });
    await field(page, "HF_TOKEN").fill("correct horse battery");
    await page.getByText(/Gets your files, HF_TOKEN/).waitFor();
    await until("the stored secret", () =>
      page.evaluate('localStorage.getItem("dekuper.draft.3.Opened.secrets")'),
    );
    assert.doesNotMatch(await storedText(page), /correct horse/);
    await page.reload();
    assert.equal(await field(page, "HF_TOKEN").inputValue(), "correct horse battery");
    await openDraft(page, market.url, { name: "strangers", env: ["HF_TOKEN"] });
    await page.reload();
    await page.getByText("The secret HF_TOKEN has no value.").waitFor();
  });

  await t.test("keep the changes to an opened draft when a link opens another", async () => {
    await openDraft(page, market.url, {});
    await field(page, "Command").fill("echo my work");
    for (const name of ["second", "third"]) await openDraft(page, market.url, { name });
    await page.reload();
    await page.getByRole("radio", { name: "Previous" }).click();
    await page.getByRole("figure").getByText("echo my work").waitFor();
  });

  await t.test("of two tabs do not overwrite each other, whichever was opened first", async () => {
    await chooseStart(page, "Your script");
    await field(page, "train.py").waitFor();
    const opened = async (): Promise<Page> => {
      const tab = await page.context().newPage();
      await tab.goto(`${market.url}/submit`);
      await field(tab, "train.py").waitFor();
      return tab;
    };
    const early = await opened();
    await field(page, "Command").fill("echo first");
    const late = await opened();
    await field(late, "Command").pressSequentially("#");
    await field(late, "Command").pressSequentially("#");
    await field(early, "Command").fill("echo early");
    for (const [tab, command, name] of [
      [page, /^echo first$/, "Your script"],
      [late, /^(##echo first|echo first##)$/, "Script 2"],
      [early, /^echo early$/, "Script 3"],
    ] as const) {
      await tab.reload();
      assert.match(await field(tab, "Command").inputValue(), command);
      assert.equal(await tab.getByRole("radio", { name, exact: true }).isChecked(), true);
    }
    await button(late, "Delete this draft").click();
    await button(late, "Discard my changes").click();
    await late.getByRole("radio", { name: "Script 2" }).waitFor({ state: "detached" });
  });
});

it("drafts of release 0.2.0 open with their files", async () => {
  await using context = (await market.visit()).context();
  const [page] = context.pages() as [Page];
  await button(page, RUN).waitFor();
  const yaml =
    "name: shell\ntemplate: batch\ncommand: sh run.sh\ninputs: [run.sh, data]\nresources:\n  gpu: 1\n  cpu: 1\n  duration: 30m\n";
  const record = {
    version: 1,
    yaml,
    texts: { "run.sh": "cat data/*" },
    fitted: { cpu: 1 },
    isEdited: true,
  };
  await page.evaluate(`new Promise((done) => {
    sessionStorage.clear();
    localStorage.setItem("dekuper.draft.3", "Shell");
    localStorage.setItem("dekuper.draft.3.Shell", ${JSON.stringify(JSON.stringify(record))});
    indexedDB.open("dekuper").onsuccess = ({ target }) => {
      const drafts = target.result.transaction("drafts", "readwrite").objectStore("drafts");
      drafts.put([{ path: "data/a", blob: new File(["forty-two"], "a") }], "files of Shell");
      drafts.transaction.oncomplete = done;
    };
  })`);
  await page.reload();
  await page.getByText("A copy from an earlier visit").waitFor();
  await runDraft(page, WALLET);
  await logs(page, "forty-two");
});
