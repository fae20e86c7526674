/**
 * Histories in which a user launches, resumes and deletes runs called `train` in two projects, and stays away for months.
 * Results and checkpoints are in real folders. After each command, every downloaded model must still be there, unless the
 * user has deleted it.
 */
import { mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDekuperError, parseTaskFile } from "@dekuper/protocol";
import { LocalCopies } from "../../../src/node/local-copies.ts";
import { fullAccountOf } from "../../../src/run/account-view.ts";
import type { Dekuper } from "../../../src/run/dekuper.ts";
import type { Origin } from "../../../src/run/record.ts";
import type { Submission } from "../../../src/run/submission.ts";
import { prepareTask } from "../../../src/task/task.ts";
import { Chain } from "../chain.ts";
import { inWorld } from "../history.ts";
import { NETWORK, TOKEN } from "../market.ts";
import { Provider } from "../provider.ts";
import { Terminal } from "../terminal.ts";
import { Trust } from "../trust.ts";
import { short, type World } from "../world.ts";
import { DiskMachine, makeDiskSynchronous } from "./disk.ts";
import { MODEL_EVENTS } from "./events.ts";
import { type Model, ModelBooks } from "./model-books.ts";

const BASE = parseTaskFile("name: train\ntemplate: batch\ncommand: train\ngpu: 1\nduration: 1m\n");
/** A run takes a second for each step, so the longer of these outlasts its first time limit. */
const STEPS = ["30", "100"];
const DAY_MS = 86_400_000;
const [GRAIN_MS, TICK_MS] = [5_000, 2_000];
/** By then, a command has returned and the run that it has launched is over. */
const COMMAND_MS = 3_600_000;
const RUN_MS = 240_000;

const SharedMemory = SharedArrayBuffer;

class ModelHistory {
  readonly #world: World;
  readonly #machine: DiskMachine;
  readonly #books: ModelBooks;
  readonly #providers: Provider[];
  readonly #terminal: Terminal;
  readonly #projects: Origin[];
  #variants = 0;

  constructor(world: World, folder: string) {
    const [chain, root] = [new Chain(world), join(folder, "projects")];
    const machine = new DiskMachine(join(folder, "state"));
    [this.#world, this.#machine, this.#books] = [world, machine, new ModelBooks(world, machine, root)];
    const around = { world, chain, observer: this.#books };
    const providers = [new Provider(around, 1, 2_000_000n)];
    this.#providers = providers;
    this.#terminal = new Terminal({
      ...around,
      machine,
      providers,
      trust: new Trust(around, providers, machine),
    });
    this.#projects = ["speech", "vision"].map((name) => {
      const project = join(root, name);
      return { project, root: project, startedIn: project, repository: [name], derivedName: "train" };
    });
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    clock.grainMs = GRAIN_MS;
    const tick = (): void => {
      for (const provider of this.#providers) provider.advance();
      clock.after(Math.max(TICK_MS, clock.grainMs === GRAIN_MS ? 0 : clock.late(1)), tick);
    };
    tick();
    let isOver = false;
    const story = async (): Promise<void> => {
      for (const project of this.#projects) await this.#launch(project);
      for (let left = random.between(6, 12); left > 0; left--)
        await this.#happen(random.weighted(MODEL_EVENTS));
      await this.#stayAway();
      isOver = true;
    };
    void story();
    await clock.run(() => isOver || world.violation !== undefined);
  }

  async #happen(event: keyof typeof MODEL_EVENTS): Promise<void> {
    const { random, reached } = this.#world;
    const model: Model | undefined = random.pick([...this.#books.models].filter(({ hasRun }) => hasRun));
    const withModel = (act: (model: Model, project: Origin) => Promise<void>) => async () => {
      const project = this.#projects.find(({ project }) => project === model?.record.origin.project);
      if (model !== undefined && project !== undefined) await act(model, project);
    };
    const variantOf = ({ env }: Model) => ({ STEPS: `${Number(env.STEPS) + 10}`, LR: `${++this.#variants}` });
    const events: Record<typeof event, () => Promise<void>> = {
      launch: () => this.#launch(random.pick(this.#projects)),
      "resume the same work": withModel((base, project) => this.#launch(project, base, {})),
      "resume as a variant": withModel((base, project) => this.#launch(project, base, variantOf(base))),
      "resume into the same folder": withModel((base, project) =>
        this.#launch(project, base, variantOf(base), base.record.folder),
      ),
      "delete by name": async () => {
        const project = random.pick(this.#projects);
        for (let times = random.between(1, 3); times > 0; times--) await this.#delete(project, "train");
      },
      "delete by id": withModel(({ record }, project) => this.#delete(project, record.id)),
      "clear a copy": withModel(({ record: { id, run } }, project) => {
        this.#books.forget(id, false);
        return this.#type(project, `clears the copy of ${short(id)}`, (dekuper) =>
          this.#copiesOf(dekuper).clear([{ id: run?.taskId ?? id }]),
        );
      }),
      "remove a result folder": withModel(async ({ record: { folder = "" } }) => {
        this.#world.note(`the user removes ${folder}`);
        rmSync(folder, { recursive: true, force: true });
        for (const other of this.#books.models)
          if (other.record.folder === folder && other.outcome === "Success") this.#books.models.delete(other);
      }),
      "stay away for months": () => this.#stayAway(),
    };
    reached.add(`event ${event}`);
    await events[event]();
  }

  /** Launches a run, and follows it until its result is here, also across crashes. */
  async #launch(origin: Origin, base?: Model, changes?: Record<string, string>, to?: string): Promise<void> {
    const { random, clock } = this.#world;
    const env = { SAVES: "20", STEPS: random.pick(STEPS), ...base?.env, ...changes };
    const file = { ...BASE, env, resources: { ...BASE.resources, duration: "60s" } };
    const submission: Submission = {
      origin,
      to,
      load: ({ key }, salt) => prepareTask({ file, network: NETWORK, token: TOKEN, key, salt }),
    };
    const resume = base?.record.id;
    this.#books.base = base;
    const words = `launches ${JSON.stringify({ ...env, resume: resume && short(resume), to })}`;
    await this.#type(origin, words, async (dekuper) =>
      (await dekuper.start(submission, { resume, ifRunning: "both" })).result(),
    );
    for (;;) {
      const open = [...this.#machine.records.values()].find(({ isClosed }) => !isClosed);
      if (open === undefined) break;
      await this.#type(origin, `finishes run ${short(open.id)}`, async (dekuper) => {
        const run = dekuper.handle(open.id);
        await ((await run.overview()).isListed ? run.result() : run.stop());
      });
    }
    await clock.delay(RUN_MS);
  }

  /** The user means only runs of the project in which they type. */
  #delete(origin: Origin, target: string): Promise<void> {
    const own = [...this.#machine.records.values()].filter((one) => one.origin.project === origin.project);
    const { records } = this.#machine;
    return this.#type(origin, `deletes ${target} in ${origin.repository}`, async (dekuper, program) => {
      program.isReliable = true; // an interrupted deletion would leave open what the user has given up
      try {
        await dekuper.delete(target, { force: true });
      } catch (error) {
        if (!isDekuperError(error, "USAGE")) throw error;
        program.note(`is refused: ${error.message}`);
      } finally {
        for (const { id } of own) if (records.get(id)?.deletion) this.#books.forget(id, true);
      }
    });
  }

  /** The providers delete everything meanwhile. The user comes back twice, so that no notice period protects a copy. */
  async #stayAway(): Promise<void> {
    const { clock, random } = this.#world;
    for (const days of [random.between(31, 120), 10]) {
      this.#world.note(`${days} days pass`);
      clock.grainMs = DAY_MS;
      await clock.delay(clock.late(days * DAY_MS));
      clock.grainMs = GRAIN_MS;
      for (const { parts, pods } of this.#providers) for (const kept of [parts, pods]) kept.clear();
      for (const model of this.#books.models) model.isAtProvider = false;
      await this.#type(random.pick(this.#projects), "returns", async () => undefined);
    }
  }

  /** Runs a command until it exits or crashes. As `dekuper run` does, it lets this machine's copies expire at its end. */
  async #type(origin: Origin, words: string, work: Parameters<Terminal["spawn"]>[1]): Promise<void> {
    const world = this.#world;
    const ended = Promise.withResolvers<void>();
    const late = world.clock.after(COMMAND_MS, () => world.fail("every run comes to an end", `It ${words}.`));
    this.#machine.here = origin;
    void this.#terminal.spawn(words, async (dekuper, program) => {
      program.atEnd(ended.resolve);
      await work(dekuper, program);
      await this.#copiesOf(dekuper).expire(() => undefined);
    });
    await ended.promise;
    late.run = undefined;
    await world.clock.delay(1_000);
    await this.#books.check();
  }

  #copiesOf(dekuper: Dekuper): LocalCopies {
    return new LocalCopies(fullAccountOf(dekuper), this.#machine.state);
  }
}

export async function playHistory(seed: number): Promise<World> {
  makeDiskSynchronous();
  using folder = mkdtempDisposableSync(join(tmpdir(), "dekuper-models-"));
  return await inWorld(seed, (world) => {
    Object.assign(globalThis, { SharedArrayBuffer: SharedMemory }); // the files of a result folder are encrypted in it
    return new ModelHistory(world, folder.path).play();
  });
}
