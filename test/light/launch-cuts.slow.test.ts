/**
 * Cuts the RPC, the provider or the client at each step of a launch and of an extension, and then continues as a user would. The
 * steps are the requests of one undisturbed command. Each cut has a consumer of its own, so that their minutes overlap.
 * `CUTS=PATTERN` selects cuts by their titles.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { MIN_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import type { Consumer } from "../kit/consumer.ts";
import { jsonHere, runHere, startHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import type { Program } from "../kit/program.ts";
import { cutProviders, WITH_PROVIDER_CUTS } from "../kit/provider-cuts.ts";
import { sized } from "../kit/sizes.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

type Peer = "RPC" | "provider";

/** A request that its peer has served, and whose answer has not arrived. */
interface Step {
  readonly peer: Peer;
  readonly request: string;
  /** How many transactions the command had sent by then, including this one. */
  readonly transactions: number;
}

interface Cut {
  readonly step: Step;
  readonly victim: Peer | "client";
  readonly seconds: number;
}

/** A long cut outlasts a node's wait for the key. */
const [SHORT_SECONDS, LONG_SECONDS] = [4, MIN_SECONDS + 10];
const EXTENSION_SECONDS = 600;
const MAX_TRIES = 3;
const CONCURRENCY = 10;

const titleOf = ({ request, transactions }: Step): string =>
  `${request} (${transactions} ${transactions === 1 ? "transaction" : "transactions"})`;

/**
 * Losing a step's own peer, or the client. Once money has moved, each of the three is also lost for long. Only a transaction and
 * the key's delivery decide what is paid for, so without `--full` the other steps take turns at the short cuts, and the
 * first step stands for all reads of the chain before a transaction.
 */
function cutsAt(step: Step, index: number, hasLongCuts: boolean): Cut[] {
  const short = ([step.peer, "client"] as const).map((victim) => ({ step, victim, seconds: SHORT_SECONDS }));
  const victims = hasLongCuts && step.transactions > 0 ? (["RPC", "provider", "client"] as const) : [];
  const all = [...short, ...victims.map((victim) => ({ step, victim, seconds: LONG_SECONDS }))];
  if (step.request === "eth_sendRawTransaction" || step.request === "start") return all;
  const isEarlyRead = step.peer === "RPC" && step.transactions === 0 && index > 0;
  return sized(isEarlyRead ? [] : short.slice(index % short.length).slice(0, 1), all);
}

/** One consumer, whose commands meet one cut. */
class Victim {
  readonly consumer: Consumer;
  readonly cut: Cut | undefined;
  readonly steps = new Map<string, Step>();
  /** When the cut began, and when a provider first got a key. Unix time. */
  cutAt: number | undefined;
  keyAt: number | undefined;
  #transactions = 0;
  #isWatching = false;
  #program: Program | undefined;

  constructor(consumer: Consumer, cut: Cut | undefined) {
    [this.consumer, this.cut] = [consumer, cut];
  }

  /** Lets `type` reach the chain through a proxy. */
  async connect(t: TestContext): Promise<void> {
    const { user } = this.consumer;
    const network = JSON.parse(readFileSync(join(user.stateDir, "network.json"), "utf8"));
    const cuts = async (calls: readonly { readonly method: string }[], moment: string): Promise<boolean> => {
      for (const { method } of moment === "after" ? calls : []) await this.onServed("RPC", method);
      return this.isCut("RPC");
    };
    const { url } = await startPublicRpc(t, network.rpcUrls[0], { cuts });
    user.write({ "proxied.json": JSON.stringify({ ...network, rpcUrls: [url] }) });
  }

  isCut(peer: Peer): boolean {
    return this.cut?.victim === peer && this.#secondsLeft > 0;
  }

  async onServed(peer: Peer, request: string): Promise<void> {
    if (request === "start") this.keyAt ??= Date.now() / 1000;
    if (!this.#isWatching) return;
    if (request === "eth_sendRawTransaction") this.#transactions++;
    const step = { peer, request, transactions: this.#transactions };
    this.steps.set(titleOf(step), step);
    // A launch is over once its provider has been asked how the command is doing.
    if (this.keyAt !== undefined && this.#transactions > 0 && request === "status") this.#isWatching = false;
    if (this.cutAt !== undefined || this.cut === undefined || titleOf(step) !== titleOf(this.cut.step))
      return;
    this.cutAt = Date.now() / 1000;
    await this.#program?.[Symbol.asyncDispose]();
  }

  /** Types a command, and returns its error, or undefined after a success. It then waits for the end of the cut. */
  async type(...words: string[]): Promise<string | undefined> {
    const { user } = this.consumer;
    const args = [...words, "--yes", "--network", user.path("proxied.json")];
    this.#isWatching = this.cutAt === undefined;
    // Only a client that is to be killed needs a process of its own.
    const program = this.#isWatching && this.cut?.victim === "client" ? user.start(...args) : undefined;
    this.#program = program;
    const { code, stderr } = program
      ? { code: await program.ended, stderr: program.stderr() }
      : await runHere(args, user);
    this.#isWatching = false;
    await sleep(this.#secondsLeft * 1000);
    return code === 0 ? undefined : stderr;
  }

  /** Returns the account's orders, oldest first, once none is billed any more. */
  async endedOrders() {
    const { market, key } = this.consumer.session;
    return until(
      "the end of all leases",
      async () => {
        const orders = await market.runs(key.account.address);
        return orders.every(({ state }) => state !== "running") ? orders.toReversed() : undefined;
      },
      { intervalMs: 1_000 },
    );
  }

  get #secondsLeft(): number {
    return Math.max(0, (this.cutAt ?? 0) + (this.cut?.seconds ?? 0) - Date.now() / 1000);
  }
}

/** Repeats `dekuper run` until it succeeds. */
async function launch(victim: Victim): Promise<void> {
  const { user } = victim.consumer;
  const { victim: lost, seconds = 0 } = victim.cut ?? {};
  const line = ["run", user.path(user.task("job", "echo 42 > /output/answer")), "--to", user.path("result")];
  const errors: string[] = [];
  for (let error = await victim.type(...line); error !== undefined; error = await victim.type(...line)) {
    assert.ok(errors.push(error) < MAX_TRIES, errors.join("\n"));
    const [order] = await victim.consumer.session.market.runs(victim.consumer.session.key.account.address);
    if (lost === "client" && order?.state === "left")
      assert.match((await runHere(["show", "job"], user)).stdout, /The\s+launch\s+was\s+interrupted/);
  }
  assert.equal(user.read("result/output/answer"), "42\n");

  const orders = await victim.endedOrders();
  const ran = orders.pop() ?? assert.fail("Nothing was ordered.");
  // Only a provider that could not get its key in time may be followed by another.
  const mayMissKey = seconds === LONG_SECONDS && lost !== "RPC";
  assert.ok(orders.length <= Number(mayMissKey), `${orders.length + 1} orders were placed.\n${errors}`);
  for (const { orderedAt, leases } of orders) {
    const { state, endedAt = Number.POSITIVE_INFINITY } = leases[0] ?? {};
    assert.notEqual(state, "completed", "The command has run twice.");
    assert.ok(endedAt - orderedAt <= MIN_SECONDS, `A lease has idled for ${endedAt - orderedAt} s.`);
  }
  const idleSeconds = (victim.keyAt ?? Number.POSITIVE_INFINITY) - ran.orderedAt;
  assert.ok(idleSeconds <= MIN_SECONDS + (lost === "RPC" ? seconds : 0), `The key took ${idleSeconds} s.`);
}

/** Extends a run. After an error, the user looks whether the time was added before typing it again. */
async function extend(victim: Victim): Promise<void> {
  const { user, session } = victim.consumer;
  const task = user.path(user.task("job", `echo begun; ${HOLD}`));
  await using supervisor = startHere(["run", task, "--yes", "--to", user.path("result")], user);
  await supervisor.until(/^begun$/m);
  victim.keyAt = undefined;
  const settled = async () => {
    const [run] = await session.dekuper.account.list();
    return run?.local?.hasOpenRequest === false ? run : undefined;
  };
  for (let tries = 1; ; tries++) {
    const error = await victim.type("extend", "job", `${EXTENSION_SECONDS}s`);
    const { extendedSeconds } = await until("the end of the request", settled, { intervalMs: 1_000 });
    if (error === undefined || extendedSeconds > 0) break;
    assert.ok(tries < MAX_TRIES, error);
  }
  await jsonHere(user, "stop", "job");
  const orders = await victim.endedOrders();
  assert.deepEqual(
    orders.map(({ leases }) => leases[0]?.extendedSeconds),
    [EXTENSION_SECONDS],
  );
}

it("nobody pays twice, or for nothing", { concurrency: CONCURRENCY }, async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 2, ...WITH_PROVIDER_CUTS });
  const victims = new Map<Address, Victim>();
  await using _ = await cutProviders(market, async ({ consumer, channel, moment }) => {
    const victim = victims.get(consumer);
    if (moment === "after") await victim?.onServed("provider", channel);
    return victim?.isCut("provider") ?? false;
  });
  const play = async (story: typeof launch, own: TestContext, cut?: Cut): Promise<Victim> => {
    await using consumer = await market.consumer();
    const victim = new Victim(consumer, cut);
    victims.set(consumer.session.key.account.address, victim);
    await victim.connect(own);
    await story(victim);
    return victim;
  };

  const observing = [launch, extend].map(async (story) => {
    const steps = [...(await play(story, t)).steps.values()];
    t.diagnostic(`${story.name}: ${steps.map(titleOf).join(", ")}`);
    for (const peer of ["RPC", "provider"])
      assert.ok(steps.some((step) => step.peer === peer && step.transactions > 0));
    return steps
      .flatMap((step, index) => cutsAt(step, index, story === launch))
      .map((cut) => ({ story, cut }));
  });
  const cases = (await Promise.all(observing))
    .flat()
    .sort((one, other) => other.cut.seconds - one.cut.seconds);
  const tests = cases.map(({ story, cut }) => {
    const title = `${story.name}: the ${cut.victim} is gone for ${cut.seconds} s after ${titleOf(cut.step)}`;
    return (
      new RegExp(process.env.CUTS ?? "").test(title) &&
      t.test(title, async (own) => {
        if ((await play(story, own, cut)).cutAt === undefined) own.skip("the step did not occur this time");
      })
    );
  });
  await Promise.all(tests);
});
