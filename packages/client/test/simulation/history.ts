import assert from "node:assert/strict";
import { stopRequestOf } from "../../src/run/record.ts";
import { Chain } from "./chain.ts";
import { EVENTS, OPENINGS } from "./events.ts";
import { takeOverGlobals } from "./globals.ts";
import { Invariants } from "./invariants.ts";
import type { Entry } from "./ledger.ts";
import { LONG_FAULT_SECONDS, LONG_FAULTS } from "./long-faults.ts";
import { Machine } from "./machine.ts";
import type { Program } from "./program.ts";
import { Provider } from "./provider.ts";
import { type PolicyKind, Trust } from "./trust.ts";
import { User } from "./user.ts";
import { short, World } from "./world.ts";

/** The last two are too dear for the default budget of a run that has just begun at the first. */
const RATES = [2_000_000n, 2_400_000n, 7_200_000n, 7_500_000n];
/** Once nothing goes wrong any more, a stop has this long to end the pay, and all runs to end. In seconds. */
const STOP_SECONDS = 300;
const END_SECONDS = 3_600;
/** One history in this many has a single long fault instead of random events. */
const LONG_FAULT_INTERVAL = 10;
/** By the last digit of the seed. All other histories admit only endorsed providers. */
const OPEN_POLICIES: Readonly<Record<number, PolicyKind>> = { 3: "anyone", 7: "none" };

/** One history: random events, then a calm in which the user finishes all runs. */
class History {
  readonly #world: World;
  readonly #chain: Chain;
  readonly #invariants: Invariants;
  readonly #user: User;
  readonly #trust: Trust;
  /** Those that may get a run. Nothing happens to a stranger that may not, so it is always free. */
  readonly #providers: Provider[];
  readonly #finishers = new Map<Entry, Program>();
  readonly #fetched = new Set<Entry>();
  #isOver = false;

  constructor(world: World, policy: PolicyKind = "endorsed") {
    const [chain, machine] = [new Chain(world), new Machine()];
    const observer = new Invariants(world, chain, machine);
    [this.#world, this.#chain, this.#invariants] = [world, chain, observer];
    const endorsed = RATES.map((rate, at) => new Provider({ world, chain, observer }, at + 1, rate));
    this.#trust = new Trust({ world, chain, observer }, endorsed, machine, policy);
    observer.providers.push(this.#trust.stranger, ...endorsed);
    this.#providers = policy === "endorsed" ? endorsed : observer.providers;
    this.#user = new User(world, chain, machine, observer, this.#trust);
  }

  async play(seed: number): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    clock.grainMs = random.pick([1_000, 3_000, 5_000, 5_000]);
    const tick = (): void => {
      for (const provider of this.#providers) provider.advance();
      clock.after(2_000, tick);
    };
    tick();
    if (seed % LONG_FAULT_INTERVAL === 0) void this.#playLongFault(seed / LONG_FAULT_INTERVAL);
    else this.#scheduleEvents();
    await clock.run(() => this.#isOver || world.violation !== undefined);
  }

  #scheduleEvents(): void {
    const world = this.#world;
    const { clock, random } = world;
    if (random.chance(0.1)) this.#happen("busy market");
    this.#happen("order");
    // The next run must come while the machine is kept.
    if (this.#user.keeps) clock.after(random.between(20_000, 90_000), () => this.#happen("order"));
    if (this.#user.keeps && random.chance(0.3)) world.fragile = "the request rerun";
    let ms = 0;
    for (const [seconds, event] of random.chance(0.2) ? random.pick(OPENINGS) : []) {
      ms += seconds * 1_000;
      clock.after(ms, () => this.#happen(event));
    }
    for (let left = random.between(3, 9); left > 0; left--) {
      ms += random.between(0, random.pick([3_000, 20_000, 60_000]));
      clock.after(ms, () => this.#happen(random.weighted(EVENTS)));
    }
    clock.after(Math.max(ms + random.between(5_000, 60_000), this.#user.keeps ? 95_000 : 0), () => {
      world.note("nothing new goes wrong from now on");
      [world.isCalm, clock.grainMs] = [true, 10_000];
      this.#settle(world.now);
    });
  }

  /** Lets a fault last for five minutes, in which another supervisor may take over, and checks what the run shows. */
  async #playLongFault(number: number): Promise<void> {
    const [world, chain, user, invariants] = [this.#world, this.#chain, this.#user, this.#invariants];
    const { clock, random } = world;
    const faults = Object.entries(LONG_FAULTS);
    const [name, { types, code, begin }] = faults[number % faults.length] ?? assert.fail();
    [world.isCalm, clock.grainMs] = [true, 5_000];
    user.order(false, true);
    await clock.delay(random.between(45_000, 90_000));
    const [entry = assert.fail("Nothing was submitted.")] = invariants.ledger.entries.values();
    const [lease = assert.fail("Nothing was ordered.")] = entry.leases;
    const provider = this.#providers.find(({ address }) => address === lease.node) ?? assert.fail();
    if (user.programs.size === 0) user.follow(entry);
    world.note(`from now on: ${name}`);
    const [beganAt, end] = [world.now, begin({ chain, user, lease, provider, trust: this.#trust })];
    if (random.chance(0.5))
      clock.after(random.between(10_000, 120_000), () => {
        for (const program of user.programs) program.end();
        user.follow(entry);
      });
    await clock.delay(LONG_FAULT_SECONDS * 1_000);
    const shown = invariants.conditionsOf(entry);
    const isShown = shown.some(
      (one) => types.includes(one.type) && one.code === code && one.since >= beganAt && one.remedy,
    );
    // A supervisor that has left the provider has ended the fault.
    if (!isShown && chain.isPaid(lease))
      world.fail("a fault of five minutes is visible", `The run shows ${JSON.stringify(shown)}.`);
    world.note("the fault ends", isShown ? `shown: ${name}` : undefined);
    end();
    await clock.delay(90_000);
    for (const { message } of invariants.conditionsOf(entry))
      world.fail("a condition ends with its fault", message);
    clock.grainMs = 10_000;
    this.#settle(world.now);
  }

  #happen(event: keyof typeof EVENTS): void {
    const [world, user] = [this.#world, this.#user];
    const { random, now } = world;
    const lease = [...this.#chain.leases.values()].findLast((one) => this.#chain.isPaid(one));
    const hired = this.#providers.find(({ address }) => address === lease?.node);
    const provider = hired !== undefined && random.chance(0.8) ? hired : random.pick(this.#providers);
    const program = random.pick([...user.programs]) as Program | undefined;
    const lasting = (words: string, least: number, most: number, end: () => void): number => {
      const seconds = random.between(least, most);
      world.note(`${words} for ${seconds} s`);
      world.clock.after(seconds * 1_000, end);
      return seconds;
    };
    const change =
      (fields: Partial<Provider>, some = [provider]) =>
      () => {
        for (const one of some) Object.assign(one, fields);
      };
    world.reached.add(`event ${event}`);
    const events: Record<typeof event, () => unknown> = {
      order: () => user.order(false),
      resume: () => user.order(true),
      extend: () => user.extend(),
      move: () => user.move(),
      stop: () => user.stop(),
      attach: () => user.attach(),
      kill: () => [program?.note("is killed"), program?.end()],
      interrupt: () => [program?.note("gets Ctrl-C"), program?.interrupt.abort()],
      drain: () => {
        provider.drainAt ??= now + random.between(5, 90);
        lasting(
          `${provider.name} drains in ${provider.drainAt - now} s,`,
          120,
          240,
          change({ drainAt: undefined }),
        );
      },
      preemption: () => {
        const busy = random.chance(0.5) ? [provider] : this.#providers;
        provider.preempt();
        change({ isBusy: true }, busy)();
        lasting(
          `${provider.name} preempts, and ${busy.length} are busy`,
          10,
          120,
          change({ isBusy: false }, busy),
        );
      },
      "lost provider": () => {
        provider.lose();
        lasting(`${provider.name} is lost`, 30, 400, change({ state: "up" }));
      },
      "silent provider": () => {
        if (provider.state === "up") change({ state: "away", silentAt: now })();
        lasting(`${provider.name} is silent`, 5, 90, change({ state: "up" }));
      },
      "stalled provider": () => {
        const stalled = [random.pick(this.#providers.slice(0, 2))];
        change({ isStalled: true }, stalled)();
        lasting(`${stalled[0]?.name} starts nothing`, 30, 300, change({ isStalled: false }, stalled));
      },
      "busy market": () => {
        change({ isBusy: true }, this.#providers)();
        lasting("all providers are busy", 10, 120, change({ isBusy: false }, this.#providers));
      },
      "RPC outage": () => {
        this.#chain.outageUntil = now + lasting("the RPC does not answer", 3, 90, () => undefined);
      },
      "rotated key": () => {
        world.note("the user rotates the key");
        user.rotateKey();
        // Only an order of a former key needs a transfer, so chance alone rarely puts a crash there.
        if (random.chance(0.7)) world.fragile = "sending a transfer";
      },
      "deleted task file": () => [world.note("the user deletes the project"), user.deleteProject()],
      revocation: () => this.#trust.happen("revocation", provider),
      block: () => this.#trust.happen("block", provider),
      "registry outage": () => this.#trust.happen("registry outage", provider),
    };
    events[event]();
  }

  #isLeft(entry: Entry): boolean {
    const { record } = entry;
    const isOwed = stopRequestOf(record) && !record.isDelivered && this.#invariants.hasResult(entry);
    return Boolean(isOwed) && !this.#fetched.has(entry);
  }

  /** Gives each open run a supervisor, until all are closed and nothing is paid. */
  #settle(calmSince: number): void {
    const [world, invariants] = [this.#world, this.#invariants];
    const entries = [...invariants.ledger.entries.values()];
    const open = entries.filter(
      ({ record }) =>
        !record.isClosed ||
        (record.phase !== "warm" && record.wishes.some((request) => request.settledAt === undefined)),
    );
    if (this.#user.programs.size === 0 || world.now > calmSince + 60)
      for (const entry of open)
        if (!this.#finishers.get(entry)?.isAlive) this.#finishers.set(entry, this.#user.finish(entry));
    if (world.now > calmSince + STOP_SECONDS)
      for (const entry of entries)
        if (entry.stoppedAt) invariants.requireUnpaid(entry, "long after its stop");
    const paid = [...this.#chain.leases.values()].filter((lease) => this.#chain.isPaid(lease));
    // A stop waits for no silent provider, and downloads nothing. The result stays at the provider.
    const isAllUp =
      world.now >= this.#chain.outageUntil && this.#providers.every(({ state }) => state === "up");
    if (open.length + paid.length === 0 && isAllUp)
      for (const entry of entries.filter((one) => this.#isLeft(one))) {
        this.#fetched.add(entry);
        this.#user.fetch(entry);
      }
    const left = entries.filter((entry) => this.#isLeft(entry));
    this.#isOver = left.length + open.length + paid.length + this.#user.programs.size === 0;
    if (this.#isOver) invariants.requireSettled();
    else if (world.now > calmSince + END_SECONDS) {
      const runs = open.map(({ record }) => `run ${short(record.id)} is ${record.phase}`);
      const programs = [...this.#user.programs].map(({ pid }) => `process ${pid} runs`);
      world.fail("every run comes to an end", `Still, ${[...runs, ...programs].join(", ")}.`);
    }
    world.clock.after(10_000, () => this.#settle(calmSince));
  }
}

export const playHistory = (seed: number): Promise<World> =>
  inWorld(seed, (world) => new History(world, OPEN_POLICIES[seed % 10]).play(seed));

/** Plays the history of a seed. It takes over this process's time and randomness for good. */
export async function inWorld(seed: number, play: (world: World) => Promise<void>): Promise<World> {
  const world = new World(seed);
  const fail = (error: unknown): void =>
    world.fail("no error is a surprise", `Nobody catches ${(error as Error)?.stack ?? error}`);
  takeOverGlobals(world.clock, world.random);
  process.on("unhandledRejection", fail);
  await play(world);
  await new Promise(setImmediate); // Node reports unhandled rejections only between turns
  process.off("unhandledRejection", fail);
  return world;
}
