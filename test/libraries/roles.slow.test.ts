/** The examples with roles, as they are. `examples/rl` gets TRL from the package index. */

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { loseProvider } from "../kit/faults.ts";
import { leaveMemory } from "../kit/free-memory.ts";
import { outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { memberOf, membersOf, type ShownMember } from "../kit/members.ts";
import type { Program } from "../kit/program.ts";
import { killSupervisors } from "../kit/supervisors.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

const EVALUATOR = join(import.meta.dirname, "../../examples/evaluator/task.yaml");
const RL = join(import.meta.dirname, "../../examples/rl/task.yaml");
/** The free memory that holds no member, one server, or the trainer, and nothing beside it. */
const ROOM_MIB = { none: 256, server: 900, trainer: 2400 };

/** Sends a signal to the trainer's main process, if it has started. */
const signalTrainer = (signal: string): string =>
  `for p in /proc/[0-9]*; do [ "$(tr -d '\\0' <$p/cmdline)" != python3cpu_train.py ] || kill -${signal} \${p#/proc/}; done 2>/dev/null`;

const inTrainer = (user: User, script: string): Program =>
  user.start("shell", "rl-trainer", "--", "sh", "-c", script);

/** Lets the trainer run up to a checkpoint, and suspends it. A step takes a tenth of a second, and the market's events take minutes. */
async function trainUntil(user: User, step: number): Promise<void> {
  const wait = `until [ -d out/checkpoint-${step} ]; do sleep 0.05; done`;
  await inTrainer(user, [signalTrainer("CONT"), wait, signalTrainer("STOP")].join("\n")).output();
}

/** Returns the numbers in a pattern's first group. */
const numbersIn = (log: string, pattern: RegExp): number[] =>
  [...log.matchAll(pattern)].map(([, number]) => Number(number));

/** Waits until a server joins. Checks that it has the last adapter that the other one has loaded, and returns its version. */
async function adapterAtJoin(user: User, run: Program, server: string, other: string): Promise<number> {
  const joined = new RegExp(`^pool: ${server} has joined with trl-policy-v(\\d\\d+)$`, "m");
  const [, version] = await run.untilFound(`${joined}`, () => joined.exec(run.stdout()));
  const loaded = numbersIn(
    await outputHere(user, "logs", `rl-${other}`),
    /^pool: loaded trl-policy-v(\d+)/gm,
  );
  assert.equal(Number(version), Math.max(...loaded));
  return Number(version);
}

/** Checks that the reward has risen, in one attempt that has taken every step once, and that the adapter has arrived. */
function assertTrained({ folder }: ShownMember, steps: number): number[] {
  const log = readFileSync(join(folder, "log"), "utf8");
  const everyFifth = Array.from({ length: steps / 5 }, (_, at) => 5 * (at + 1));
  assert.deepEqual(numbersIn(log, /^step (\d+) /gm), everyFifth, log);
  assert.equal(log.match(/^(Installed|Restored) .* in [\d.]+ s\.$/gm)?.length, 1, log);
  const rewards = numbersIn(log, /^step \d+ reward ([\d.]+)/gm);
  assert.ok(Number(rewards[0]) < 0.3 && Math.max(...rewards.slice(-3)) > 0.7, log);
  assert.ok(existsSync(join(folder, "output/adapter/adapter_model.safetensors")));
  return rewards;
}

describe("an example with roles", { timeout: 1_800_000 }, () => {
  let market: TestMarket;
  const nodeOf = (provider: number) => market.provider(provider).operator.address;
  before(async () => {
    const hosts = await privateHostsOf((await indexHostsOf(process.env)) ?? []);
    market = await TestMarket.open({ providers: 3, images: ["torch"], hosts });
  });
  after(() => market?.[Symbol.asyncDispose]());

  it("examples/evaluator has each of its weights scored on a cheaper machine", async () => {
    const { user } = await market.consumer();
    const log = await user.run("run", EVALUATOR);
    const scores = [...log.matchAll(/^step (\d+) accuracy ([\d.]+)$/gm)];
    assert.deepEqual(
      scores.map(([, step]) => Number(step)),
      [500, 1000, 1500, 2000],
      log,
    );
    assert.ok(Number(scores.at(-1)?.[2]) > 0.85, log);

    const trainer = await memberOf(user, "evaluator", "trainer");
    const evaluator = await memberOf(user, "evaluator", "evaluator");
    assert.ok(existsSync(join(trainer.folder, "output/model.pt")));
    assert.ok(Number(evaluator.leases[0]?.ratePerHour) < Number(trainer.leases[0]?.ratePerHour));
    assert.equal(evaluator.phase, "ended");
  });

  it("examples/rl learns at three providers, with a late replica, a killed provider and a dead client", async (t) => {
    const { user, session } = await market.consumer();
    const assertProviders = async (...providers: number[]): Promise<void> => {
      const current = (await membersOf(user, "rl")).flatMap((member) => member.leases);
      assert.deepEqual(
        current.map(({ node }) => node),
        providers.map(nodeOf),
      );
    };

    // There is room for one server at the first provider, and for the trainer at the third.
    const [, closed] = await Promise.all([
      leaveMemory(market.provider(0), ROOM_MIB.server),
      leaveMemory(market.provider(1), ROOM_MIB.none),
      leaveMemory(market.provider(2), ROOM_MIB.trainer),
    ]);
    const run = user.start("run", RL, "--yes", "--env", "STEPS=100");
    await run.until(/^Installing packages/m);
    await trainUntil(user, 20);
    await assertProviders(2, 0);

    // A late replica joins at the second provider, and gets rollouts.
    await closed[Symbol.asyncDispose]();
    assert.ok((await adapterAtJoin(user, run, "rollout-1", "rollout-0")) >= 20);
    await assertProviders(2, 0, 1);
    const full = await leaveMemory(market.provider(1), ROOM_MIB.server);
    await trainUntil(user, 40);
    await user.untilLogged("rl-rollout-1", /^rollout 1 uses trl-policy-v[1-9]\d$/m);

    // The first provider dies, and the training continues on the other server alone.
    await Promise.all([loseProvider(market, market.provider(0)), trainUntil(user, 60)]);
    await run.until(/^pool: lost rollout-0 /m);
    await trainUntil(user, 80);

    // The lost replica returns under its name.
    await full[Symbol.asyncDispose]();
    assert.ok((await adapterAtJoin(user, run, "rollout-0", "rollout-1")) >= 80);
    await assertProviders(2, 1, 1);
    t.diagnostic(
      run
        .stdout()
        .match(/^pool: .*/gm)
        ?.join("; ") ?? "",
    );

    // The client dies. The trainer ends only after this time, so the limit is stricter than two minutes.
    await run[Symbol.asyncDispose]();
    await killSupervisors(user.stateDir, market.record.network);
    const resumedAt = Number((await session.market.head()).timestamp);
    await inTrainer(user, signalTrainer("CONT")).ended;
    const allEnded = async () => {
      const orders = await session.market.runs(session.key.account.address);
      const ends = orders.flatMap(({ endedAt }) => endedAt ?? []);
      return ends.length === orders.length ? ends : undefined;
    };
    const ends = await until("the end of all billing", allEnded, { intervalMs: 1_000 });
    assert.equal(ends.length, 4, "one order for each member, and one for the replacement");
    const seconds = Math.max(...ends) - resumedAt;
    t.diagnostic(`All billing has ended ${seconds} s after the trainer began its last 20 steps.`);
    assert.ok(seconds <= 120, `${seconds} s`);

    await user.run("attach", "rl");
    t.diagnostic(`rewards: ${assertTrained(await memberOf(user, "rl", "trainer"), 100).join(" ")}`);
  });
});
