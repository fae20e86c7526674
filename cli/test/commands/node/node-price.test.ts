import assert from "node:assert/strict";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  loadConfig,
  oracleConfigSchema,
  readConsolePrices,
  readDrain,
  writeConsolePrices,
} from "@dekuper/node";
import { freePort } from "../../../../devnet/market/src/ports.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { runHere } from "../../../../test/kit/in-process.ts";
import { configText } from "../../../src/commands/node/config-text.ts";

describe("dekuper node price", () => {
  /** A node's settings with this price for a GPU hour, and the command that changes them. */
  function aNode(gpuHour = "2") {
    const text = configText(oracleConfigSchema, {
      network: "network.json",
      stateDir: "state",
      keystore: "keystore.json",
      owner: `0x${"1".repeat(40)}`,
      provider: "Test GPUs",
      rates: { gpuHour, vCpuHour: "0.05" },
      agentImage: `registry.example/agent@sha256:${"2".repeat(64)}`,
    });
    const folder = scratchFolder({ "node.yaml": text });
    const config = join(folder, "node.yaml");
    const price = (...args: string[]) =>
      runHere(["node", "price", "--config", config, ...args], { stateDir: folder });
    return { config, price };
  }

  it("writes a new rate, and keeps the other one and all comments", async () => {
    const { config, price } = aNode();
    const before = await readFile(config, "utf8");
    const { code, stdout, stderr } = await price("--gpu-rate", "2.50", "--yes");
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^The node asks 2\.5 a GPU hour and 0\.05 a vCPU hour\.$/m);
    assert.match(stdout, /^next: dekuper node status --config /m);
    assert.deepEqual(loadConfig(config, {}).rates, { gpuHour: 2_500_000n, vCpuHour: 50_000n });
    const comments = (text: string) => text.split("\n").filter((line) => line.startsWith("# "));
    assert.deepEqual(comments(await readFile(config, "utf8")), comments(before));
  });

  it("changes nothing without a rate, and refuses one that is no price", async () => {
    const { price } = aNode("2.50");
    const { isChanged, rates } = (await price("--json")).json<{ isChanged: boolean; rates: object }>();
    assert.deepEqual([isChanged, rates], [false, { gpuHour: "2.5", vCpuHour: "0.05" }]);
    const { error } = (await price("--cpu-rate", "cheap", "--json")).json<{ error: { message: string } }>();
    assert.equal(error.message, '--cpu-rate: got "cheap", expected a price such as 2.00.');
    assert.match((await price("--gpu-rate", "3,250")).stderr, /--gpu-rate: .*without a comma/);
  });

  it("gives a model a price of its own, which other changes keep", async () => {
    const { config, price } = aNode("2.50");
    await price("--model", "a100-80gb", "--gpu-rate", "1.40", "--yes");
    const { stdout } = await price("--cpu-rate", "0.02", "--yes");
    assert.match(stdout, /asks 1\.4 an hour for a100 80GB\+, 2\.5 for other GPUs and 0\.02 a vCPU hour/);
    assert.deepEqual(loadConfig(config, {}).rates.gpus, { "a100 80GB+": 1_400_000n });
    assert.match((await price("--model", "H100")).stderr, /needs a model and a price/);
  });

  it("shows the console's prices, builds on them, and drops them with --reset", async () => {
    const { config, price } = aNode();
    const load = () => loadConfig(config, {});
    await mkdir(load().stateDir);
    const setInConsole = () => writeConsolePrices(load(), { gpuHour: 3_000_000n, vCpuHour: 50_000n });
    setInConsole();
    assert.match((await price()).stdout, /asks 3 a GPU hour.*in the app.*returns\sto\s2\s/s);
    const text = await readFile(config, "utf8");
    assert.match((await price("--reset", "--yes")).stdout, /asks 2 a GPU hour/);
    assert.deepEqual([readConsolePrices(load()), await readFile(config, "utf8")], [undefined, text]);
    setInConsole();
    await price("--cpu-rate", "0.02", "--yes");
    assert.deepEqual(
      [readConsolePrices(load()), load().rates],
      [undefined, { gpuHour: 3_000_000n, vCpuHour: 20_000n }],
    );
  });

  it("asks before it changes the price, so without a terminal --yes is needed", async () => {
    const { price } = aNode();
    const { code, stderr } = await price("--gpu-rate", "3");
    assert.equal(code, 2);
    assert.match(stderr, /Add --yes to confirm/);
  });
});

it("a mistake in node.yaml keeps nobody from draining the node", async () => {
  const settings = {
    network: "n.json",
    stateDir: ".",
    keystore: "key.json",
    owner: `0x${"1".repeat(40)}`,
    provider: "Test",
    httpPort: await freePort(),
  };
  const agentImage = `registry.example/agent@sha256:${"2".repeat(64)}`;
  for (const [mistake, named] of [
    [{ maxDuraton: "1h" }, /maxDuraton.*keeps its former settings/s],
    [{ rates: { vCpuHour: "cheap" } }, /rates.vCpuHour/],
  ] as const) {
    const stateDir = scratchFolder({
      "node.yaml": JSON.stringify({ ...settings, agentImage, rates: { vCpuHour: 1 }, ...mistake }),
      "key.json": JSON.stringify({ address: "2".repeat(40) }),
    });
    const { code, stderr } = await runHere(
      ["node", "drain", "--yes", "--config", join(stateDir, "node.yaml")],
      { stateDir },
    );
    assert.equal(code, 0, stderr);
    assert.match(stderr, named);
    assert.notEqual(readDrain(stateDir), undefined);
  }
});
