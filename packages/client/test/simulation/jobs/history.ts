/** Histories in which many short jobs follow each other on two machines. */
import { parseTaskFile } from "@dekuper/protocol";
import { bytesFile } from "../../../src/data/sources.ts";
import type { Dekuper } from "../../../src/run/dekuper.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import type { RunHandle } from "../../../src/run/run-handle.ts";
import type { Submission } from "../../../src/run/submission.ts";
import { prepareTask } from "../../../src/task/task.ts";
import { Chain, costOfLease } from "../chain.ts";
import { inWorld } from "../history.ts";
import { Machine } from "../machine.ts";
import { NETWORK, TOKEN } from "../market.ts";
import type { Output } from "../pod.ts";
import { Terminal } from "../terminal.ts";
import { Trust } from "../trust.ts";
import type { World } from "../world.ts";
import { JOB_EVENTS } from "./events.ts";
import { JobBooks } from "./job-books.ts";
import { SmallProvider } from "./small-provider.ts";

const BASE = parseTaskFile("template: batch\ncommand: train\ngpu: 1\nduration: 5m\n");
/** A job takes a second for each step. */
const STEPS = ["2", "12", "40", "120"];
const PATIENCE_MS = 30_000;
const END_SECONDS = 3 * 3_600;

const folderOf = (name: string): string => `/project/${name}`;

function submissionOf(name: string, steps: string): Submission {
  const file = { ...BASE, name, env: { STEPS: steps, SAVES: "20" } };
  const inputs = { files: [bytesFile("train", Buffer.from("print(1)"))] };
  return {
    origin: { file: "/project/task.yaml", project: "/project" },
    file,
    to: folderOf(name),
    load: ({ key }, salt) => prepareTask({ file, network: NETWORK, token: TOKEN, key, salt, inputs }),
  };
}

class JobHistory {
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine = new Machine();
  readonly #books: JobBooks;
  readonly #providers: SmallProvider[];
  readonly #trust: Trust;
  readonly #terminal: Terminal;
  /** A machine that has only the key. */
  readonly #otherTerminal: Terminal;
  /** The names of the jobs that the user has tried to stop. */
  readonly #stopped = new Set<string>();
  #count = 0;

  constructor(world: World) {
    [this.#world, this.#chain] = [world, new Chain(world)];
    this.#books = new JobBooks(world, (name) => this.#machine.folders.has(folderOf(name)));
    const around = { world, chain: this.#chain, observer: this.#books };
    this.#providers = [2_000_000n, 2_000_000n].map((rate, at) => new SmallProvider(around, at + 1, rate));
    const [providers, machine] = [this.#providers, this.#machine];
    machine.observer = {
      onRecord: (program, { name, phase, end }, before) =>
        phase !== before?.phase && program.note(`records ${name} as ${phase} ${end?.kind ?? ""}`),
      onCopied: () => undefined,
      onDelivered: () => undefined,
    };
    this.#trust = new Trust(around, providers, machine);
    this.#terminal = new Terminal({ ...around, machine, providers, trust: this.#trust });
    this.#otherTerminal = new Terminal({ ...around, machine: new Machine(), providers, trust: this.#trust });
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    const tick = (): void => {
      for (const provider of this.#providers) provider.advance();
      clock.after(1_000, tick);
    };
    tick();
    let isOver = false;
    const story = async (): Promise<void> => {
      this.#submit(random.between(4, 7));
      for (let left = random.between(2, 6); left > 0; left--) {
        await clock.delay(random.between(0, random.pick([5_000, 30_000, 90_000])));
        this.#happen(random.weighted(JOB_EVENTS));
        if (random.chance(0.3))
          void this.#otherTerminal.spawn("lists elsewhere", (dekuper) => dekuper.list());
        if (this.#terminal.programs.size === 0) void this.#followAll();
      }
      await clock.delay(30_000);
      await this.#finish();
      isOver = true;
    };
    void story();
    clock.after(END_SECONDS * 1_000, () => world.fail("every run comes to an end", "Jobs still run."));
    await clock.run(() => isOver || world.violation !== undefined);
  }

  #happen(event: keyof typeof JOB_EVENTS): void {
    const world = this.#world;
    const { random, clock } = world;
    const provider = random.pick(this.#providers);
    const forAWhile = (begin: () => unknown, end: () => unknown): void => {
      if (provider.state !== "up") return;
      begin();
      clock.after(random.pick([5_000, 40_000, 300_000]), end);
    };
    const set = (change: Partial<SmallProvider>) => () => Object.assign(provider, change);
    const events: Record<typeof event, () => unknown> = {
      submit: () => this.#submit(random.between(1, 3)),
      kill: () => this.#terminal.killAll(),
      stop: () =>
        this.#onJob("stops", (run, name) => {
          this.#stopped.add(name);
          return run.stop({ now: random.chance(0.3), patienceMs: PATIENCE_MS });
        }),
      move: () => this.#onJob("moves", (run) => run.move({ patienceMs: PATIENCE_MS })),
      "move to a free machine": () => this.#moveWhenFree(),
      "lost provider": () => forAWhile(() => provider.lose(), set({ state: "up" })),
      "silent provider": () => forAWhile(set({ state: "away" }), set({ state: "up" })),
      drain: () => forAWhile(set({ drainAt: world.now + 30 }), set({ drainAt: undefined })),
      colleague: () => forAWhile(set({ isReserved: true }), set({ isReserved: false })),
    };
    world.note(`event ${event}, ${provider.name}`, `event ${event}`);
    events[event]();
  }

  /** Acts on a job that has reached a machine, and may have ended. */
  #onJob(words: string, work: (run: RunHandle, name: string) => Promise<unknown>): void {
    const begun = this.#records().filter(({ run }) => run !== undefined);
    if (begun.length === 0) return;
    const { id, name } = this.#world.random.pick(begun.slice(-4));
    void this.#terminal.spawn(`${words} ${name}`, (dekuper) => work(dekuper.handle(id), name));
  }

  /** Waits until a job runs on an inherited lease while the other machine is free, which chance seldom hits. */
  async #moveWhenFree(): Promise<void> {
    const world = this.#world;
    for (; !world.isCalm; await world.clock.delay(2_000)) {
      const pods = this.#providers.flatMap(({ pods }) => [...pods.values()]);
      const name = pods.find(({ job, isWorking }) => job > 1 && isWorking)?.round?.spec.name;
      const id = this.#records().find((record) => record.name === name)?.id;
      if (id === undefined || !this.#providers.some((provider) => provider.isFree())) continue;
      return this.#terminal.spawn(`moves ${name}`, (dekuper) =>
        dekuper.handle(id).move({ patienceMs: PATIENCE_MS }),
      );
    }
  }

  #submit(count: number): void {
    const jobs = Array.from(
      { length: count },
      () => [`job-${++this.#count}`, this.#world.random.pick(STEPS)] as const,
    );
    void this.#terminal.spawn(`submits ${jobs.join(" ")}`, async (dekuper) => {
      const results: Promise<unknown>[] = [];
      for (const job of jobs) {
        const run = await dekuper.start(submissionOf(...job), { wait: true });
        results.push(run.result().catch(() => undefined));
      }
      await Promise.all(results);
    });
  }

  #followAll(): Promise<void> {
    return this.#terminal.spawn("follows all jobs", (dekuper) =>
      Promise.allSettled(this.#records().map(({ id }) => dekuper.handle(id).result())),
    );
  }

  #records(): RunRecord[] {
    return this.#machine.allRecords();
  }

  async #finish(): Promise<void> {
    const world = this.#world;
    world.note("nothing new goes wrong from now on");
    world.isCalm = true;
    await this.#followAll();
    await world.clock.delay(400_000);
    await this.#followAll();
    const open = [...this.#chain.leases.values()].find((lease) => this.#chain.isPaid(lease));
    if (open !== undefined) world.fail("no lease idles", `Lease ${open.taskId} outlives all jobs.`);
    await this.#terminal.spawn("lists the jobs", (dekuper) => this.#check(dekuper));
    await this.#otherTerminal.spawn("lists the jobs elsewhere", (dekuper) => this.#checkElsewhere(dekuper));
  }

  /** A job that has moved is listed once for each of its orders. */
  async #checkElsewhere(dekuper: Dekuper): Promise<void> {
    const listed = await dekuper.list();
    const paid = [...this.#chain.leases.values()].reduce((sum, lease) => sum + costOfLease(lease), 0n);
    const shown = listed.reduce((sum, { cost }) => sum + cost, 0n);
    if (shown !== paid)
      this.#world.fail("the jobs' costs add up", `Elsewhere ${shown}, and ${paid} was paid.`);
    for (const { name } of this.#records().filter(({ name }) => this.#books.hasStarted(name)))
      if (!listed.some((run) => run.name === name))
        this.#world.fail("no job is lost or mixed", `Another machine does not list ${name}.`);
  }

  async #check(dekuper: Dekuper): Promise<void> {
    const world = this.#world;
    let shown = 0n;
    for (const { id, name, retries } of this.#records()) {
      const { end, cost } = await dekuper.handle(id).overview();
      const output = await this.#outputOf(name);
      shown += cost;
      if (output && !this.#books.hasWritten(name, output))
        world.fail("no job is lost or mixed", `${name} has the result of another job.`);
      // A silent provider's lease may have been stopped from another machine, so it is not ordered again.
      const isRightlyGivenUp =
        !this.#books.hasStarted(name) &&
        (end?.kind === "silent" || (end?.kind === "not-ordered" && this.#trust.hasExcludedAll));
      if (
        !this.#stopped.has(name) &&
        !isRightlyGivenUp &&
        (end?.kind !== "succeeded" || output === undefined)
      )
        world.fail("no job is lost or mixed", `${name}: ${end?.words} ${JSON.stringify(retries)}`);
    }
    const paid = [...this.#chain.leases.values()].reduce((sum, lease) => sum + costOfLease(lease), 0n);
    if (shown !== paid) world.fail("the jobs' costs add up", `They show ${shown}, and ${paid} was paid.`);
  }

  async #outputOf(name: string): Promise<Output | undefined> {
    const bytes = this.#machine.folders.get(folderOf(name))?.files.get("result");
    return bytes && JSON.parse(Buffer.from(bytes).toString());
  }
}

export const playHistory = (seed: number): Promise<World> =>
  inWorld(seed, (world) => new JobHistory(world).play());
