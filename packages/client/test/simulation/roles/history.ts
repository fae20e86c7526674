/** Histories of one task with roles, whose providers are lost, whose orders fail, and whose supervisors crash. */
import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { bytesFile } from "../../../src/data/sources.ts";
import type { Dekuper } from "../../../src/run/dekuper.ts";
import type { RunOptions, Submission } from "../../../src/run/submission.ts";
import { replicasOf } from "../../../src/task/roles.ts";
import { prepareTask } from "../../../src/task/task.ts";
import { Chain } from "../chain.ts";
import { inWorld } from "../history.ts";
import { Machine } from "../machine.ts";
import { NETWORK, TOKEN } from "../market.ts";
import type { Program } from "../program.ts";
import { Terminal } from "../terminal.ts";
import { Trust } from "../trust.ts";
import { short, type World } from "../world.ts";
import { ROLE_EVENTS } from "./events.ts";
import { GroupBooks } from "./group-books.ts";
import { GroupProvider } from "./group-provider.ts";

const RATES = [2_000_000n, 2_200_000n, 2_400_000n, 3_000_000n];
/** It leaves time to replace a lead after its replicas have given up on it. */
const DURATION = "1800s";
/** A member costs 1 to 1.5 USDC, so a tight budget covers few replacements, and not every further replica. */
const [TIGHT_BUDGETS, AMPLE_BUDGET] = [["3.5", "4.5"], "30"];
const PATIENCE_MS = 30_000;
const END_SECONDS = 20_000;
const INPUTS = { files: [bytesFile("train", Buffer.from("print(1)"))] };

class RolesHistory {
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine = new Machine();
  readonly #providers: GroupProvider[] = [];
  readonly #books: GroupBooks;
  readonly #terminal: Terminal;
  readonly #file: TaskFile;
  /** The processes that follow a group to its end. */
  readonly #followers = new Set<Program>();
  #faults = 0;

  constructor(world: World) {
    const { random } = world;
    const [chain, machine, providers] = [new Chain(world), this.#machine, this.#providers];
    const books = new GroupBooks(world, chain, machine, providers);
    [this.#world, this.#chain, this.#books] = [world, chain, books];
    const around = { world, chain, observer: books };
    for (const rate of RATES) providers.push(new GroupProvider(around, providers, rate));
    const trust = new Trust(around, providers, machine);
    const onOrderSent = books.onOrderSent.bind(books);
    this.#terminal = new Terminal({ world, chain, machine, providers, trust, onOrderSent });
    chain.observer = books;
    const ignore = (): void => undefined;
    machine.observer = { onRecord: books.onRecord.bind(books), onCopied: ignore, onDelivered: ignore };
    const budget = random.chance(0.3) ? random.pick([...TIGHT_BUDGETS, undefined]) : AMPLE_BUDGET;
    const roles = {
      trainer: { env: { STEPS: `${random.pick([200, 700, 700, 9_999])}` } },
      rollout: { replicas: random.pick(["1", "2", "1-2", "1-3", "0-1"]), env: { STEPS: "99999" } },
    };
    const fields = { name: "rl", template: "batch", command: "work", gpu: 1, duration: DURATION };
    this.#file = parseTaskFile(JSON.stringify({ ...fields, env: { SAVES: "40" }, budget, roles }));
    world.note(`the task has ${JSON.stringify({ budget, ...roles }).replaceAll('"', "")}`);
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    clock.grainMs = 5_000;
    const tick = (): void => {
      for (const provider of this.#providers) provider.advance();
      this.#books.check(this.#followers.size > 0);
      clock.after(5_000, tick);
    };
    tick();
    let isOver = false;
    const story = async (): Promise<void> => {
      this.#submit({});
      for (let left = random.between(3, 7); left > 0; left--) {
        await clock.delay(random.between(0, random.pick([5_000, 60_000, 200_000])));
        const event = random.weighted(ROLE_EVENTS);
        const happening = this.#happen(event);
        if (/without a supervisor|time limit/.test(event)) await happening;
      }
      await clock.delay(random.pick([30_000, 30_000, 700_000]));
      await this.#finish();
      isOver = true;
    };
    void story();
    clock.after(END_SECONDS * 1_000, () => world.fail("every run comes to an end", this.#describeOpenRuns()));
    await clock.run(() => isOver || world.violation !== undefined);
  }

  #happen(event: keyof typeof ROLE_EVENTS): unknown {
    const world = this.#world;
    const { random } = world;
    const hosting = (isLead: boolean): GroupProvider =>
      (random.pick(this.#books.working(isLead))?.site as GroupProvider) ?? random.pick(this.#providers);
    const cutOff = (provider: GroupProvider, state: "lost" | "away"): void => {
      if (provider.state !== "up") return;
      if (state === "lost") provider.lose();
      else provider.state = state;
      this.#lasting(`${provider.name} is ${state}`, () => Object.assign(provider, { state: "up" }));
    };
    const setBusy = (isBusy: boolean): unknown =>
      this.#providers.map((one) => Object.assign(one, { isBusy }));
    const events: Record<typeof event, () => unknown> = {
      "lost lead": () => cutOff(hosting(true), "lost"),
      "lost lead without a supervisor": () => {
        this.#terminal.killAll();
        cutOff(hosting(true), "lost");
        return world.clock.delay(random.between(300, 800) * 1_000).then(() => void this.#attach());
      },
      "lost lead in a full market": () => {
        cutOff(hosting(true), random.pick(["lost", "away"] as const));
        events["full market"]();
      },
      "lost lead just before its time limit": async () => {
        const { round, lease } = this.#books.working(true)[0] ?? {};
        if (round?.startedAt === undefined || Number(round.spec.env.STEPS) < round.spec.duration) return;
        const limit = round.startedAt + round.spec.duration + (lease?.extendedSeconds ?? 0);
        await world.clock.delay(Math.max(0, Math.floor(limit - world.now) - random.between(10, 60)) * 1_000);
        events["lost lead in a full market"]();
      },
      "lost replica": () => cutOff(hosting(false), "lost"),
      "silent lead": () => cutOff(hosting(true), "away"),
      "silent replica": () => cutOff(hosting(false), "away"),
      preemption: () => {
        const provider = hosting(random.chance(0.5));
        world.note(`${provider.name} preempts`);
        provider.preempt();
      },
      drain: () => {
        const provider = hosting(random.chance(0.5));
        provider.drainAt ??= world.now + 90;
        this.#lasting(`${provider.name} drains`, () => Object.assign(provider, { drainAt: undefined }), 120);
      },
      "full market": () => {
        setBusy(true);
        this.#lasting("all providers are busy", () => setBusy(false));
      },
      "RPC outage": () => {
        this.#chain.outageUntil = world.now + random.between(5, 120);
        world.note(`the RPC is down for ${this.#chain.outageUntil - world.now} s`);
      },
      interrupt: () => this.#terminal.killAll(),
      attach: () => this.#attach(),
      repeat: () => this.#submit({}),
      extend: () => this.#terminal.spawn("extends the group", (dekuper) => this.#extend(dekuper)),
      stop: () => this.#terminal.spawn("stops the group", (dekuper) => this.#stop(dekuper, "rl")),
      "stop of a replica": () =>
        this.#terminal.spawn("stops rollout-0", (dekuper) => this.#stop(dekuper, "rl-rollout-0")),
      resume: () => this.#submit({ resume: true, ifRunning: "replace" }),
    };
    world.reached.add(`event ${event}`);
    return events[event]();
  }

  /** Notes a fault, and ends it after a random time. */
  #lasting(words: string, end: () => unknown, least = 10): void {
    const { random, clock } = this.#world;
    const seconds = random.between(least, random.pick([150, 300, 900]));
    this.#world.note(`${words} for ${seconds} s`);
    this.#faults++;
    clock.after(seconds * 1_000, () => [end(), this.#faults--]);
  }

  async #stop(dekuper: Dekuper, name: string): Promise<void> {
    const run = await dekuper.attach(name);
    this.#books.onUserStops();
    await run.stop({ now: this.#world.random.chance(0.3), patienceMs: PATIENCE_MS });
  }

  async #extend(dekuper: Dekuper): Promise<void> {
    const group = await dekuper.attach("rl");
    const book = this.#books.bookOfLead(group.id);
    await group.extend(this.#world.random.pick([120, 600]), {
      patienceMs: PATIENCE_MS,
      confirm: async ({ atMost, budget }) => {
        this.#world.note(`the extension shows ${atMost} at most, and a budget of ${budget}`);
        if (book?.budget !== undefined && atMost > book.budget) book.budget = atMost;
      },
    });
  }

  #attach(): Promise<void> {
    return this.#follow("follows the group", async (dekuper) => (await dekuper.attach("rl")).result());
  }

  #follow(words: string, work: (dekuper: Dekuper, program: Program) => Promise<unknown>): Promise<void> {
    return this.#terminal.spawn(words, (dekuper, program) => {
      this.#followers.add(program);
      this.#books.disturb();
      program.atEnd(() => [this.#followers.delete(program), this.#books.disturb()]);
      return work(dekuper, program);
    });
  }

  #submit(options: RunOptions): Promise<void> {
    const [world, books, file] = [this.#world, this.#books, this.#file];
    const id = bytesToHex(world.random.bytes(32));
    const replicas = replicasOf(file, id);
    const submissions = replicas.map(
      ({ file: own, ...replica }): Submission => ({
        origin: { file: "/project/task.yaml", project: "/project" },
        trial: { sweep: file.name, number: replica.seat + 1, values: { role: replica.role } },
        replica: { ...replica, budget: file.budget },
        to: `/project/rl-${short(id)}/${replica.name}`,
        load: ({ key }, salt) =>
          prepareTask({ file: own, network: NETWORK, token: TOKEN, key, salt, inputs: INPUTS }),
      }),
    );
    const wait = world.random.chance(0.4);
    const words = `submits group ${short(id)} with ${JSON.stringify({ ...options, wait })}`;
    return this.#follow(words, async (dekuper, program) => {
      const confirm: RunOptions["confirm"] = async (proposal) => {
        if (options.ifRunning === "replace") books.onUserStops();
        const names = replicas.map(({ name }) => name);
        const required = replicas.flatMap(({ seat, isRequired }) => (isRequired ? seat : []));
        const mayFallShort = file.budget !== AMPLE_BUDGET;
        books.open(
          { id, names, required, mayFallShort, isResumed: options.resume === true },
          proposal,
          program,
        );
      };
      const allow = ["save-lost"];
      const group = await dekuper.start(submissions, { ...options, allow, wait, confirm }).catch((error) => {
        const book = books.books.get(id);
        if (book && program.isAlive) books.onLaunchFailed(book);
        throw error;
      });
      await group.result();
    });
  }

  /** Follows what is left to its end, as the command advises, and then checks the bill. */
  async #finish(): Promise<void> {
    const [world, books] = [this.#world, this.#books];
    world.note("nothing new goes wrong from now on");
    world.isCalm = true;
    // A command that begins during an outage fails, and would leave the group without a supervisor.
    await world.clock.delay(Math.max(0, Math.ceil(this.#chain.outageUntil - world.now)) * 1_000);
    do {
      if (this.#followers.size === 0) await this.#attach();
      await world.clock.delay(60_000);
    } while (this.#faults > 0 || this.#terminal.programs.size > 0 || books.working(true).length > 0);
    await world.clock.delay(750_000);
    books.requireSettled();
    if (books.books.size === 0) return;
    await this.#terminal.spawn("shows the group", async (dekuper) => {
      const { lead, cost, isActive } = await dekuper.findGroup("rl");
      const book = lead?.local && books.bookOfLead(lead.local.id);
      if (isActive) world.fail("every run comes to an end", this.#describeOpenRuns());
      if (book && cost !== books.costOf(book))
        world.fail("a group has one bill", `It shows ${cost}, and ${books.costOf(book)} was paid.`);
    });
  }

  #describeOpenRuns(): string {
    const open = [...this.#machine.records.values()].filter(({ isClosed }) => !isClosed);
    const runs = open.map(({ id, name, phase }) => `${name} ${short(id)} is ${phase}`);
    return `Still, ${[...runs, ...[...this.#terminal.programs].map(({ pid }) => `process ${pid} runs`)].join(", ")}.`;
  }
}

export const playHistory = (seed: number): Promise<World> =>
  inWorld(seed, (world) => new RolesHistory(world).play());
