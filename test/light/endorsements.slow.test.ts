import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { encryptKeystore, LIGHT_SCRYPT, Secret, writeKeystore } from "@dekuper/protocol/node";
import type { Address } from "viem";
import { rpc } from "../../devnet/market/src/chain.ts";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { freshAccount } from "../../devnet/market/src/state.ts";
import { awaitAllOffers } from "../../packages/client/test/all-offers.ts";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { restartDaemon } from "../kit/faults.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";

awaitAllOffers();

it("a local market endorses its own nodes", async (t) => {
  await using local = await TestMarket.open({ mode: "light", providers: 2, unendorsed: [0] });
  const { network, accounts } = local.record;
  const [first, second] = [local.provider(0), local.provider(1)];
  const endorsed = async (): Promise<Address[]> =>
    (
      await jsonHere<{ endorsements: { subject: Address; status: string }[] }>(local.user, "endorsement")
    ).endorsements
      .filter(({ status }) => status === "active")
      .map(({ subject }) => subject);
  async function assertOffers(...names: string[]): Promise<void> {
    const task = local.user.path(local.user.task("job", "true"));
    const { offers, declined } = await jsonHere<Record<"offers" | "declined", { provider: string }[]>>(
      local.user,
      "plan",
      task,
    );
    assert.deepEqual(offers.map(({ provider }) => provider).sort(), names, JSON.stringify(declined));
  }

  await t.test("except those that a test leaves out", async () => {
    assert.deepEqual(await endorsed(), [second.operator.address]);
    await assertOffers(second.name);
    await local.endorse(first.operator.address);
    await assertOffers(first.name, second.name);
  });

  await t.test("but not again when a revoked one restarts", async () => {
    await local.revoke(first.operator.address);
    await restartDaemon(local, first);
    assert.deepEqual(await endorsed(), [second.operator.address]);
  });

  await t.test("and one that its user starts later", async () => {
    // The new node takes over the first provider's cluster and ports.
    await stopProcess(
      local.state.require().processes.find(({ name }) => name === `${first.name} daemon`) ?? assert.fail(),
    );
    const [node, folder] = [freshAccount(), scratchFolder()];
    await fundAccounts(network, accounts.deployer, [{ to: node.address, ether: "1", dollars: 0 }]);
    const config = {
      ...JSON.parse(readFileSync(join(first.nodeDir, "node.yaml"), "utf8")),
      selfTest: false,
      stateDir: join(folder, "state"),
      keystore: join(folder, "keystore.json"),
    };
    const password = new Secret(readFileSync(config.passwordFile, "utf8"));
    await writeKeystore(
      config.keystore,
      await encryptKeystore(new Secret(node.privateKey), password, LIGHT_SCRYPT),
    );
    writeFiles(folder, { "node.yaml": JSON.stringify(config) });
    await using daemon = local.user.start("node", "start", "--config", join(folder, "node.yaml"));
    await until("its endorsement", async () => (await endorsed()).includes(node.address), {
      intervalMs: 1_000,
      context: () => daemon.stdout() + daemon.stderr(),
    });
  });

  await t.test("for longer than a jump of the chain's clock", async () => {
    const [rpcUrl = ""] = network.rpcUrls;
    await rpc(rpcUrl, "evm_increaseTime", [10 * 365 * 86_400]);
    await rpc(rpcUrl, "evm_mine", []);
    assert.ok((await endorsed()).includes(second.operator.address));
  });
});
