import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { until } from "../../../../oracle/test/until.ts";
import { MarketFixture } from "../../market-fixture.ts";

interface Plan {
  readonly offers: readonly { readonly provider: string }[];
  readonly declined: readonly { readonly provider: string; readonly words: string }[];
}

describe("the choice of providers", () => {
  const market = new MarketFixture();
  market.attach();
  /** No test hires the stranger. */
  const nodes = { trusted: "", broken: "", stranger: "" };
  before(async () => {
    nodes.trusted = market.node.address;
    nodes.broken = (await market.addNode("Broken", 20_000n, { isBroken: true, region: "Paris, FR" })).address;
    nodes.stranger = (await market.addNode("Stranger", 10_000n, { region: "Berlin, DE" })).address;
  });
  const plan = async (...args: string[]) => {
    const { offers, declined } = (await market.run(["plan", ...args, "--json"])).json<Plan>();
    return [
      ...offers.map(({ provider }) => provider),
      ...declined.map((one) => `${one.provider} ${one.words}`),
    ];
  };

  it("follows the task file, in which addresses need no quotes, and the flags", async () => {
    const head = "template: batch\ncommand: true\nresources: { memory: 64Mi, storage: 64Mi, duration: 1m }\n";
    const only = await market.write("only.yaml", `${head}only: ${nodes.trusted.toLowerCase()}\n`);
    assert.deepEqual(await plan(only), ["Test GPUs"]);
    assert.deepEqual(await plan(only, "--only", nodes.stranger), ["Stranger"]);
    const never = await market.write("never.yaml", `${head}never: [${nodes.stranger}]\n`);
    assert.deepEqual((await plan(never, "--never", nodes.broken)).sort(), [
      "Broken is excluded by `never`",
      "Stranger is excluded by `never`",
      "Test GPUs",
    ]);
  });

  it("keeps to the regions of the task file, which those of the flags replace", async () => {
    const file = await market.task("placed", "true", { region: "DE", only: [nodes.broken, nodes.stranger] });
    assert.deepEqual(await plan(file), ["Stranger", 'Broken has the region "Paris, FR", not DE']);
    assert.deepEqual(await plan(file, "--region", "FR", "--region", "US"), [
      "Broken",
      'Stranger has the region "Berlin, DE", not FR or US',
    ]);
  });

  it("shows who gets the data, and repeats the flags in the next command", async () => {
    const { stdout } = await market.run([
      "plan",
      "--verbose",
      await market.task("shown", "true"),
      "--only",
      nodes.stranger,
    ]);
    assert.match(stdout, /^provider +Stranger, which has earned nothing yet$/m);
    assert.match(stdout, new RegExp(`^address +${nodes.stranger}$`, "m"));
    assert.match(stdout, new RegExp(`dekuper run \\S+ --only ${nodes.stranger}`));
  });

  it("shows the addresses of the providers that would step in", async () => {
    const { stdout } = await market.run(["plan", await market.task("others", "true"), "--verbose"]);
    assert.match(
      stdout,
      new RegExp(`^fallback +${nodes.broken} Broken\\n +${nodes.trusted} Test GPUs$`, "m"),
    );
  });

  it("holds for --resume, even if the run has saved nothing", async () => {
    const file = await market.task("again", "true");
    const ran = await market.run([
      "run",
      file,
      "--only",
      nodes.trusted,
      "--to",
      join(market.stateDir, "again"),
    ]);
    assert.equal(ran.code, 0, ran.stderr);
    assert.deepEqual(await plan(file, "--resume"), ["Test GPUs"]);
    const { stdout } = await market.run(["plan", file, "--resume", "--verbose"]);
    assert.match(stdout, new RegExp(`^provider +Test GPUs\\b.*\\naddress +${nodes.trusted}$`, "m"));
  });

  it("names an address that is no node, and refuses a name in place of one", async () => {
    const [file, unknown] = [await market.task("unknown", "true"), `0x${"11".repeat(20)}`];
    assert.deepEqual(await plan(file, "--only", unknown), [
      `${unknown} is no node of this market, or has retired`,
    ]);
    const named = await market.run(["plan", await market.task("named", "true", { only: ["Test GPUs"] })]);
    assert.match(named.stderr, /only.+expected a node's address/s);
  });

  it("leaves out all nodes that a closed market does not list", async () => {
    const network = JSON.parse(await readFile(join(market.stateDir, "network.json"), "utf8"));
    const closed = await market.write(
      "closed.json",
      JSON.stringify({ ...network, providers: [nodes.trusted] }),
    );
    const args = [await market.task("closed", "true"), "--network", closed];
    assert.deepEqual(await plan(...args), ["Test GPUs"]);
    assert.deepEqual(await plan(...args, "--only", nodes.stranger), [
      "Stranger is not among this market's providers",
    ]);
    const { stderr } = await market.run(["run", ...args, "--only", nodes.stranger, "--yes"]);
    assert.match(stderr, /dekuper market join/);
  });

  it("holds for the replacement of a lost provider, also in the background", async (t) => {
    t.after(() => market.newConsumer()); // this one passes the lost provider over from now on
    const file = await market.task("lost", "true", { budget: 1 });
    const args = [
      "run",
      file,
      "--to",
      join(market.stateDir, "lost"),
      "--only",
      nodes.broken,
      "--only",
      nodes.trusted,
    ];
    const { log } = (await market.run([...args, "--detach", "--json"])).json<{ log: string }>();
    await until(async () => /^outcome /m.test(await readFile(log, "utf8")));
    assert.equal((await market.run(["show", "lost", "--json"])).json().provider, "Test GPUs");
    assert.match(await readFile(log, "utf8"), /^outcome +The command succeeded/m);
  });
});
