import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Network } from "@dekuper/protocol";
import { type LocalMarket, startLocalMarket } from "../../../../frontend/test/local-market.ts";
import { type SimulatedNode, startSimulatedNode } from "../../../../frontend/test/simulated-node.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { connect } from "../../src/node/index.ts";
import { fullAccountOf } from "../../src/run/account-view.ts";
import type { Proposal } from "../../src/run/proposal.ts";
import type { RunHandle } from "../../src/run/run-handle.ts";
import { asRoot, smallDisk } from "../small-disk.ts";

describe("programs that share an account", () => {
  let chain: LocalMarket;
  let node: SimulatedNode;
  let network: Network;
  before(async () => {
    chain = await startLocalMarket();
    node = await startSimulatedNode(chain);
    network = { ...chain.network, providers: [node.address] };
  });
  after(async () => {
    await node.stop();
    await chain.stop();
  });

  it("order a task once, and do not wait for ever for one that has a question open", async (t) => {
    const { key } = await chain.account({ balance: 5 });
    const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
    const task = { name: "tuning", template: "batch", command: "sleep 600", resources };
    const stateFolder = scratchFolder({ "task.yaml": JSON.stringify(task) });
    const [path, to] = [join(stateFolder, "task.yaml"), join(stateFolder, "got")];
    await using one = await connect({ network, key, stateFolder });
    await using other = await connect({ network, key, stateFolder });
    const [asked, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const first = one.run(path, {
      to,
      confirm: () => (asked.resolve() ?? answered.promise) as Promise<void>,
    });
    await asked.promise;

    const { clock } = fullAccountOf(other).host;
    const now = clock.now.bind(clock);
    const onEvent = (event: { kind: string; doing?: string | undefined }) =>
      event.doing?.includes("has the name tuning open") && t.mock.method(clock, "now", () => now() + 121_000);
    await assert.rejects(other.run(path, { to, onEvent }), {
      code: "RUN_EXISTS",
      message: /about to order a run called tuning/,
    });
    t.mock.restoreAll();

    const second = other.run(path, { to });
    answered.resolve();
    assert.equal((await second).id, (await first).id);
    await (await second).stop();
    assert.equal((await (await first).result()).end.kind, "stopped");
    assert.equal((await one.list()).length, 1);
  });

  it("give the salt of a run that was never ordered to one of two new runs that begin at once", async () => {
    const { key } = await chain.account({ balance: 5 });
    const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
    const task = { name: "twice", template: "batch", command: "true", resources };
    const stateFolder = scratchFolder({ "task.yaml": JSON.stringify(task) });
    const path = join(stateFolder, "task.yaml");
    const open = () => connect({ network, key, stateFolder });
    let unused: string | undefined;
    {
      await using interrupted = await open();
      const onSubmitted = ({ admission }: RunHandle) => {
        unused = admission.task?.spec.salt;
        throw new Error("Ctrl-C");
      };
      await assert.rejects(interrupted.run(path, { onSubmitted }), /Ctrl-C/);
    }
    await using one = await open();
    await using other = await open();
    const salts: string[] = [];
    const bothAsked = Promise.withResolvers<void>();
    const confirm = ({ task }: Proposal) => {
      if (salts.push(task.spec.salt) === 2) bothAsked.resolve();
      return bothAsked.promise;
    };
    const start = (program: typeof one, to: string) =>
      program.run(path, { ifRunning: "both", confirm, to: join(stateFolder, to) });
    const runs = await Promise.all([start(one, "one"), start(other, "other")]);
    assert.equal(salts.filter((salt) => salt === unused).length, 1);
    for (const run of runs) assert.ok((await run.result()).delivery);
  });

  it("get the log of a run that begins and ends between two of their looks, unless they come after its end", async (t) => {
    const { key } = await chain.account({ balance: 5 });
    const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
    const task = { name: "brief", template: "batch", command: "echo at once", resources };
    const stateFolder = scratchFolder({ "task.yaml": JSON.stringify(task) });
    const open = () => connect({ network, key, stateFolder });
    await using launcher = await open();
    await using onlooker = await open();
    await using supervisor = await open();
    // As under a controller, they cannot supervise the run.
    for (const account of [launcher, onlooker].map(fullAccountOf))
      t.mock.method(account.host.locks, "supervise", async () => undefined);
    const seenBy = async (run: RunHandle | Promise<RunHandle>) => {
      let seen = "";
      for await (const event of (await run).events())
        seen += event.kind === "log" ? Buffer.from(event.bytes) : event.kind === "over" ? "over" : "";
      return seen;
    };
    const [looked, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const fallAsleep = () => {
      looked.resolve();
      return ended.promise;
    };
    let looking: Promise<string> | undefined;
    const launched = await launcher.run(join(stateFolder, "task.yaml"), {
      to: join(stateFolder, "got"),
      onSubmitted: ({ id }) => {
        looking = seenBy(onlooker.attach(id, { onEvent: fallAsleep }));
      },
      onEvent: () => looking && looked.promise,
    });
    const whole = await seenBy(supervisor.attach(launched.id));
    assert.equal(whole, "at once\nover");

    ended.resolve();
    const afterSleep = await looking;
    t.mock.restoreAll();
    assert.deepEqual([afterSleep, await seenBy(launched)], [whole, whole]);
    assert.equal(await seenBy(onlooker.attach(launched.id)), "");
  });

  it(
    "can stop a run while no record can be written, and its supervisor waits for room",
    asRoot,
    async (t) => {
      const { key } = await chain.account({ balance: 5 });
      const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
      const task = { name: "cramped", template: "batch", command: "echo begun; sleep 600", resources };
      const folder = scratchFolder({ "task.yaml": JSON.stringify(task) });
      const disk = smallDisk(t, 1);
      await using dekuper = await connect({ network, key, stateFolder: disk.folder });
      const run = await dekuper.run(join(folder, "task.yaml"), { to: join(folder, "got") });
      let stopping: Promise<void> | undefined;
      const warnings: string[] = [];
      for await (const event of run.events()) {
        if (event.kind === "log" && stopping === undefined) {
          disk.fill();
          stopping = assert.rejects(run.stop(), { code: "DISK_FULL", message: /leases are stopped/ });
        }
        if (event.kind !== "message" || !event.isWarning) continue;
        warnings.push(event.words);
        await stopping;
        disk.free();
      }
      assert.match(
        warnings.join("\n"),
        new RegExp(`^A record needs .* in ${disk.folder}.*until there is room.*$`),
      );
      const { end, delivery } = await run.result();
      assert.deepEqual([end.kind, delivery?.folder], ["stopped", join(folder, "got")]);
    },
  );
});
