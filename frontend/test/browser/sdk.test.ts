/** Runs the examples of the SDK's README, in Node and in Chromium. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, it } from "node:test";
import { promisify } from "node:util";
import { connect } from "@dekuper/client";
import { build } from "esbuild";
import { writeKeyFile } from "../../../packages/client/src/account/key-file.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { launchHeadlessShell } from "../browser.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";

const sdk = join(import.meta.dirname, "../../../packages/client");
const read = (path: string) => readFileSync(join(sdk, path), "utf8");
const examples = [...read("README.md").matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code = ""]) => code);

const chain = await startLocalMarket();
const node = await startSimulatedNode(chain);
const network = { ...chain.network, providers: [node.address] };
after(async () => {
  await node.stop();
  await chain.stop();
});
const newKey = async () => writeKeyFile((await chain.account({ balance: 5 })).key);
const resources = { memory: "64Mi", storage: "64Mi", duration: "5m" };
const yaml = JSON.stringify({
  name: "example",
  template: "batch",
  command: "sh train.sh",
  inputs: ["."],
  resources,
});
const TRAINING = "echo step 1 loss 0.9; echo step 2 loss 0.7; echo step 3 loss 0.5";

it("a program launches a run, and reads its log, its loss and the advice", async (t) => {
  const { images } = chain.network;
  const cwd = scratchFolder({
    "main.mts": examples.slice(1, -1).join(""),
    "network.json": JSON.stringify({ ...network, images: { ...images, torch: images.busybox } }),
    key: await newKey(),
    "task.yaml": yaml,
    ".dekuperignore": "*\n!train.sh",
    "train.sh": `${TRAINING}; echo "ModuleNotFoundError: No module named 'cv2'"; exit 1`,
  });
  symlinkSync(join(sdk, "../../node_modules"), join(cwd, "node_modules"));
  const { stdout } = await promisify(execFile)(process.execPath, ["main.mts"], { cwd });
  for (const line of [
    /^at most \d+n$/m,
    /^step 3 loss 0.5$/m,
    /^failed \S+output undefined$/m,
    /^last loss 0.5$/m,
    /^install opencv/m,
    /^NOT_FOUND/m,
    /^over: /m,
  ])
    assert.match(stdout, line);
  assert.ok(existsSync(join(cwd, "by-steps", "output")));

  const key = readFileSync(join(cwd, "key"), "utf8");
  await assert.rejects(connect({ network: "name: a", key }), {
    code: "CONFIG_INVALID",
    message: "network is not JSON.",
  });
  const elsewhere = await connect({ network: JSON.stringify(chain.network), key });
  t.after(() => elsewhere.close());
  const [listed] = await elsewhere.list();
  assert.equal((await (await elsewhere.attach(listed ?? "")).advice())?.kind, "module");
});

it("a page launches a run without its excluded files, and gets the result", async (t) => {
  const stdin = { contents: examples.at(-1) ?? "", loader: "ts", resolveDir: sdk } as const;
  const { outputFiles } = await build({
    stdin,
    bundle: true,
    write: false,
    format: "iife",
    globalName: "example",
  });
  const server = createServer((_, response) => response.end("<!doctype html><title>SDK</title>")).listen(
    0,
    "127.0.0.1",
  );
  await once(server, "listening");
  t.after(() => server.close());
  await using browser = await launchHeadlessShell();
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await page.addScriptTag({ content: outputFiles[0]?.text ?? "" });
  const files = {
    "train.sh": `${TRAINING}; ls > "$DEKUPER_OUTPUT_DIR/seen"`,
    ".dekuperignore": "*.csv",
    "A.CSV": "",
  };
  const found = await page.evaluate(
    async ({ network, key, yaml, files }) => {
      const picked = Object.entries(files).map(([path, text]) => ({ path, blob: new Blob([text]) }));
      const result = await Reflect.get(globalThis, "example").train(network, key, yaml, picked);
      return [
        result.end.kind,
        result.metrics.get("loss")?.at(-1).value,
        new TextDecoder().decode(result.files.get("seen")),
      ];
    },
    { network, key: await newKey(), yaml, files },
  );
  assert.deepEqual(found, ["succeeded", 0.5, "train.sh\n"]);
});
