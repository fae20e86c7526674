/**
 * A task from the deposit to the withdrawal: on geth, behind the strictest public RPC, with a token like USDC and a real pod. The
 * chain has Amsterdam's rules, because each lab's has Osaka's.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { worth } from "@dekuper/protocol";
import { BatchV1Api, KubeConfig } from "@kubernetes/client-node";
import { type Hex, parseEther } from "viem";
import { DEV_DEPLOYER } from "../../devnet/market/src/chain.ts";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { deployMarket, mint } from "../../packages/client/test/chain.ts";
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";
import { BLOCKS, startChain, startStrictRpc } from "./public-chain.ts";

interface Shown {
  readonly taskId: Hex;
  readonly state: string;
  readonly paid: string;
  readonly ratePerHour: string;
  readonly orderedAt: number;
  readonly endedAt: number;
  readonly hasAllPayments: boolean;
  readonly status: { readonly extendedSeconds?: number };
}

describe("a market that is a year old", { timeout: 1_800_000 }, () => {
  const cleanUp = new AsyncDisposableStack();
  const t = { after: (end: () => unknown) => cleanUp.defer(async () => void (await end())) } as never;
  const stateDir = scratchFolder();
  let geth: Awaited<ReturnType<typeof startChain>>;
  let direct: Awaited<ReturnType<typeof deployMarket>>;
  let fixture: TestMarket;
  let rpc: Awaited<ReturnType<typeof startStrictRpc>>;
  let account: Hex;

  async function dekuper<Value>(...args: string[]): Promise<Value> {
    const { code, stdout, stderr, json } = await runHere([...args, "--json", "--yes"], { stateDir });
    assert.equal(code, 0, stdout + stderr);
    return json<Value>();
  }

  before(async () => {
    geth = await startChain(t);
    direct = await deployMarket(geth.rpcUrl, "test/UsdcLike");
    const ofDaemon = await startStrictRpc(t, geth.rpcUrl, BLOCKS.year);
    const chain = {
      rpcUrl: ofDaemon.url,
      deployerKey: DEV_DEPLOYER.privateKey,
      deployment: direct.deployment,
    };
    fixture = cleanUp.use(await TestMarket.open({ ...chain, providers: 1 }));
    Object.assign(ofDaemon.limits, { lagCalls: 2, isLimited: (_: string, count: number) => count % 7 === 0 });
    rpc = await startPublicRpc(t, geth.rpcUrl, { ...ofDaemon.limits });
    writeFiles(stateDir, {
      "year.json": JSON.stringify({ ...fixture.record.network, name: "year", rpcUrls: [rpc.url] }),
    });
  });
  after(() => cleanUp.disposeAsync());

  it("can be joined, although the RPC has pruned its first block", async () => {
    const joined = await dekuper("market", "join", join(stateDir, "year.json"));
    assert.partialDeepStrictEqual(joined, {
      isUsed: true,
      revision: 2,
      feeBps: 100,
      isCreationChecked: false,
    });
    ({ address: account } = await dekuper<{ address: Hex }>("account"));
  });

  it("takes a deposit in one transaction", async () => {
    await Promise.all([geth.fund(account, parseEther("1")), mint(direct, account, 10)]);
    await until("the tokens", async () => (await dekuper<{ tokens: string }>("account")).tokens !== "0");
    assert.equal((await dekuper<{ free: string }>("account", "deposit", "all")).free, "10000000");
    assert.equal(rpc.count("eth_getLogs"), 0);
    assert.equal(
      await createMarket({ network: direct }).publicClient.getTransactionCount({ address: account }),
      1,
    );
  });

  it("runs a task, extends it while it runs, and delivers its result without reading a log", async (test) => {
    const command =
      "echo $((6 * 7)) begun; until [ -e /tmp/end ]; do sleep 0.2; done; echo done > /output/answer";
    const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m" };
    writeFiles(stateDir, {
      "task.yaml": JSON.stringify({ name: "long", template: "batch", command, resources }),
    });
    const args = ["run", join(stateDir, "task.yaml"), "--to", join(stateDir, "result"), "--yes"];
    const run = new User({ stateDir }).start(...args);
    test.after(() => run.child.kill("SIGKILL"));
    await run.until(/42 begun/);
    assert.partialDeepStrictEqual(await dekuper("extend", "long", "48h"), { seconds: 172_800 });
    const { taskId } = await until("the agent's new time limit", async () => {
      const shown = await dekuper<Shown>("show", "long");
      return shown.status?.extendedSeconds === 172_800 ? shown : undefined;
    });
    assert.ok((await deadlineOf(taskId)) > 172_800 + 1_800);
    await runHere(["shell", "long", "--", "touch", "/tmp/end"], { stateDir });
    await run.output();
    assert.equal(readFileSync(join(stateDir, "result", "output", "answer"), "utf8"), "done\n");
    assert.deepEqual(
      (await dekuper<Shown[]>("list")).map(({ state }) => state),
      ["completed"],
    );
    assert.equal(rpc.count("eth_getLogs"), 0);
  });

  it("shows the price at once, and each payment in a statement", async () => {
    const { paid, ratePerHour, orderedAt, endedAt, hasAllPayments } = await dekuper<Shown>("show", "long");
    assert.deepEqual([BigInt(paid), hasAllPayments], [worth(BigInt(ratePerHour), orderedAt, endedAt), false]);
    const { totals, closing } = await dekuper<{ totals: object; closing: string }>("account", "statement");
    assert.partialDeepStrictEqual(totals, { deposited: "10000000", spent: `-${paid}` });
    assert.equal(BigInt(closing), 10_000_000n - BigInt(paid));
    assert.equal((await dekuper<Shown>("show", "long", "--payments")).hasAllPayments, true);
  });

  it("pays out the rest", async () => {
    const { paid } = await dekuper<Shown>("show", "long");
    await dekuper("account", "withdraw", "all");
    const { free, tokens } = await createMarket({ network: direct }).funds(account);
    assert.deepEqual([free, tokens], [0n, 10_000_000n - BigInt(paid)]);
  });

  /** Returns how long Kubernetes keeps a run's Job, in seconds. */
  async function deadlineOf(taskId: Hex): Promise<number> {
    const kubeconfig = fixture.record.providers[0]?.kubeconfig ?? "";
    const { namespace } = await podOf(kubeconfig, taskId);
    const config = new KubeConfig();
    config.loadFromFile(kubeconfig);
    const { items } = await config.makeApiClient(BatchV1Api).listNamespacedJob({ namespace });
    return items[0]?.spec?.activeDeadlineSeconds ?? 0;
  }
});
