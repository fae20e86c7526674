import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, describe, it, type TestContext } from "node:test";
import { build, transform } from "esbuild";
import type { Page } from "playwright-core";
import { encodeRun } from "../../../packages/client/src/model/stored-run.ts";
import { aNetwork, aRun } from "../../../packages/client/test/builders.ts";
import { until } from "../../../test/kit/until.ts";
import { whyMissing } from "../../../test/releases/history.ts";
import { firstRelease } from "../../../test/releases/releases.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import type { StoragePage } from "./storage-page.tsx";

/** Globals of the pages. */
declare const app: StoragePage;
declare const released: Pick<StoragePage, "browserStore">;

const here = import.meta.dirname;
const { outputFiles } = await build({
  entryPoints: [join(here, "storage-page.tsx")],
  bundle: true,
  minify: true,
  write: false,
  outdir: "/",
  format: "esm",
  jsx: "automatic",
  define: { "process.env": "{}" }, // for next/link
  loader: { ".woff2": "dataurl" },
});
const skip = await whyMissing(firstRelease);
/** The store of release 0.1.0. */
const source = skip
  ? ""
  : execFileSync("git", ["show", `${firstRelease.commit}:frontend/features/storage/browser-store.ts`], {
      cwd: here,
    });
const { code: releasedStore } = await transform(source, {
  loader: "ts",
  format: "iife",
  globalName: "released",
});
const html = (body: string) => `<!doctype html><html lang="en"><title>Storage</title>${body}</html>`;
const files: Record<string, readonly [type: string, content: string]> = {
  "/released": ["html", html(`<script>${releasedStore}</script>`)],
  "/app": [
    "html",
    html(
      '<link rel="stylesheet" href="/storage-page.css"><main></main><script type="module" src="/storage-page.js"></script>',
    ),
  ],
  ...Object.fromEntries(
    outputFiles.map(({ path, text }) => [path, [path.endsWith("js") ? "javascript" : "css", text]]),
  ),
};
const server = createServer(({ url = "" }, response) => {
  const [type, content] = files[url] ?? ["plain", ""];
  response.setHeader("content-type", `text/${type}; charset=utf-8`).end(content);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const browser = await launchHeadlessShell();
after(async () => {
  await browser.close();
  server.close();
});

/** Starts a browser profile without data. Returns a function that opens a tab in it. */
async function profile(t: TestContext): Promise<(path: string) => Promise<Page>> {
  const context = await newProfile(browser);
  t.after(() => context.close());
  return async (path) => {
    const page = await context.newPage();
    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`);
    return page;
  };
}

/** Makes the database with this version and one run, and keeps it open in the tab. */
function seed(page: Page, version: number): Promise<void> {
  return page.evaluate(
    (version) =>
      new Promise<void>((resolve) => {
        const request = indexedDB.open("dekuper", version);
        request.onupgradeneeded = () => request.result.createObjectStore("runs").put("a run", "0x12");
        request.onsuccess = () => {
          Object.assign(globalThis, { held: request.result });
          resolve();
        };
      }),
    version,
  );
}

const { chainId, taskRegistry } = aNetwork().deployment;
const KEY_SLOT = `dekuper.key.${chainId}.${taskRegistry}`;
const secret = `0x${"06".repeat(32)}` as const;
const setKeyText = (page: Page, text: string) =>
  page.evaluate(({ slot, text }) => localStorage.setItem(slot, text), { slot: KEY_SLOT, text });
const localTexts = (page: Page) => page.evaluate(() => ({ ...localStorage }));
/** The code with which the reading of the records fails that comes before each order. */
const refusal = (page: Page) => page.evaluate(() => app.records.all(true).catch(({ code }) => code));

describe("the browser's database", () => {
  it("gives all that release 0.1.0 has stored, and leaves its records as they are", { skip }, async (t) => {
    const open = await profile(t);
    const old = await open("/released");
    const fixture = JSON.parse(
      readFileSync(join(here, "../../../packages/client/test/fixtures/0.1.0.json"), "utf8"),
    );
    const record: string = fixture[`runs/${aRun().taskId}.json`];
    await old.evaluate(async (record) => {
      await released.browserStore("runs").put(JSON.parse(record).taskId, record);
      await released.browserStore("drafts").put("next", { files: [new File(["forty-two"], "words.txt")] });
      await released.browserStore("results").put("0x12", { files: new Map([["model", Uint8Array.of(7)]]) });
      await released.browserStore("endings").put("0x12", { outcome: "Success" });
      await released.browserStore("histories").put("0x12", { attempt: 2 });
    }, record);
    await setKeyText(old, JSON.stringify({ secret, isSafe: true }));
    await old.close();
    const page = await open("/app");
    const found = await page.evaluate(async () => ({
      key: app.readKey(app.deployment),
      runs: (await app.records.all(true)).flatMap(({ run }) => run ?? []),
      draft: await (await app.browserStore<{ files: File[] }>("drafts").get("next"))?.files[0]?.text(),
      result: (await app.browserStore<{ files: Map<string, Uint8Array> }>("results").get("0x12"))?.files.get(
        "model",
      )?.[0],
      rest: [await app.browserStore("endings").all(), await app.browserStore("histories").all()],
    }));
    const stored = JSON.parse(record);
    assert.deepEqual(
      { ...found, runs: found.runs.map((run) => JSON.parse(encodeRun(run))) },
      {
        key: { secret, isSafe: true },
        // Reading adds the one fact that the release left implicit.
        runs: [{ ...stored, leases: stored.leases.map((lease: object) => ({ ...lease, saveFormat: 1 })) }],
        draft: "forty-two",
        result: 7,
        rest: [[{ outcome: "Success" }], [{ attempt: 2 }]],
      },
    );
    assert.equal(await page.getByRole("alert").count(), 0);
    await page.evaluate(() => app.records.save(app.record));
    assert.deepEqual(await page.evaluate(() => app.browserStore("runs").all()), [record]);
    assert.partialDeepStrictEqual(await page.evaluate(() => app.records.all(true)), [{ name: "train" }]);
  });

  it("makes records of the orders, runs and unconfirmed stops of release 0.2.0, and erases a deleted one", {
    skip,
  }, async (t) => {
    const open = await profile(t);
    const { taskId, consumer } = aRun();
    const order = { consumer, registry: taskRegistry, draft: "0xd1", ratePerHour: 7n, touchedAt: 5_000 };
    const trial = { sweep: "sweep-1", number: 2, values: { LR: "0.1" } };
    const orders = [
      { ...order, id: "order-a", name: "train-2", trial, state: "ordered", taskId },
      { ...order, id: "order-b", name: "waits", state: "open" },
      { ...order, id: "order-c", name: "dropped", state: "cancelled" },
    ];
    const old = await open("/released");
    await old.evaluate(
      async ({ orders, taskId, run }) => {
        for (const order of orders) await released.browserStore("drafts").put(order.id, order);
        await released.browserStore("runs").put(taskId, run);
        localStorage.setItem(`dekuper.ended.${taskId}`, '{"reason":"requested","by":"app"}');
      },
      { orders, taskId, run: encodeRun(aRun()) },
    );
    await old.close();
    const page = await open("/app");
    assert.partialDeepStrictEqual(await page.evaluate(() => app.records.all(true)), [
      { id: taskId, phase: "stopping", origin: { draft: "0xd1" }, trial: { sweep: "train", number: 2 } },
      { name: "waits", phase: "waiting", terms: { ratePerHour: "7" } },
      { name: "dropped", phase: "ended", end: { kind: "cancelled" } },
    ]);

    const { stores } = await page.evaluate(async () => {
      await app.records.save({ ...app.record, deletion: { runId: "", at: 1, leases: [] } });
      return app.dump();
    });
    assert.deepEqual([stores.runs, stores.drafts?.length], [[], 2]);
  });

  it("says that another tab blocks its upgrade, goes on when that one closes, and keeps the old data", async (t) => {
    const open = await profile(t);
    const old = await open("/released");
    await seed(old, 1);
    const page = await open("/app");
    await page.getByText("Close or reload the other tabs").waitFor();
    await old.close();
    await page.getByRole("alert").waitFor({ state: "detached" });
    assert.partialDeepStrictEqual(await page.evaluate(() => app.dump()), {
      version: 3,
      stores: { backups: [[[1, "runs", "0x12"], "a run"]] },
    });
  });

  it("backs up what each step changes, keeps every store, and stays as it was if a step fails", async (t) => {
    const page = await (await profile(t))("/app");
    const { before, failed, problems, migrated } = await page.evaluate(async () => {
      const problems: unknown[] = [];
      const open = (version: number, stores: string[], last: (value: unknown) => unknown) =>
        app.openDatabase(
          {
            name: "test",
            version,
            stores,
            migrations: { 2: { runs: (value) => `${value} 2` }, 3: { runs: last } },
          },
          (problem) => problem && problems.push(problem.code),
        );
      const first = await open(1, ["runs", "unused"], String);
      for (const name of ["runs", "unused"])
        first.transaction(name, "readwrite").objectStore(name).put("one", "a");
      first.close();
      const before = await app.dump("test");
      await open(3, ["runs"], () => JSON.parse("{")).catch(() => undefined);
      const failed = await app.dump("test");
      (await open(3, ["runs", "added"], (value) => `${value} 3`)).close();
      return { before, failed, problems, migrated: await app.dump("test") };
    });
    assert.deepEqual([failed, problems.includes("INTERNAL")], [before, true]);
    assert.deepEqual(migrated, {
      version: 3,
      stores: {
        added: [],
        runs: [["a", "one 2 3"]],
        unused: [["a", "one"]],
        backups: [
          [[1, "runs", "a"], "one"],
          [[2, "runs", "a"], "one 2"],
        ],
      },
    });
  });

  it("stays as it is if it is newer: the page says so and orders nothing, but has the key and lists runs", async (t) => {
    const open = await profile(t);
    const newer = await open("/released");
    await seed(newer, 99);
    await setKeyText(newer, JSON.stringify({ secret, isSafe: true }));
    const page = await open("/app");
    await page.getByText("A newer Dekuper app has stored its data").waitFor();
    await looksRight(page, "newer-storage");
    assert.equal(await refusal(page), "VERSION_UNSUPPORTED");
    assert.deepEqual(
      await page.evaluate(async () => [
        await app.records.all(false),
        await app.records.load("0x12"),
        app.readKey(app.deployment)?.secret,
      ]),
      [[], undefined, secret],
    );
    assert.deepEqual(await page.evaluate(() => app.dump()), {
      version: 99,
      stores: { runs: [["0x12", "a run"]] },
    });
  });

  it("lets a newer app in another tab upgrade it, and then asks for a reload", async (t) => {
    const page = await (await profile(t))("/app");
    await page.evaluate(() => app.records.save(app.record));
    await page.evaluate(
      () =>
        new Promise((resolve) => indexedDB.open("dekuper", 99).addEventListener("success", () => resolve(0))),
    );
    await page.getByText("Reload the page").waitFor();
    assert.equal(await refusal(page), "VERSION_UNSUPPORTED");
  });

  it("adds trials to an earlier app's sweep with one write, and has them all after a reload", async (t) => {
    const page = await (await profile(t))("/app");
    await page.evaluate(async () => {
      const { run, ...unordered } = app.record;
      const trial = (number: number) => ({ sweepId: "fit", sweep: "fit", number, values: {} });
      const task = run && { spec: run.spec, prepaid: 60 };
      await app.records.save({ ...app.record, revision: 1, trial: trial(1) });
      const added = [2, 3].map((number) => ({
        ...unordered,
        id: `0x0${number}` as const,
        task,
        trial: trial(number),
      }));
      await app.openGroups().groups.update("fit", (group) => group && app.withNewMembers(group, added));
    });
    await page.reload();
    const found = await page.evaluate(async () => {
      const { store } = app.openGroups();
      const numbers = (await store.all(true)).map(({ trial }) => trial?.number);
      return [
        numbers,
        (await store.groups.load("fit"))?.members.length,
        (await app.readRunsOfAllMarkets())?.length,
      ];
    });
    assert.deepEqual(found, [[1, 2, 3], 3, 3]);
  });

  it("tells of a newer run record and of a damaged one, and overwrites neither", async (t) => {
    const page = await (await profile(t))("/app");
    await page.evaluate(async () => {
      const keyOf = (id: string) => `${app.deployment.taskRegistry} ${id}`;
      await app.browserStore("records").put(keyOf(app.record.id), '{"version":99}');
      await app.browserStore("records").put(keyOf("0x01"), "{");
      await app.records.all(false);
      await app.records.save(app.record);
    });
    for (const text of ["A newer Dekuper wrote the run record", "is damaged"])
      await page.getByText(text).waitFor();
    assert.equal(await refusal(page), "VERSION_UNSUPPORTED");
    assert.deepEqual(await page.evaluate(() => app.browserStore("records").all()), ["{", '{"version":99}']);
  });
});

describe("the key in localStorage", () => {
  const signIn = (page: Page) =>
    page.evaluate((secret) => app.keepKey(app.deployment, { secret, isSafe: true }), secret);
  const signOut = (page: Page) => page.evaluate(() => app.keepKey(app.deployment, undefined));

  it("keeps unknown fields, and moves to the keyring at a sign-out", async (t) => {
    const page = await (await profile(t))("/app");
    await setKeyText(page, JSON.stringify({ secret, isSafe: false, label: "laptop" }));
    await signIn(page);
    assert.partialDeepStrictEqual(JSON.parse((await localTexts(page))[KEY_SLOT]), {
      secret,
      isSafe: true,
      label: "laptop",
    });
    await signOut(page);
    const texts = await localTexts(page);
    assert.equal(texts[KEY_SLOT], undefined);
    assert.deepEqual(Object.values(texts), [JSON.stringify({ version: 1, secret, isSafe: true })]);
  });

  it("can be used but is not overwritten if a newer app wrote it", async (t) => {
    const page = await (await profile(t))("/app");
    await setKeyText(page, JSON.stringify({ version: 2, secret }));
    assert.equal(await page.evaluate(() => app.readKey(app.deployment)?.secret), secret);
    await page.getByText("A newer Dekuper wrote the record of your key").waitFor();
    const sealed = '{"version":2,"sealed":"0x12"}';
    await setKeyText(page, sealed);
    await signIn(page);
    await signOut(page);
    assert.equal((await localTexts(page))[KEY_SLOT], sealed);
  });

  it("is backed up before a sign-in replaces a damaged one", async (t) => {
    const page = await (await profile(t))("/app");
    await setKeyText(page, '{"secret":"0x07');
    await signIn(page);
    assert.equal((await localTexts(page))[`${KEY_SLOT}.damaged.backup`], '{"secret":"0x07');
  });
});

describe("the backups of runs", () => {
  /** Stores a byte in a tab's backup of a run, and returns the one that was there. */
  const swap = (page: Page, id: `0x${string}`, byte: number) =>
    page.evaluate(
      async ({ id, byte }) => {
        const storage = (await app.openBackups())?.storageOf(id);
        const before = await storage?.read("chunk");
        await storage?.write("chunk", Uint8Array.of(0, byte).subarray(1));
        return before && [...new Uint8Array(before.buffer)];
      },
      { id, byte },
    );
  const close = async (closing: Page, other: Page, locksLeft: number): Promise<void> => {
    await closing.close();
    await until("the tab's locks are free", () =>
      other.evaluate(async (count) => (await navigator.locks.query()).held?.length === count, locksLeft),
    );
  };
  const keysOf = async (page: Page) =>
    ((await page.evaluate(() => app.dump("dekuper-backups"))).stores.entries as [string][]).map(
      ([key]) => key,
    );

  it("belong to one tab each, and pass to the next tab once it has closed", async (t) => {
    const open = await profile(t);
    const [first, second] = [await open("/app"), await open("/app")];
    assert.deepEqual([await swap(first, "0x12", 1), await swap(second, "0x12", 2)], [undefined, undefined]);
    await close(first, second, 1);
    assert.deepEqual(await swap(await open("/app"), "0x12", 3), [1]);
  });

  it("are deleted on request, or a week after the run's end, but never under an open tab", async (t) => {
    const open = await profile(t);
    const [closed, page] = [await open("/app"), await open("/app")];
    for (const id of ["0x1", "0x12", "0x13"] as const) await swap(closed, id, 1);
    await swap(page, "0x14", 1);
    await close(closed, page, 1);
    const expire = (days: number) =>
      page.evaluate(
        async (days) =>
          (await app.openBackups())?.deleteExpired(
            async (id) => id === "0x13",
            Date.now() + days * 86_400_000,
          ),
        days,
      );
    await page.evaluate(async () => (await app.openBackups())?.delete("0x1"));
    await expire(6);
    assert.deepEqual(await keysOf(page), ["0x12/0/chunk", "0x13/0/chunk", "0x14/0/chunk"]);
    await expire(8);
    assert.deepEqual(await keysOf(page), ["0x13/0/chunk", "0x14/0/chunk"]);
  });

  it("report a full disk at the quota", async (t) => {
    const page = await (await profile(t))("/app");
    const session = await page.context().newCDPSession(page);
    await session.send("Storage.overrideQuotaForOrigin", {
      origin: new URL(page.url()).origin,
      quotaSize: 100_000,
    });
    const code = await page.evaluate(async () => {
      const storage = (await app.openBackups())?.storageOf("0x12");
      const bytes = Uint8Array.from({ length: 1_000_000 }, () => 256 * Math.random());
      return storage?.write("chunk", bytes).catch(({ code }) => code);
    });
    assert.equal(code, "DISK_FULL");
  });
});
