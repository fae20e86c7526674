/** Histories in which a user widens, narrows, edits, interrupts, stops, resumes and repeats one sweep. */
import { parseTaskFile, worth } from "@dekuper/protocol";
import { bytesFile } from "../../../src/data/sources.ts";
import type { Dekuper } from "../../../src/run/dekuper.ts";
import { recordIn } from "../../../src/run/overview.ts";
import type { RunOptions, Submission } from "../../../src/run/submission.ts";
import { prepareTask } from "../../../src/task/task.ts";
import { taskOfTrial, trialsOf } from "../../../src/task/trials.ts";
import { Chain } from "../chain.ts";
import { inWorld } from "../history.ts";
import { Machine } from "../machine.ts";
import { NETWORK, TOKEN } from "../market.ts";
import type { Program } from "../program.ts";
import { Provider } from "../provider.ts";
import { Terminal } from "../terminal.ts";
import { Trust } from "../trust.ts";
import type { World } from "../world.ts";
import { SWEEP_EVENTS } from "./events.ts";
import { TrialBooks } from "./trial-books.ts";

const BASE = parseTaskFile("name: train\ntemplate: batch\ncommand: train\ngpu: 1\nduration: 1m\n");
/** A trial takes a second for each step, so the last of these outlasts the short time limit. */
const STEPS = ["15", "30", "45", "60", "150"];
const SECRETS = ["swordfish-one-7Kq2", "swordfish-two-9Zx4"];
const [SHORT_LIMIT, LONG_LIMIT] = ["100s", "400s"];
const END_SECONDS = 3_600;

class SweepHistory {
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine = new Machine();
  readonly #books: TrialBooks;
  readonly #providers: Provider[];
  readonly #terminal: Terminal;
  readonly #secrets: readonly string[];
  #steps: readonly string[];
  #version = 1;

  constructor(world: World) {
    [this.#world, this.#chain, this.#books] = [world, new Chain(world), new TrialBooks(world)];
    const around = { world, chain: this.#chain, observer: this.#books };
    this.#providers = [2_000_000n, 2_400_000n].map((rate, at) => new Provider(around, at + 1, rate));
    const [providers, machine] = [this.#providers, this.#machine];
    this.#terminal = new Terminal({
      ...around,
      machine,
      providers,
      trust: new Trust(around, providers, machine),
    });
    this.#secrets = world.random.chance(0.3) ? SECRETS : [];
    this.#steps = this.#shuffled(STEPS).slice(0, 2);
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    clock.grainMs = 5_000;
    const tick = (): void => {
      for (const provider of this.#providers) provider.advance();
      clock.after(2_000, tick);
    };
    tick();
    let isOver = false;
    const story = async (): Promise<void> => {
      this.#submit({});
      for (let left = random.between(3, 6); left > 0; left--) {
        await clock.delay(random.between(0, random.pick([5_000, 60_000, 200_000])));
        this.#happen(random.weighted(SWEEP_EVENTS));
      }
      await clock.delay(30_000);
      await this.#finish();
      isOver = true;
    };
    void story();
    clock.after(END_SECONDS * 1_000, () => world.fail("every run comes to an end", "The sweep still runs."));
    await clock.run(() => isOver || world.violation !== undefined);
  }

  #happen(event: keyof typeof SWEEP_EVENTS): void {
    const { random, reached } = this.#world;
    const submitWith = (steps: readonly string[]): void => {
      this.#steps = steps;
      this.#submit({ resume: random.chance(0.3) });
    };
    const events: Record<typeof event, () => unknown> = {
      repeat: () => submitWith(this.#steps),
      widen: () => submitWith([...new Set([...this.#steps, random.pick(STEPS)])]),
      narrow: () => submitWith(this.#shuffled(this.#steps).slice(0, Math.max(1, this.#steps.length - 1))),
      resume: () => this.#submit({ resume: true }, random.pick([SHORT_LIMIT, LONG_LIMIT])),
      rerun: () => this.#submit({ rerun: true }),
      edit: () => {
        this.#version++;
        this.#submit({ ifRunning: "replace" });
      },
      interrupt: () => this.#terminal.killAll(),
      stop: () => this.#terminal.spawn("stops the sweep", (dekuper) => this.#stopGroup(dekuper)),
      "records of 0.5.0": () => this.#downgradeRecords(),
    };
    reached.add(`event ${event}`);
    events[event]();
  }

  async #stopGroup(dekuper: Dekuper): Promise<void> {
    const { members } = await dekuper.findGroup("train");
    const active = members.filter(({ run }) => run.isActive);
    await Promise.all(
      active.map(async ({ run }) => (await dekuper.attach(run)).stop({ patienceMs: 30_000 })),
    );
  }

  /** Release 0.5.0 stored only these fields of a trial. */
  #downgradeRecords(): void {
    const { records } = this.#machine;
    if ([...records.values()].some(({ trial }) => trial?.isRerun) || this.#version > 1) return;
    this.#world.note("the records are those of 0.5.0", "old records");
    for (const { trial, ...record } of this.#machine.allRecords()) {
      if (trial === undefined) continue;
      const { sweep, number, values } = trial;
      const own = { sweepId: `${record.createdAt}`, sweep, number, values };
      records.set(record.id, { ...record, revision: record.revision || 1, trial: own });
    }
    this.#machine.groups.clear();
  }

  /** Resumes all values with enough time until they have succeeded, and then checks the group and one more repetition. */
  async #finish(): Promise<void> {
    const [world, books] = [this.#world, this.#books];
    world.note("nothing new goes wrong from now on");
    world.isCalm = true;
    this.#steps = STEPS.slice(1);
    const wanted = this.#steps.flatMap((steps) =>
      (this.#secrets[0] ? this.#secrets : [""]).map((secret) => [steps, secret]),
    );
    while (!wanted.every((values) => books.hasResult([this.#version, ...values].join())))
      await this.#submit({ resume: true, ifRunning: "replace" }, LONG_LIMIT);
    await this.#submit({ resume: true, ifRunning: "replace" }, LONG_LIMIT);
    const orders = this.#chain.leases.size;
    await this.#submit({});
    if (this.#chain.leases.size > orders)
      world.fail("nothing is paid twice", "A finished sweep has ordered again.");
    await world.clock.delay(120_000);
    await this.#terminal.spawn("shows the sweep", async (dekuper) => {
      const { members, cost } = await dekuper.findGroup("train");
      const listed = members.filter(({ run }) => !recordIn(run)?.trial?.isDropped);
      if (
        listed.length !== wanted.length ||
        listed.some(({ run }) => run.end?.kind !== "succeeded" || run.local?.download !== "done")
      )
        world.fail(
          "a sweep has each trial once",
          `It has ${listed.map(({ run }) => `${run.name} ${run.end?.kind}`)}.`,
        );
      const paid = [...this.#chain.leases.values()].reduce(
        (sum, { ratePerHour, orderedAt, endsAt }) => sum + worth(ratePerHour, orderedAt, endsAt),
        0n,
      );
      if (this.#version === 1 && cost !== paid)
        world.fail("a sweep has each trial once", `It shows ${cost}, and ${paid} was paid.`);
    });
    const stored = JSON.stringify(
      [...this.#machine.records.values(), ...this.#machine.groups.values()],
      (_, value) => (typeof value === "bigint" ? "" : value),
    );
    if (SECRETS.some((secret) => stored.includes(secret)))
      world.fail("no error is a surprise", "A record has a secret.");
  }

  #shuffled<Item>(items: readonly Item[]): Item[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.#world.random.between(0, rest.length - 1), 1));
  }

  #submit(options: RunOptions, duration = SHORT_LIMIT): Promise<void> {
    const [world, books, version] = [this.#world, this.#books, this.#version];
    const secrets = this.#secrets.length > 0 ? [`API_KEY=${this.#shuffled(this.#secrets)}`] : [];
    const flags = this.#shuffled([`STEPS=${this.#shuffled(this.#steps)}`, ...secrets]);
    const file = {
      ...BASE,
      env: { SAVES: "20", VERSION: `${version}` },
      resources: { ...BASE.resources, duration },
    };
    const inputs = { files: [bytesFile("train", Buffer.from("print(1)"))] };
    const trials = trialsOf(flags);
    const keys = trials.map(({ STEPS, API_KEY }) => [version, STEPS, API_KEY].join());
    return this.#terminal.spawn(
      `submits ${flags} for ${duration} with ${JSON.stringify(options)}`,
      async (dekuper, program) => {
        const submissions = trials.map(
          (values, at): Submission => ({
            origin: { file: "/project/task.yaml", project: "/project" },
            trial: { sweep: "train", number: at + 1, values },
            file: taskOfTrial(file, at + 1, values),
            to: `/project/sweep-${version}/train-${at + 1}`,
            results: { isChosen: false, setAside: (folder, id) => this.#setAside(program, folder, id) },
            load: ({ key }, salt) =>
              prepareTask({
                file: taskOfTrial(file, at + 1, values),
                network: NETWORK,
                token: TOKEN,
                key,
                salt,
                inputs,
              }),
          }),
        );
        const confirm: RunOptions["confirm"] = async ({ sweep, trials: priced }) => {
          const planned = sweep?.trials ?? [];
          for (const { name, action } of planned) program.note(`will ${action} ${name}`, `trial ${action}`);
          const paid = keys.filter((_, at) => /launch|resume/.test(planned[at]?.action ?? ""));
          if (paid.length !== priced)
            world.fail(
              "nothing is paid beyond the limits shown",
              `${priced} of ${paid.length} trials are priced.`,
            );
          for (const key of paid) books.allow(key, options);
        };
        const runs = await dekuper.submit(submissions, { ...options, allow: ["save-lost"], confirm });
        await Promise.allSettled(runs.map((run) => run.result()));
      },
    );
  }

  #setAside(program: Program, folder: string, id: string): Promise<string> {
    const { folders } = this.#machine;
    const target = `${folder}-earlier-${id}`;
    return program.effect("writing a result", () => {
      const sink = folders.get(folder);
      if (sink !== undefined) folders.set(target, sink);
      folders.delete(folder);
      return target;
    });
  }
}

export const playHistory = (seed: number): Promise<World> =>
  inWorld(seed, (world) => new SweepHistory(world).play());
