import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { afterEach, before, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import type { Address } from "viem";
import { until } from "../../../../oracle/test/until.ts";
import { walletClientOf } from "../../../../packages/client/src/chain/network-client.ts";
import { spendingKeyOf } from "../../../../packages/client/src/model/keys.ts";
import type { TrustVerdict } from "../../../../packages/client/src/model/trust.ts";
import { startWebhook } from "../../../../packages/client/test/webhook-server.ts";
import { askHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

describe("the trust policy", () => {
  const market = new MarketFixture();
  market.attach();
  let stranger: Address;
  before(async () => {
    stranger = (await market.addNode("Stranger", 10_000n)).address;
  });
  afterEach(() => market.newConsumer());

  /** Runs a command, and returns all that it printed as one line. */
  const said = async (code: number, ...args: string[]): Promise<string> => {
    const result = await market.run(args);
    assert.equal(result.code, code, result.stdout + result.stderr);
    return `${result.stderr} ${result.stdout}`.replace(/\s+/g, " ");
  };
  const chosen = async (...args: string[]): Promise<string> => {
    const { provider, trust } = (await market.run(["plan", ...args, "--json"])).json<{
      provider: string;
      trust: TrustVerdict | null;
    }>();
    return [provider, trust?.reason, trust?.source].filter(Boolean).join(", ");
  };
  const shown = async () => (await market.run(["trust", "--json"])).json<{ exists: boolean; file: string }>();

  /** Has the network file suggest an endorser, which vouches for the first node. */
  async function suggestEndorser() {
    const { account } = spendingKeyOf(await market.newAccount());
    const { network } = market.market;
    const lab = createMarket({ network, wallet: walletClientOf(network, account) });
    await lab.endorsements.endorseNode(market.node.address, await lab.node(market.node.address));
    const stored = JSON.parse(await readFile("network.json", "utf8"));
    await market.write(
      "network.json",
      JSON.stringify({ ...stored, endorsers: [{ address: account.address, name: "lab" }] }),
    );
    return { address: account.address, revoke: () => lab.endorsements.revoke(market.node.address) };
  }

  it("begins with the first added node, and the plan says why its node is admitted", async () => {
    const file = await market.task("job", "true");
    assert.equal(await chosen(file), "Stranger, no-policy");
    assert.match(await said(0, "trust", "add", market.node.address), /You now have a trust policy/);
    assert.match(
      await said(0, "plan", file, "--yes"),
      /Test GPUs.* trust on your list.* would save 0\.04 dUSD an hour/,
    );
    assert.equal(await chosen(file, "--trust", "anyone"), "Stranger, anyone");
    assert.equal(await chosen(file, "--only", stranger), "Stranger, only, option");
    const cloned = await market.write(
      "cloned.yaml",
      `${await readFile(file, "utf8")}`.replace("{", `{"only":["${stranger}"],`),
    );
    assert.match(await said(1, "run", cloned, "--yes"), /No provider that you trust.*dekuper approve/);
    assert.equal(await chosen(cloned, "--trust", "anyone"), "Stranger, anyone");
    await said(0, "approve", cloned, "--unattended");
    assert.equal(await chosen(cloned), "Stranger, only, task-file");
  });

  it("is asked for once if none exists, and --yes is no answer", async () => {
    await said(0, "trust", "reset", "--yes");
    const file = await market.task("job", "true");
    for (const flags of [[], ["--sweep", "A=1,2", "--allow", "sweep-not-read"], ["--wait", "--detach"]]) {
      const refusal = await said(1, "run", file, "--yes", ...flags);
      assert.match(refusal, /a stranger would get your code.*--trust anyone/);
      assert.doesNotMatch(refusal, /Launching/);
    }
    const answering = (keys: string) =>
      askHere(["run", file, "--yes"], {
        stateDir: market.stateDir,
        answers: [[/Accept any provider/, keys]],
      });
    assert.equal((await answering("n\n")).code, 1);
    assert.deepEqual(await market.list(), []);
    assert.equal((await answering("y\n")).code, 0);
    await said(0, "run", file);
  });

  it("passes a run's restrictions on to those that get its files", async () => {
    await said(0, "run", await market.task("first", "echo 1 > /output/rows"), "--never", stranger);
    const file = await market.task("second", "true");
    assert.equal(await chosen(file), "Stranger, no-policy");
    assert.equal(await chosen(file, "--input", "run://first/rows"), "Test GPUs, no-policy");
    assert.equal(
      await chosen(file, "--input", "run://first/rows", "--only", stranger),
      "Stranger, only, option",
    );
  });

  it("is not created by a block, which overrides `only` and `anyone`", async () => {
    const file = await market.task("job", "true");
    await said(0, "trust", "block", "Stranger");
    assert.equal(await chosen(file), "Test GPUs, no-policy");
    assert.match(
      await said(1, "run", file, "--only", stranger, "--trust", "anyone"),
      /lifts a block.*blocked by you/,
    );
    await said(0, "trust", "remove", stranger);
    assert.equal(await chosen(file), "Stranger, no-policy");
  });

  it("stays closed without the market's endorser, and the error names the remedies", async () => {
    const [file, lab] = [await market.task("job", "true"), await suggestEndorser()];
    assert.match(
      await said(0, "trust"),
      /lab suggested by the market trusted 0x\w+ Test GPUs endorsed by lab/,
    );
    assert.match(await said(0, "trust", "remove", "--endorser", lab.address), /No node is trusted now/);
    assert.match(
      await said(1, "run", file, "--yes"),
      /No provider that you trust.*trust add NODE.*--trust anyone/,
    );
    assert.match(await said(0, "run", file, "--trust", "anyone"), /Launching on Stranger/);
    await said(0, "trust", "add", "--endorser", lab.address);
    assert.equal(await chosen(file, "--resume"), "Test GPUs, endorsed");
  });

  it("refuses bad input, and stores nothing", async () => {
    const stored = await readFile((await shown()).file, "utf8");
    for (const [code, ...args] of [
      ["USAGE", "trust", "add"],
      ["USAGE", "trust", "add", stranger, "--endorser", stranger],
      ["USAGE", "trust", "add", "--endorser", "lab"],
      ["USAGE", "trust", "block", "nobody"],
      ["NOT_FOUND", "trust", "remove", stranger],
      ["USAGE", "plan", await market.task("job", "true"), "--trust", "all"],
      ["TASK_FILE_INVALID", "plan", await market.task("open", "true", { trust: "anyone" })],
    ])
      assert.match((await market.run([...args, "--json"])).stdout, new RegExp(`"${code}"`), args.join(" "));
    assert.equal(await readFile((await shown()).file, "utf8"), stored);
  });

  it("admits nobody while its file is damaged", async () => {
    await said(0, "trust", "block", stranger);
    const [{ file }, task] = [await shown(), await market.task("job", "true")];
    await writeFile(file, "{");
    assert.match(await said(1, "run", task, "--trust", "anyone"), /trust\.json is damaged.*trust reset/);
    assert.match(await said(1, "trust", "add", stranger), /is damaged/);
    assert.deepEqual(await market.list(), []);
    await said(0, "trust", "reset", "--yes");
    assert.equal(await readFile(`${file}.damaged.backup`, "utf8"), "{");
  });

  it("tells the user of a running task which secrets to rotate, and still stops it", async (t) => {
    const [lab, { got, url }] = [await suggestEndorser(), await startWebhook(t)];
    const file = await market.task("job", "echo begun; sleep 600", { env: ["WANDB_API_KEY"], notify: url });
    await using run = market.start(["run", file], { WANDB_API_KEY: "0123456789abcdef" });
    await run.until(/^begun$/m);
    await lab.revoke();
    for (const command of ["status", "show"])
      assert.match(await said(0, command), /lab, who revoked the endorsement\. Rotate WANDB_API_KEY/);
    assert.match(await said(0, "list"), /Needs your attention: 0x/);
    assert.deepEqual((await market.listed("job")).conditions[0]?.trust, {
      node: market.node.address,
      reason: "lapsed",
      endorser: lab.address,
      secrets: ["WANDB_API_KEY"],
    });
    assert.match(await said(1, "extend", "job", "1m", "--yes"), /no longer endorsed/);
    assert.match(await said(1, "cp", file, "job:copy"), /no longer endorsed/);
    assert.match(await said(0, "trust", "block", market.node.address), /job: .*Rotate WANDB_API_KEY/);
    await until(() =>
      got.some((news) => /"failing".*blocked by you\. Rotate WANDB_API_KEY/.test(JSON.stringify(news))),
    );
    assert.match(await said(0, "stop", "job"), /warning: .*Rotate WANDB_API_KEY/);
    await run.code;
    assert.match(await said(0, "show", "job"), /warning: .*Rotate WANDB_API_KEY/);
    assert.equal((await market.listed("job")).state, "completed");
  });
});
