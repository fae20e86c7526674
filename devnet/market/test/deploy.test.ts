import assert from "node:assert/strict";
import { globSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { taskRegistryAbi } from "@dekuper/protocol";
import type { DetachedProcess } from "../../../cli/src/base/processes.ts";
import { publicClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { deployMarket } from "../../../packages/provision/src/deploy.ts";
import { until } from "../../../test/kit/until.ts";
import { areContractsCompiled } from "../src/artifacts.ts";
import { DEV_DEPLOYER, rpc, startChain } from "../src/chain.ts";
import { stopProcess } from "../src/processes.ts";
import { freshAccount } from "../src/state.ts";

describe("the deployment of a local market", () => {
  const logFile = join(scratchFolder(), "chain.log");
  const statesFolder = scratchFolder();
  const started: DetachedProcess[] = [];
  let rpcUrl: string;
  before(async () => {
    ({ rpcUrl } = await startChain({ logFile, statesFolder, onStarted: (chain) => started.push(chain) }));
  });
  after(() => Promise.all(started.map((chain) => stopProcess(chain))));

  it("passes a client's check, and pays a fee of 1 % to the deployer", async () => {
    const deployment = await deployMarket({ rpcUrl, deployerKey: DEV_DEPLOYER.privateKey });
    const network = { name: "local", local: true, rpcUrls: [rpcUrl], deployment, images: {} };
    await createMarket({ network }).check();
    const read = (functionName: "feeBps" | "feeRecipient") =>
      publicClientOf(network).readContract({
        address: deployment.taskRegistry,
        abi: taskRegistryAbi,
        functionName,
      });
    assert.deepEqual([Number(await read("feeBps")), await read("feeRecipient")], [100, DEV_DEPLOYER.address]);
  });

  it("gives the chain's reason if the deployer has no coin", async () => {
    await assert.rejects(deployMarket({ rpcUrl, deployerKey: freshAccount().privateKey }), {
      code: "COMPONENT_FAILED",
      message: /could not be deployed: .*(funds|gas)/i,
    });
  });

  it("keeps the states of older blocks in the market's folder, not in the user's home", async () => {
    for (let blocks = 0; blocks < 520; blocks += 10) await rpc(rpcUrl, "anvil_mine", [10]);
    await until("a state on the disk", () => globSync("*/*.json", { cwd: statesFolder }).length > 0);
  });
});

describe("the contracts", () => {
  it("count as compiled only while each artifact is newer than its source", () => {
    const [source, artifact] = ["contracts/A.sol", "artifacts/contracts/A.sol/A.json"];
    assert.equal(areContractsCompiled(scratchFolder({ [source]: "" })), false);
    const root = scratchFolder({ [source]: "", [artifact]: "" });
    utimesSync(join(root, source), 1, 1);
    assert.equal(areContractsCompiled(root), true);
    utimesSync(join(root, artifact), 0.5, 0.5);
    assert.equal(areContractsCompiled(root), false);
  });
});
