/** What a worker's page can reach from inside `port.html`, in Chromium with a stand-in for a wallet extension. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, it } from "node:test";
import { build } from "esbuild";
import { chromium, type Frame, type Page } from "playwright-core";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { CHROMIUM } from "../../../test/lib/needs.ts";
import { CHROMIUM_FLAGS, chromiumEnvironment } from "../browser.ts";

/** Like MetaMask, it identifies a caller by its frame's URL. Unlike MetaMask, it also enters frames that have no web address. */
const WALLET_EXTENSION = {
  "manifest.json": JSON.stringify({
    manifest_version: 3,
    name: "wallet",
    version: "1",
    background: { service_worker: "background.js" },
    content_scripts: [
      {
        matches: ["http://*/*"],
        js: ["content.js"],
        run_at: "document_start",
        all_frames: true,
        match_origin_as_fallback: true,
      },
    ],
  }),
  "background.js": "chrome.runtime.onMessage.addListener((_, sender, reply) => reply(sender.url));",
  "content.js": `addEventListener("message", async ({ source, data, ports }) => {
    if (source === window && data === "wallet") ports[0].postMessage(await chrome.runtime.sendMessage(data));
  });`,
};
const ASK_WALLET = `new Promise((resolve) => {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = ({ data }) => resolve(data);
  postMessage("wallet", "*", [port2]);
})`;

const WORKER_PAGE = `<input value="the provider's address"><button>Run</button><a href="#end">Contents</a><script>
  document.querySelector("button").onclick = () => {
    document.querySelector("input").select();
    self.copied = Promise.all([
      document.execCommand("copy"),
      navigator.clipboard.writeText("the provider's address").then(() => true, () => false),
    ]);
  };
</script><h1 id="end" style="margin-top: 200vh">End</h1>`;
const APP_SCRIPT = `
  import { IFRAME_SANDBOX, relayFrameRequests } from "../../features/notebook/serve-frame.ts";
  const frame = Object.assign(document.createElement("iframe"), { sandbox: IFRAME_SANDBOX, src: "/port.html#/lab" });
  const body = new TextEncoder().encode(${JSON.stringify(WORKER_PAGE)});
  relayFrameRequests(frame, { fetch: async () => ({ status: 200, headers: [], body }) }, new AbortController().signal);
  document.body.append(frame);`;

const { outputFiles } = await build({
  stdin: { contents: APP_SCRIPT, resolveDir: import.meta.dirname },
  bundle: true,
  write: false,
});
const publicFile = (name: string): string =>
  readFileSync(join(import.meta.dirname, "../../public", name), "utf8");
const site = new Map([
  ["/", '<!doctype html><body><textarea>my address</textarea><script src="/app.js"></script>'],
  ["/app.js", outputFiles[0]?.text],
  ["/port.html", publicFile("port.html")],
  ["/port.js", publicFile("port.js")],
]);
const server = createServer(({ url = "" }, response) => response.end(site.get(url))).listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
const profile = await chromium.launchPersistentContext("", {
  executablePath: CHROMIUM,
  ignoreDefaultArgs: ["--disable-extensions"],
  args: [...CHROMIUM_FLAGS, `--load-extension=${scratchFolder(WALLET_EXTENSION)}`],
  env: chromiumEnvironment(),
  permissions: ["clipboard-read", "clipboard-write"],
});
after(() => profile.close().finally(() => server.close()));
if (profile.serviceWorkers().length === 0) await profile.waitForEvent("serviceworker");

async function openApp(): Promise<{ page: Page; port: Frame; worker: Frame }> {
  const page = await profile.newPage();
  await page.goto(url);
  await page.frameLocator("iframe").frameLocator("iframe").getByRole("button").waitFor();
  const [, port, worker] = page.frames() as [Frame, Frame, Frame];
  return { page, port, worker };
}

it("a wallet takes port.html for the app, but not the worker's page, which cannot script port.html", async () => {
  const { port, worker } = await openApp();
  assert.equal(await port.evaluate(ASK_WALLET), `${url}port.html#/lab`);
  assert.equal(await worker.evaluate(ASK_WALLET), "about:srcdoc");
  await assert.rejects(worker.evaluate("parent.document"), /SecurityError/);
});

it("the worker's page cannot take on the app's URL", async () => {
  const { port, worker } = await openApp();
  await assert.rejects(
    worker.evaluate(`History.prototype.replaceState.call(history, null, "", "${url}")`),
    /SecurityError/,
  );
  await port.evaluate(
    "onsecuritypolicyviolation = (event) => { self.violated = event.effectiveDirective }; 0",
  );
  await worker.evaluate(`void setTimeout(() => location.assign("${url}port.html"))`);
  assert.equal(await (await port.waitForFunction("self.violated")).jsonValue(), "frame-src");
});

it("a click in the worker's page leaves the clipboard alone, while Ctrl-C copies the selection", async () => {
  const { page, worker } = await openApp();
  const clipboard = (): Promise<string> => page.evaluate("navigator.clipboard.readText()");
  await page.evaluate('navigator.clipboard.writeText("my address")');
  await worker.getByRole("button").click();
  assert.deepEqual(await worker.evaluate("copied"), [false, false]);
  assert.equal(await clipboard(), "my address");
  await worker.getByRole("textbox").press("Control+c");
  assert.equal(await clipboard(), "the provider's address");
});

it("a link to a heading scrolls the worker's page", async () => {
  const { worker } = await openApp();
  await worker.getByRole("link").click();
  assert.ok(await worker.evaluate("scrollY > 0"));
});
