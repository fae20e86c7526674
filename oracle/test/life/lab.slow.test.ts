import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { connect } from "@dekuper/client/node";
import { envelopeOf } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { serveSelfSigned } from "../../../packages/protocol/test/tls-server.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startOracle, until } from "./running-oracle.ts";

type Consumer = Awaited<ReturnType<typeof startConsumer>>;

/** Starts a lab's daemon, which is endorsed once it has registered. */
async function startLab(t: TestContext) {
  const [founder, member] = [await chain.account(), await startConsumer(t)];
  const lab = {
    ...(await serveSelfSigned(t, (_, response) => response.end())).lab,
    founder: founder.address,
  };
  const daemon = await startOracle(t, { config: { network: { ...chain.network, lab } } });
  const { node, cluster } = daemon;
  const { endorsements } = founder.market;
  const untilAnswer = async ({ links, task }: Consumer, reason: string | undefined): Promise<void> => {
    const { order, spec } = await task();
    await until(`the answer is ${reason ?? "yes"}`, async () => {
      const answer = await links.ask(node, "prepare", { order, index: 0, envelope: envelopeOf(spec) });
      return ("refused" in answer ? answer.refused.reason : undefined) === reason;
    });
  };
  const launch = async (consumer: Consumer) => {
    const taskId = await consumer.run(node);
    await until("the command runs", () => cluster.running === 1);
    const { endsAt = 0 } = (await consumer.market.lease(taskId)) ?? {};
    const extend = () => consumer.links.ask(node, "extend", { taskId, index: 0, endsAt: endsAt + 60 });
    await until("the node extends", async () => "extension" in (await extend()));
    return {
      taskId,
      untilNoExtension: (reason: string) =>
        until("the node refuses", async () => isDeepStrictEqual(await extend(), { refused: { reason } })),
      finish: async (): Promise<void> => {
        cluster.exit();
        await until("the run is over", () => consumer.isOver(node, taskId));
        assert.equal((await consumer.fetch(node, taskId)).statement.outcome, "Success");
      },
    };
  };
  await member.market.endorsements.endorseAccount(member.address); // counts for nothing
  await untilAnswer(member, "not-member");
  await endorsements.endorseAccount(member.address);
  await untilAnswer(member, "not-endorsed");
  await endorsements.endorseNode(node, { owner: chain.deployer.address });
  await untilAnswer(member, undefined);
  return { daemon, node, member, endorsements, untilAnswer, launch };
}

it("a member's removal ends the orders and extensions of their allowance too, but not its run", async (t) => {
  const { member, endorsements, untilAnswer, launch } = await startLab(t);
  await using parent = await connect({
    network: chain.network,
    key: member.key,
    stateFolder: scratchFolder(),
  });
  const given = await parent.allowances.give("ci", 50_000_000n);
  const allowance = await startConsumer(t, { ...given, market: parent.account.access(given.address).market });
  const run = await launch(allowance);
  await endorsements.revoke(member.address);
  await run.untilNoExtension("not-member");
  for (const account of [member, allowance]) await untilAnswer(account, "not-member");
  await run.finish();
});

it("an order that reaches the chain after the member's removal, with an earlier quote, is served", async (t) => {
  const { daemon, node, member, endorsements, untilAnswer } = await startLab(t);
  const task = await member.task();
  const { createTask } = member.market;
  t.mock.method(member.market, "createTask", async (...args: Parameters<typeof createTask>) => {
    await endorsements.revoke(member.address);
    await untilAnswer(member, "not-member");
    return createTask(...args);
  });
  await member.start(node, await member.hire(node, task), task);
  await until("the command runs", () => daemon.cluster.running === 1);
});

it("a run outlives an outage of the chain and its node's removal, which ends orders and extensions", async (t) => {
  const { daemon, node, member, endorsements, untilAnswer, launch } = await startLab(t);
  const run = await launch(member);
  const { mood } = daemon.rpc;
  daemon.rpc.mood = "down";
  await run.untilNoExtension("chain-unreadable");
  assert.equal((await member.status(node, run.taskId)).phase, "running");
  await member.links.ask(node, "parts", {});
  daemon.rpc.mood = mood;
  await endorsements.revoke(node);
  await run.untilNoExtension("not-endorsed");
  await untilAnswer(member, "not-endorsed");
  await run.finish();
});
