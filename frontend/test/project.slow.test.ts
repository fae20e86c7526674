import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { basename, join } from "node:path";
import { after, before, it } from "node:test";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { until } from "../../test/lib/until.ts";
import { looksRight, type Page } from "./browser.ts";
import { copiesIn, example, logs, panelOf, shows } from "./form-page.ts";
import { type GpuMarket, startGpuMarket } from "./gpu-market.ts";
import {
  button,
  dropFolder,
  endOfRun,
  field,
  openDraft,
  openPage,
  RUN,
  runDraft,
  stopRun,
  storedText,
  unfold,
} from "./task-path.ts";

const CHART = "oci://example.org/market/dekuper:1.0.0";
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
  market = await startGpuMarket(["North", "South"], { chart: CHART });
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
        9,
      );
      await looksRight(page, "project");
    },
  );

  await t.test("runs the files as they are at the click", async () => {
    writeFiles(folder, { "model.py": 'NAME = "second model"' });
    await runDraft(page, WALLET);
    await logs(page, "second model");
    assert.equal(await endOfRun(page), "Done");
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
    await unfold(page);
    assert.match(await field(page, "Install").inputValue(), /^# Installs requirements\.txt/);
  });

  await t.test("keeps an edit on the page until the user takes the file from the disk", async () => {
    await field(page, "finetune.py").fill("print('from the page')");
    writeFiles(folder, { "finetune.py": "print('from the disk')", "more.py": "" });
    await page.evaluate('dispatchEvent(new Event("focus"))');
    await field(page, "Which script?").getByText("more.py").waitFor({ state: "attached" });
    await field(page, "finetune.py").getByText("from the page").waitFor();
    await button(page, "Take it from the disk").click();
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
  await page.getByText("Read anew for each run").waitFor();
  await until("the stored handle", async () => (await copiesIn(page)).includes("sources of Script"));
  assert.doesNotMatch(await storedText(page), /forty-two/);
  await page.evaluate(`write("train.py", "print('after')")`);
  await page.reload();
  await page.getByText("This page cannot read mine now.").waitFor();
  await button(page, "Allow reading").click();
  await field(page, "train.py").getByText("after").waitFor();
  await button(page, RUN).click({ trial: true });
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
      await page.getByText(/Copied .*at \d\d:\d\d\./).waitFor();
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
    await button(page, "Back to the example").click();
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

  await t.test("of two tabs do not overwrite each other, whichever was opened first", async () => {
    await example(page, "Script");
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
      [page, /^echo first$/, "Script"],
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

it("the form, from a first visit to a first run", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());

  await t.test(
    "warns of idle GPUs, separate models, a mistyped script, an Install that is no command, and an unread variable",
    async () => {
      await unfold(page);
      for (const [label, text, warning] of [
        ["GPUs per worker", "8", "it uses 1 of its 8 GPUs"],
        ["Workers", "2", "the 2 workers do not train together"],
        ["Providers", "2", "the 2 providers train separate models"],
        ["Command", "python3 trian.py", "trian.py is not among the files"],
        ["Install", "transformers", "pip install transformers"],
        ["Sweep", "RATE=1,2", "no uploaded file reads it"],
      ] as const) {
        await field(page, label).fill(text);
        await panelOf(page).getByText(warning).waitFor();
      }
      await looksRight(page, "slips");
      await button(page, "Back to the example").click();
      await button(page, "Discard my changes").click();
      await shows(page, "python3 train.py");
    },
  );

  await t.test("offers a shorter run for a small budget", async () => {
    await field(page, "Never more than").fill("0.1");
    await page.getByText(/^Even one minute needs a limit of 0\.4\d dUSD/).waitFor();
    await field(page, "Never more than").fill("0.5");
    await button(page, "Stop after 3m").click();
    await page.getByText(/^At most 0\.4\d dUSD/).waitFor();
  });

  await t.test(
    "says that a mistyped word is neither a host nor a set, and unfolds a field with a mistake",
    async () => {
      await example(page, "task.yaml");
      await field(page, "task.yaml").fill(
        "{ template: batch, command: ls, duration: 1m, network: huggingfce }",
      );
      await page
        .getByText(/huggingfce is neither a host's name nor one of the sets .*huggingface/)
        .first()
        .waitFor();
      await field(page, "task.yaml").fill("{ template: batch, command: ls, duration: 1m, grace: soon }");
      await page.getByText(/^Expected a duration/).waitFor();
    },
  );

  await t.test(
    "prices one model at two providers before sign-in and with an empty balance, and measures their link after the deposit",
    async () => {
      const unmeasured = page.getByText(
        "The link between these providers is measured once you have a balance.",
      );
      await example(page, "Two providers");
      await field(page, "train.py").getByText("dekuper.torch").first().waitFor();
      await panelOf(page)
        .getByText(/^2 workers at 2 providers/)
        .waitFor();
      await unmeasured.waitFor();
      assert.equal(
        await panelOf(page)
          .getByText(/warnings? above/)
          .count(),
        0,
      );
      await looksRight(page, "two-providers");
      await page.getByRole("banner").getByRole("button", { name: "Sign in" }).click();
      await page.getByRole("dialog").getByRole("button", { name: WALLET }).click();
      await button(page.getByRole("dialog"), /^Add 20/).waitFor();
      await page.keyboard.press("Escape");
      await page.getByText(/^It needs .* in your balance to start/).waitFor();
      await button(page, "Run for 4.40 dUSD an hour").click({ trial: true });
      await unmeasured.waitFor();
      await button(page, /^Balance /).click();
      await button(page, "Add money").click();
      await button(page.getByRole("dialog"), /^Add 20/).click();
      await unmeasured.waitFor({ state: "detached" });
      await page.reload();
      await button(page, "Run for 4.40 dUSD an hour").click({ trial: true });
    },
  );

  await t.test("opens a terminal for the example Shell", async () => {
    await example(page, "Shell");
    await panelOf(page).getByText("A terminal, until you stop the run").waitFor();
    await runDraft(page);
    const shell = page.getByRole("region", { name: "Shell" });
    await shell.getByText("Waiting for the setup").waitFor();
    // A simulated session has no terminal, so a line ends only with Ctrl-J.
    await shell.getByRole("textbox").pressSequentially("echo rank=$NODE_RANK");
    await shell.getByRole("textbox").press("Control+j");
    await shell.getByText("rank=0").waitFor();
    await stopRun(page);
  });

  await t.test("names the market's chart under Provide", async () => {
    await openPage(page, market.url, "Provide");
    await page.getByText(`helm upgrade --install dekuper ${CHART} `).waitFor();
  });
});
