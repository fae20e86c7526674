import { isDekuperError, PROTOCOL, parseTaskFile } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { bytesFile } from "../../../src/data/sources.ts";
import { type SpendingKey, spendingKeyOf } from "../../../src/model/keys.ts";
import { fullAccountOf } from "../../../src/run/account-view.ts";
import { Dekuper } from "../../../src/run/dekuper.ts";
import { hasRemoteController } from "../../../src/run/managed/control.ts";
import type { InternalOverview } from "../../../src/run/overview.ts";
import { isOpenRequest } from "../../../src/run/record.ts";
import type { RunHandle } from "../../../src/run/run-handle.ts";
import type { RunOptions, Submission } from "../../../src/run/submission.ts";
import { prepareTask } from "../../../src/task/task.ts";
import type { Signer } from "../../../src/transport/signer.ts";
import { Chain } from "../chain.ts";
import { inWorld } from "../history.ts";
import { linksOf } from "../links.ts";
import { Machine } from "../machine.ts";
import { marketOf, NETWORK, TOKEN } from "../market.ts";
import { Program } from "../program.ts";
import { Provider } from "../provider.ts";
import { type ClientTrust, Trust } from "../trust.ts";
import { MANAGED_EFFECTS, type World } from "../world.ts";
import { RunningController } from "./controller-pod.ts";
import { MANAGED_EVENTS, STOP_FAULTS } from "./events.ts";
import { ManagedInvariants } from "./invariants.ts";
import { SCRIPTS, type Script, type Stage } from "./scripts.ts";

const RATES = [2_000_000n, 2_400_000n, 3_000_000n, 3_500_000n];
const KEY = spendingKeyOf(new Uint8Array(32).fill(1));
const USER = KEY.account.address;
const FILE = parseTaskFile("name: train\ntemplate: batch\ncommand: train\ngpu: 1\nduration: 5m\n");
const INPUTS = { files: [bytesFile("train", Buffer.from("print(1)"))] };
const PATIENCE_MS = 30_000;
/** Once nothing goes wrong any more, all has this long to end, in seconds. */
const END_SECONDS = 3_600;
const SCRIPT_SECONDS = 3 * 3_600;
/** A stop that reaches the chain must return within this time, in seconds. Its faults last longer. */
const STOP_SECONDS = 900;

type Work = (dekuper: Dekuper, program: Program) => Promise<unknown>;

/** One managed run or sweep, which the user submits at home and looks after from there and from a machine that has only the key. */
class ManagedHistory {
  readonly #world: World;
  readonly #chain: Chain;
  readonly #invariants: ManagedInvariants;
  readonly #machines = { home: new Machine(), away: new Machine() };
  readonly #programs = new Set<Program>();
  readonly #controllers: RunningController[] = [];
  readonly #followers = new Map<Hex, Program>();
  readonly #submissions: Submission[];
  readonly #script: Script | undefined;
  readonly #trust: Trust;
  /** The blocks that bind each controller, by its order: those from before its submission, and those that it has confirmed. */
  readonly #blocks = new Map<Hex, readonly Address[]>();
  #pid = 0;
  /** The number of the user's commands. Controllers keep theirs. */
  #protocol = PROTOCOL;
  #isOver = false;

  constructor(world: World, script: Script | undefined) {
    this.#script = script;
    const { random } = world;
    const chain = new Chain(world);
    const observer = new ManagedInvariants(world, chain);
    [this.#world, this.#chain, this.#invariants] = [world, chain, observer];
    observer.providers.push(
      ...RATES.map((rate, at) => new Provider({ world, chain, observer }, at + 1, rate)),
    );
    for (const machine of Object.values(this.#machines)) machine.observer = observer;
    chain.deposits.set(USER, 1_000_000_000n);
    this.#trust = new Trust({ world, chain, observer }, observer.providers, this.#machines.home);
    this.#trust.named = observer.providers.at(-1);
    this.#trust.away = this.#machines.away;
    this.#trust.onEdit = () => this.#shareBlocks();
    observer.onController = (pod) => {
      const blocks = () => this.#blocks.get(pod.taskId) ?? [];
      const signerOf = (program: Program, key: SpendingKey, machine: Machine) =>
        this.#signerOf(program, key, this.#trust.clientOf(program, machine, blocks));
      const around = { observer, spawn: this.#spawn.bind(this), signerOf };
      this.#controllers.push(
        new RunningController(pod, { ...around, onError: (error) => observer.onError(error) }),
      );
    };
    observer.onControllerEnded = (pod) => this.#controllers.find((one) => one.pod === pod)?.onLeaseEnded();
    observer.onControllerPaid = () => {
      if (world.isUnlucky(0.2)) this.#controllers.at(-1)?.losePod();
    };
    const env = { STEPS: `${script ? 9_999 : random.pick([60, 200, 9_999])}`, SAVES: "25" };
    const budget = script ? "3" : random.pick(["0.6", "1.5", "3"]);
    const inputs = random.chance(0.5) ? INPUTS : undefined;
    const names = (script ? !script.task : random.chance(0.25)) ? ["train-1", "train-2"] : ["train"];
    this.#submissions = names.map((name, at) => ({
      origin: { file: "/project/task.yaml", project: "/project" },
      trial: names.length > 1 ? { sweep: "train", number: at + 1, values: {} } : undefined,
      load: ({ key }, salt) =>
        prepareTask({
          file: { ...FILE, name, env, budget, ...script?.task },
          network: NETWORK,
          token: TOKEN,
          key,
          salt,
          inputs,
        }),
    }));
    world.fragile = random.pick([
      ...MANAGED_EFFECTS,
      "sending a transfer",
      "sending the order",
      "sending the extension",
      "the request start",
    ]);
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { clock, random } = world;
    clock.grainMs = random.pick([1_000, 3_000, 5_000]);
    const tick = (): void => {
      for (const provider of this.#invariants.providers) provider.advance();
      clock.after(2_000, tick);
    };
    tick();
    if (this.#script) void this.#playScript(this.#script);
    else this.#scheduleEvents();
    await clock.run(() => this.#isOver || world.violation !== undefined);
  }

  #scheduleEvents(): void {
    const world = this.#world;
    const { clock, random } = world;
    if (random.chance(0.3)) this.#happen("busy market");
    if (random.chance(0.1)) this.#happen("block");
    this.#happen("same command");
    // A submission has five transactions, and most histories should get past them.
    world.isCalm = random.chance(0.75);
    clock.after(12_000, () => {
      world.isCalm = false;
    });
    let ms = 15_000;
    for (let left = random.between(3, 9); left > 0; left--) {
      ms += random.between(0, random.pick([3_000, 20_000, 90_000]));
      clock.after(ms, () => this.#happen(random.weighted(MANAGED_EVENTS)));
    }
    clock.after(ms + random.between(20_000, 200_000), () => this.#calmDown());
  }

  async #playScript(script: Script): Promise<void> {
    const world = this.#world;
    world.note(`the script ${script.name} begins`);
    world.isCalm = true;
    const deadline = world.clock.after(SCRIPT_SECONDS * 1_000, () =>
      world.fail("every run comes to an end", "The script still waits."),
    );
    await script(this.#stage()).catch((error: Error) =>
      world.fail("a managed run fits its money", error.message),
    );
    deadline.run = undefined;
    this.#calmDown();
  }

  #stage(): Stage {
    const [world, invariants] = [this.#world, this.#invariants];
    const trusted = invariants.providers.at(-1) as Provider;
    const providers = invariants.providers.slice(0, -1) as [Provider, Provider];
    const exitOf = (program: Program) => new Promise<void>((resolve) => program.atEnd(resolve));
    const wait = (seconds: number) => world.clock.delay(seconds * 1_000);
    return {
      submit: async (options) => {
        await exitOf(this.#submit(trusted, options));
        await wait(30);
        return this.#controllers.at(-1) as RunningController;
      },
      list: () => exitOf(this.#at("home", "lists", (dekuper) => dekuper.list())),
      move: () => exitOf(this.#move()),
      block: (provider) => {
        this.#trust.begin("block", provider);
        return exitOf([...this.#programs].at(-1) as Program);
      },
      providers,
      pods: () =>
        providers
          .flatMap(({ pods }) => [...pods.values()].filter(({ round }) => round?.startedAt))
          .sort((one, other) => (one.round?.startedAt ?? 0) - (other.round?.startedAt ?? 0)),
      stop: () => exitOf(this.#stop(true)),
      extend: (seconds) => exitOf(this.#extend(seconds)),
      unlocked: () => invariants.heldFrom(USER),
      wait,
      nextPayment: () =>
        new Promise((resolve) => {
          invariants.onControllerPaid = resolve;
        }),
      setMarket: (state) => {
        world.note(`all providers of GPUs are ${state}`);
        for (const provider of providers) provider.isBusy = state === "busy";
      },
      upgrade: (who) => {
        world.note(`the protocol number of ${who} rises`);
        if (who === "the user") this.#protocol++;
        else for (const provider of who === "the GPU providers" ? providers : [trusted]) provider.protocol++;
      },
      setControllerProvider: (state) => {
        world.note(`${trusted.name} is ${state}`);
        trusted.state = state;
      },
    };
  }

  #calmDown(): void {
    const world = this.#world;
    world.note("nothing new goes wrong from now on");
    [world.isCalm, world.clock.grainMs] = [true, 10_000];
    this.#settle(world.now);
  }

  #happen(event: keyof typeof MANAGED_EVENTS): void {
    const [world, chain, invariants] = [this.#world, this.#chain, this.#invariants];
    const { random, now } = world;
    const others = invariants.providers.slice(0, -1);
    const trusted = invariants.providers.at(-1) as Provider;
    const lease = [...chain.leases.values()].findLast((one) => one.consumer !== USER && chain.isPaid(one));
    const hired = others.find(({ address }) => address === lease?.node) ?? random.pick(others);
    const lasting = (
      words: string,
      least: number,
      most: number,
      some: readonly Provider[],
      end: Partial<Provider>,
    ): number => {
      const seconds = random.between(least, most);
      world.note(`${words} for ${seconds} s`);
      world.clock.after(seconds * 1_000, () => some.map((one) => Object.assign(one, end)));
      return seconds;
    };
    const lose = (provider: Provider): void => {
      provider.lose();
      lasting(`${provider.name} is lost`, 60, 400, [provider], { state: "up" });
    };
    /** The moments after an order, an extension or a stop are those in which a controller's report is stale. */
    const soon = (): unknown =>
      random.chance(0.4) &&
      world.clock.after(random.between(1_000, 25_000), () => this.#happen("lost pod of the controller"));
    world.reached.add(`event ${event}`);
    const events: Record<typeof event, () => unknown> = {
      "same command": () => [this.#submit(trusted), soon()],
      list: () => this.#at(random.pick(["home", "away"]), "lists", (dekuper) => dekuper.list()),
      attach: () => this.#onRun("follows", (run) => run.result()),
      extend: () => [this.#extend(random.pick([30, 120, 600])), soon()],
      move: () => [this.#move({ patienceMs: PATIENCE_MS }), soon()],
      stop: () => [this.#stop(random.chance(0.5)), soon()],
      "stop among faults": () =>
        this.#amongFaults("stops", (dekuper, program) => this.#stopNewest(dekuper, program)),
      "allowance close among faults": () =>
        this.#amongFaults("closes the allowance", (dekuper, program) => this.#close(dekuper, program)),
      drain: () => {
        const provider = random.chance(0.7) ? hired : trusted;
        provider.drainAt ??= now + random.between(5, 90);
        lasting(`${provider.name} drains`, 120, 240, [provider], { drainAt: undefined });
      },
      "lost provider": () => lose(hired),
      "busy market": () => {
        for (const provider of others) provider.isBusy = true;
        lasting("all providers of GPUs are busy", 30, 200, others, { isBusy: false });
      },
      "RPC outage": () => {
        chain.outageUntil = now + lasting("the RPC does not answer", 3, 90, [], {});
      },
      "lost pod of the controller": () => world.isCalm || this.#controllers.at(-1)?.losePod(),
      "lost provider of the controller": () => {
        lose(trusted);
        for (const { program } of this.#controllers) program?.end();
      },
      "silent provider of the controller": () => {
        if (trusted.state === "up") trusted.state = "away";
        lasting(`${trusted.name} is silent`, 20, 300, [trusted], { state: "up" });
      },
      revocation: () => this.#trust.happen("revocation", random.pick(others)),
      block: () => [this.#trust.happen("block", random.pick(others)), soon()],
      "registry outage": () => this.#trust.happen("registry outage", hired),
    };
    events[event]();
  }

  /** Does what `dekuper trust` does after an edit. */
  #shareBlocks(): void {
    const { blocked } = this.#machines.home.trust;
    for (const [taskId, nodes] of this.#blocks) this.#bind(taskId, nodes);
    this.#at("home", "edits the trust policy", async (dekuper, program) => {
      const runs = await dekuper.list();
      const unconfirmed = await dekuper.account.controllers.awaitTrust(runs);
      for (const { controller, record } of runs.filter(
        (run) => !unconfirmed.includes(run),
      ) as InternalOverview[]) {
        if (!controller || !record || !hasRemoteController(record)) continue;
        program.note("has the controller's confirmation", "block confirmed by a controller");
        this.#bind(controller.taskId, blocked);
      }
    });
  }

  /** Binds a controller to those of these blocks that the user has not lifted. */
  #bind(taskId: Hex, nodes: readonly Address[]): void {
    const { blocked } = this.#machines.home.trust;
    this.#blocks.set(
      taskId,
      nodes.filter((node) => blocked.includes(node)),
    );
  }

  #submit({ address }: Provider, options: RunOptions = {}): Program {
    return this.#at("home", "submits the task", async (dekuper) => {
      const { blocked } = this.#machines.home.trust;
      const [run] = await dekuper.submit(this.#submissions, {
        managed: true,
        controller: [address],
        ...options,
        confirm: async ({ controller, price }) => {
          this.#invariants.agreed += controller?.total ?? price?.atMost ?? 0n;
        },
      });
      const lease = run?.admission.isNew && this.#machines.home.records.get(run.id)?.controller?.lease;
      if (lease && !this.#blocks.has(lease.taskId)) this.#bind(lease.taskId, blocked);
      if (run?.admission.isNew) await run.start();
      if (run && options.managed === false) this.#follow(run.id);
    });
  }

  #extend(seconds: number): Program {
    const invariants = this.#invariants;
    return this.#onRun(`extends by ${seconds} s`, async (run, program) => {
      await run.extend(seconds, {
        patienceMs: PATIENCE_MS,
        confirm: async ({ more, atMost }) => {
          const entry =
            invariants.entries.get(run.id) ??
            [...invariants.entries.values()].find(({ leases }) =>
              leases.some(({ taskId }) => taskId === run.id),
            );
          if (entry === undefined) return;
          entry.extensionSeconds += seconds;
          entry.budget = atMost > entry.budget + more ? atMost : entry.budget + more;
          invariants.agreed += more;
        },
      });
      program.note("has extended the run", "extended");
    });
  }

  #move(options: { readonly patienceMs?: number } = {}): Program {
    return this.#onRun("moves", async (run, program) => {
      await run.move(options);
      program.note("has moved the run", "moved");
    });
  }

  #stop(now: boolean): Program {
    return this.#onRun(now ? "stops at once" : "stops", async (run, program, dekuper) => {
      await run.stop({ now, patienceMs: PATIENCE_MS });
      program.note("has stopped the run", "stopped");
      this.#invariants.onStopped(await fullAccountOf(dekuper).load(run.id));
    });
  }

  /** Runs a command that reaches the chain and must succeed, while up to three other things are wrong. */
  #amongFaults(words: string, work: Work): void {
    const [world, chain, { providers }] = [this.#world, this.#chain, this.#invariants];
    const { random, now, clock } = world;
    const controller = this.#controllers.at(-1);
    const allowance = [...this.#machines.home.records.values()].findLast((one) => one.controller)?.consumer;
    if (controller === undefined || allowance === undefined) return;
    const program = this.#at(random.pick(["home", "away"]), words, async (dekuper, own) => {
      own.isReliable = true;
      await own.wait(random.between(1, 40_000));
      await work(dekuper, own).catch((error: Error) => {
        if (!isDekuperError(error, "NOT_FOUND")) world.fail("a stop needs only the chain", error.message);
      });
    });
    clock.after(STOP_SECONDS * 1_000, () => {
      if (program.isAlive) world.fail("a stop needs only the chain", `Process ${program.pid} still waits.`);
    });
    /** Changes something until the command has returned. */
    const meanwhile = <Target extends object>(
      target: Target | undefined,
      faulty: Partial<Target>,
      sound: Partial<Target>,
    ) => {
      Object.assign(target ?? {}, faulty);
      program.atEnd(() => Object.assign(target ?? {}, sound));
    };
    const faults: Record<(typeof STOP_FAULTS)[number], () => unknown> = {
      "the controller has no RPC": () =>
        meanwhile(controller.program, { outageUntil: Infinity }, { outageUntil: 0 }),
      "the controller ignores requests": () =>
        meanwhile(controller, { ignoresRequests: true }, { ignoresRequests: false }),
      "the controller's provider is lost": () => this.#happen("lost provider of the controller"),
      "the controller's provider is lost after the stop": () =>
        program.atEnd(() => this.#happen("lost provider of the controller")),
      "the run's provider is lost": () => this.#happen("lost provider"),
      "providers ignore stops": () =>
        providers.map((one) => meanwhile(one, { ignoresStops: true }, { ignoresStops: false })),
      "the user reaches no provider": () => meanwhile(program, { isCutOff: true }, {}),
      "the token is paused": () => meanwhile(chain, { pausedUntil: Infinity }, { pausedUntil: now + 400 }),
      "the allowance is blacklisted": () => chain.blacklistedUntil.set(allowance, now + STOP_SECONDS),
      "the allowance has no gas": () => [
        chain.withoutGas.add(allowance),
        program.atEnd(() => chain.withoutGas.delete(allowance)),
      ],
      "blocks are dropped": () =>
        meanwhile(chain, { blocksToDrop: random.between(1, 3) }, { blocksToDrop: 0 }),
    };
    for (const fault of new Set([1, 2, 3].map(() => random.pick(STOP_FAULTS)))) {
      world.note(fault, fault);
      faults[fault]();
    }
  }

  /** Stops the newest run. A machine that has never had a report may see only its controller. */
  async #stopNewest(dekuper: Dekuper, program: Program): Promise<void> {
    const [newest] = await dekuper.list();
    if (newest === undefined) return;
    const run = await dekuper.attach(newest);
    const now = this.#world.random.chance(0.5);
    this.#invariants.requireEndOfStop(!now, newest.leases);
    await run.stop({ now });
    program.note(`has stopped ${newest.name}`, "stopped");
    this.#invariants.onStopped(await fullAccountOf(dekuper).load(run.id));
  }

  async #close({ allowances }: Dekuper, program: Program): Promise<void> {
    const { now, random } = this.#world;
    const newest = (await allowances.list()).at(-1);
    if (newest === undefined) return;
    await allowances.close(newest.name, { now: random.chance(0.5) }).catch((error: Error) => {
      // A refund that competes with the controller's may have to be repeated.
      if (!isDekuperError(error, "INSUFFICIENT_FUNDS")) throw error;
    });
    program.note("has closed the allowance", "closed");
    this.#invariants.onClosed(newest.address, now);
  }

  /** Follows each open run at home, until all are closed, nothing is paid, and the money is back. */
  #settle(calmSince: number): void {
    const [world, chain, invariants] = [this.#world, this.#chain, this.#invariants];
    const records = [...this.#machines.home.records.values()];
    const open = records.filter(
      ({ id, isClosed, wishes, isDelivered }) =>
        !isClosed ||
        wishes.some((request) => isOpenRequest(request) && !("isRelayed" in request)) ||
        (invariants.hasSucceeded(id) && !isDelivered),
    );
    // While a controller works, the user need not be there.
    const isAway = world.now < calmSince + 600 && this.#controllers.some(({ pod }) => pod.isWorking);
    const paid = [...chain.leases.values()].filter((lease) => chain.isPaid(lease));
    const held = invariants.heldFrom(USER);
    if (!isAway && open.length === 0 && held > 0n && this.#programs.size === 0)
      this.#at("home", "lists", (dekuper) => dekuper.list());
    for (const { id } of isAway ? [] : open) this.#follow(id);
    this.#isOver =
      open.length + paid.length === 0 &&
      held === 0n &&
      ![...this.#programs].some(({ isAlive, isReliable }) => isAlive && (isAway || isReliable));
    if (this.#isOver) invariants.requireSettled();
    else if (world.now > calmSince + END_SECONDS) {
      const runs = open.map(
        (record) =>
          `${record.name} is ${record.phase}${hasRemoteController(record) ? " under its controller" : ""}`,
      );
      if (open.length + paid.length === 0)
        world.fail("the unused money comes back", `An allowance still holds ${held}.`);
      world.fail(
        "every run comes to an end",
        `Still, ${paid.length} leases are paid, and ${runs.join(", ")}.`,
      );
    }
    world.clock.after(20_000, () => this.#settle(calmSince));
  }

  /** A stop downloads nothing, so the user fetches the result after it. */
  #follow(id: Hex): void {
    const work: Work = async (dekuper) => {
      const run = dekuper.handle(id);
      if ((await run.result()).delivery === undefined && this.#invariants.hasSucceeded(id)) await run.fetch();
    };
    if (!this.#followers.get(id)?.isAlive) this.#followers.set(id, this.#at("home", "supervises", work));
  }

  #onRun(
    words: string,
    work: (run: RunHandle, program: Program, dekuper: Dekuper) => Promise<unknown>,
  ): Program {
    const { random } = this.#world;
    const name = this.#submissions.length > 1 ? `train-${this.#script ? 1 : random.between(1, 2)}` : "train";
    return this.#at(
      this.#script ? "home" : random.pick(["home", "away"]),
      `${words} ${name}`,
      async (dekuper, program) =>
        work(
          await dekuper.attach(await dekuper.find(name, { among: ([newest]) => newest })),
          program,
          dekuper,
        ),
    );
  }

  /** Runs a command on one of the user's machines. As the real one does, it gives what it takes over a supervisor. */
  #at(place: "home" | "away", words: string, work: Work): Program {
    const program = this.#spawn(`${words} at ${place}`);
    program.protocol = this.#protocol;
    const machine = this.#machines[place];
    const signerOf = (key: SpendingKey) =>
      this.#signerOf(program, key, this.#trust.clientOf(program, machine));
    const host = machine.hostOf(program);
    const onTakeover: typeof host.onTakeover = (records) => {
      for (const { id, task } of records) if (task !== undefined) this.#follow(id);
    };
    const dekuper = new Dekuper({ ...host, onTakeover }, [signerOf(KEY)], { signerOf });
    this.#programs.add(program);
    program.atEnd(() => this.#programs.delete(program));
    void work(dekuper, program)
      .catch((error: unknown) => {
        program.note(`fails: ${(error as Error).message}`);
        if (program.isAlive) this.#invariants.onError(error);
      })
      .then(() => dekuper.close())
      .then(() => [program.note("exits"), program.end()]);
    return program;
  }

  #spawn(words: string): Program {
    const world = this.#world;
    const crashesAt = world.isUnlucky(0.25)
      ? world.random.between(1, world.random.pick([16, 50]))
      : undefined;
    const program = new Program(world, ++this.#pid, crashesAt);
    program.note(words);
    return program;
  }

  #signerOf(program: Program, key: SpendingKey, trust: ClientTrust): Signer {
    const providers = [this.#trust.stranger, ...this.#invariants.providers];
    const { address } = key.account;
    const connection = {
      program,
      chain: this.#chain,
      nodes: providers.map(({ listing }) => listing),
      onOrderSent: () => undefined,
    };
    // Only on a public chain does a client expect dropped blocks.
    const market = { ...marketOf(connection, address), network: { ...NETWORK, local: false } };
    return { key, market, links: linksOf(program, providers, address, trust) };
  }
}

export const playHistory = (seed: number): Promise<World> =>
  inWorld(seed, (world) => new ManagedHistory(world, SCRIPTS[seed - 1]).play());
