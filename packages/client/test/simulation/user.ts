import { type SpendingKey, spendingKeyOf } from "../../src/model/keys.ts";
import { Dekuper } from "../../src/run/dekuper.ts";
import type { RunOverview } from "../../src/run/overview.ts";
import type { RunHandle } from "../../src/run/run-handle.ts";
import type { RunOptions } from "../../src/run/submission.ts";
import type { Signer } from "../../src/transport/signer.ts";
import type { Chain } from "./chain.ts";
import type { Invariants } from "./invariants.ts";
import type { Entry } from "./ledger.ts";
import { linksOf } from "./links.ts";
import type { Machine } from "./machine.ts";
import { marketOf } from "./market.ts";
import { Program } from "./program.ts";
import { Project } from "./project.ts";
import type { Trust } from "./trust.ts";
import { short, type World } from "./world.ts";

const KEYS = [1, 2, 3].map((number) => spendingKeyOf(new Uint8Array(32).fill(number)));
const DEPOSIT = 1_000_000_000n;
/** How long the command repeats a wish before it leaves that to the supervisor, in milliseconds. */
const PATIENCE_MS = 30_000;

type Work = (dekuper: Dekuper, program: Program) => Promise<unknown>;

/** What a person does with the SDK. Each deed is a process of its own, which may crash. */
export class User {
  readonly programs = new Set<Program>();
  /** True if its tasks keep their machines. */
  readonly keeps: boolean;
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine: Machine;
  readonly #invariants: Invariants;
  readonly #trust: Trust;
  /** The current one first. */
  #keys = KEYS.slice(0, 1) as [SpendingKey, ...SpendingKey[]];
  #project: Project | undefined;
  #pid = 0;

  constructor(world: World, chain: Chain, machine: Machine, invariants: Invariants, trust: Trust) {
    [this.#world, this.#chain, this.#machine, this.#invariants] = [world, chain, machine, invariants];
    this.#trust = trust;
    this.keeps = world.random.chance(0.3);
    chain.deposits.set(this.#keys[0].account.address, DEPOSIT);
  }

  /** Submits the task as it is, or an edited one, and mostly follows it. */
  order(resume: boolean, isLong = false): void {
    const { random, now } = this.#world;
    const { ledger } = this.#invariants;
    if (this.#project?.isDeleted !== false || random.chance(0.5))
      this.#project = new Project(random, this.keeps, isLong);
    const { submission, words } = this.#project;
    const ifRunning = random.pick([undefined, resume ? "replace" : "follow", "replace"] as const);
    const [wait, follows] = [random.chance(0.3), random.chance(0.85)];
    const flags = JSON.stringify({ resume, wait, ifRunning, follows }).replaceAll('"', "");
    this.#spawn(`submits ${words} with ${flags}`, async (dekuper, program) => {
      const before = this.#invariants.newestWork(now);
      const confirm: RunOptions["confirm"] = async (proposal) => {
        // Only what could be had all the while must be found.
        const resumes =
          resume && before?.saved === this.#invariants.newestWork(now)?.saved ? before : undefined;
        const { price, warm } = proposal;
        program.note(
          `shows ${price?.ratePerHour} an hour, ${price?.atMost} at most${warm ? `, ${warm.seconds} s more` : ""}`,
        );
        ledger.briefings.set(program, { proposal, resumes });
      };
      let entry: Entry | undefined;
      const confirmRate: RunOptions["confirmRate"] = async (_, rate) => {
        const agrees = random.chance(0.5);
        program.note(`${agrees ? "agrees to" : "declines"} ${rate} an hour`, "question about a higher price");
        if (agrees && entry !== undefined) entry.raisedRate = rate;
        return agrees;
      };
      const run = await dekuper.start(submission, {
        resume,
        allow: ["save-lost"],
        wait,
        ifRunning,
        trust: this.#trust.kind === "anyone" ? "anyone" : undefined,
        confirm,
        confirmRate,
        onSubmitted: ({ id }) => {
          entry = ledger.entries.get(id);
        },
        signal: program.interrupt.signal,
      });
      if (follows) await run.result();
    });
  }

  extend(): void {
    const seconds = this.#world.random.pick([30, 60, 120]);
    this.#onRun(`extends by ${seconds} s`, async (run, entry, program) => {
      await run.extend(seconds, {
        patienceMs: PATIENCE_MS,
        confirm: async ({ atMost }) => {
          entry.extensionSeconds += seconds;
          if (atMost > entry.budget) entry.budget = atMost;
        },
      });
      program.note("has extended the run", "extended");
    });
  }

  move(): void {
    const confirmProvider = this.#world.random.chance(0.5) ? async () => undefined : undefined;
    this.#onRun("moves", async (run, _, program) => {
      await run.move({ patienceMs: PATIENCE_MS, confirmProvider });
      program.note("has moved the run", "moved");
    });
  }

  stop(): void {
    const now = this.#world.random.chance(0.5);
    this.#onRun(now ? "stops at once" : "stops", async (run, entry, program) => {
      program.onEffect = () => {
        entry.stoppedAt ??= this.#world.now;
      };
      await run.stop({ now, patienceMs: PATIENCE_MS });
      program.note("has stopped the run", "stopped");
      this.#invariants.requireUnpaid(entry, "after its stop has returned");
    });
  }

  /** Follows the run, beside its supervisor if it has one. */
  attach(): void {
    this.#onRun("follows", async (run, _, program) => {
      if ((await run.overview()).supervisor !== undefined) program.note("looks on", "second supervisor");
      await run.result();
    });
  }

  /** Starts a background supervisor, which needs no RPC to find its run. */
  follow({ record: { id } }: Entry): Program {
    return this.#spawn(`supervises run ${short(id)}`, (dekuper) => dekuper.handle(id).result());
  }

  /** Follows a run to its end, or stops it if it was never ordered and does not wait. */
  finish({ record: { id } }: Entry): Program {
    return this.#spawn(`finishes run ${short(id)}`, async (dekuper) => {
      const run = dekuper.handle(id); // to `attach`, the id of an order means the newest run of its machine
      await ((await run.overview()).isListed ? run.result() : run.stop());
    });
  }

  /** Does what the command advises after a stop. */
  fetch({ record: { id } }: Entry): Program {
    return this.#spawn(`fetches run ${short(id)}`, (dekuper) => dekuper.handle(id).fetch());
  }

  rotateKey(): void {
    const next = KEYS[this.#keys.length];
    if (next === undefined) return;
    const { deposits } = this.#chain;
    const former = this.#keys[0].account.address;
    const free = this.#chain.free(former);
    deposits.set(former, (deposits.get(former) ?? 0n) - free).set(next.account.address, free);
    this.#keys = [next, ...this.#keys];
  }

  deleteProject(): void {
    if (this.#project !== undefined) this.#project.isDeleted = true;
  }

  #onRun(words: string, work: (run: RunHandle, entry: Entry, program: Program) => Promise<void>): void {
    this.#spawn(words, async (dekuper, program) => {
      // While a run is sent to a kept machine, the name fits two. Then the user gives the id of one.
      const among = (called: readonly RunOverview[]) =>
        called[1]?.isActive ? this.#world.random.pick(called) : called[0];
      const run = await dekuper.attach(await dekuper.find("train", { among }), {
        signal: program.interrupt.signal,
      });
      program.note(`finds run ${short(run.id)}`);
      await work(run, this.#invariants.ledger.entries.get(run.id) as Entry, program);
    });
  }

  #spawn(words: string, work: Work): Program {
    const world = this.#world;
    const crashesAt = world.isUnlucky(0.35)
      ? world.random.between(1, world.random.pick([6, 16, 50]))
      : undefined;
    const program = new Program(world, ++this.#pid, crashesAt);
    const { providers } = this.#invariants;
    const connection = {
      program,
      chain: this.#chain,
      nodes: providers.map(({ listing }) => listing),
      onOrderSent: this.#invariants.onOrderSent.bind(this.#invariants),
    };
    const signers = this.#keys.map((key) => {
      const { address } = key.account;
      const links = linksOf(program, providers, address, this.#trust.clientOf(program, this.#machine));
      return { key, market: marketOf(connection, address), links };
    });
    const dekuper = new Dekuper(this.#machine.hostOf(program), signers as [Signer, ...Signer[]]);
    this.programs.add(program);
    program.atEnd(() => this.programs.delete(program));
    program.note(words);
    const fail = (error: unknown): void => {
      program.note(`fails: ${(error as Error).message}`);
      if (program.isAlive && !program.interrupt.signal.aborted) this.#invariants.onError(error);
    };
    void work(dekuper, program)
      .catch(fail)
      .then(() => dekuper.close())
      .then(() => {
        program.note("exits");
        program.end();
      });
    return program;
  }
}
