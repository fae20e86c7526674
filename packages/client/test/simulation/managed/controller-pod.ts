import type { Digest, SourceFolder, TreeIndex, TreeRoot } from "@dekuper/protocol";
import { returnAllowance } from "../../../src/account/allowance-return.ts";
import { moveBalance } from "../../../src/account/move-balance.ts";
import { bytesFile } from "../../../src/data/sources.ts";
import type { SpendingKey } from "../../../src/model/keys.ts";
import { Account } from "../../../src/run/account.ts";
import {
  CONTROLLER_PATHS,
  type ControllerBrief,
  type InputListPage,
  keysOfBrief,
} from "../../../src/run/managed/brief.ts";
import { type ControllerPod, superviseManagedRuns } from "../../../src/run/managed/controller.ts";
import { REPORT_FILE } from "../../../src/run/managed/report.ts";
import type { Signer } from "../../../src/transport/signer.ts";
import { Machine, type MachineObserver } from "../machine.ts";
import type { Pod } from "../pod.ts";
import type { Program } from "../program.ts";

/** What a history gives to a controller's pod. */
export interface Surroundings {
  readonly observer: MachineObserver;
  spawn(words: string): Program;
  signerOf(program: Program, key: SpendingKey, machine: Machine): Signer;
  onError(error: unknown): void;
}

/** The real controller in a model of its pod. Its node copies its report now and then, and starts it again after a crash. */
export class RunningController {
  readonly pod: Pod;
  machine = new Machine();
  program: Program | undefined;
  /** The keys that its provider knows. */
  keys: readonly SpendingKey[] = [];
  /** True if it answers with its report, and acts on no request. */
  ignoresRequests = false;
  /** How long it goes on after its lease has ended, unless chance decides otherwise. */
  outlivesLeaseMs = 0;
  readonly #awaitingCopy: (() => void)[] = [];
  readonly #around: Surroundings;
  /** On the pod's disk, and at its node. */
  #report: string | undefined;
  #copied: string | undefined;

  constructor(pod: Pod, around: Surroundings) {
    [this.pod, this.#around] = [pod, around];
    this.#start(false);
    this.#keepCopying();
  }

  /** The next pod has only what the node has copied. */
  losePod(): void {
    const { world } = this.pod.site;
    if (this.pod.isOver) return;
    world.note(
      "the controller's pod is lost",
      this.#report === this.#copied ? undefined : "restart with a stale report",
    );
    [this.machine, this.#report] = [new Machine(), this.#copied];
    this.program?.end();
  }

  /** Resolves at the node's next periodic copy, after which there is none for at least ten seconds. */
  nextCopy(): Promise<void> {
    return new Promise((resolve) => this.#awaitingCopy.push(resolve));
  }

  /** A node that is cut off, or that lags, ends a stopped lease late. */
  onLeaseEnded(): void {
    const { world } = this.pod.site;
    const { program } = this;
    if (!program?.isAlive) return;
    this.#copy();
    const lateMs = world.isUnlucky(0.6) ? world.random.between(5_000, 300_000) : this.outlivesLeaseMs;
    if (lateMs > 0) world.note("the controller goes on for a while", "controller outlives its lease");
    world.clock.after(lateMs, () => program.end());
  }

  #keepCopying(): void {
    const { world } = this.pod.site;
    if (this.pod.isOver) return;
    this.#copy();
    for (const resolve of this.#awaitingCopy.splice(0)) resolve();
    world.clock.after(world.random.between(10_000, 30_000), () => this.#keepCopying());
  }

  #copy(): void {
    const { round, site } = this.pod;
    if (round === undefined || this.#report === undefined || this.#report === this.#copied) return;
    this.#copied = this.#report;
    const digest = site.parts.writeBundle(round.key, REPORT_FILE, JSON.parse(this.#report));
    round.checkpoint = { digest, size: 1_000, takenAt: site.world.now };
  }

  #start(isRestart: boolean): void {
    const [{ pod }, around] = [this, this.#around];
    const { world } = pod.site;
    if (pod.isOver) return;
    const program = around.spawn("is the controller");
    this.program = program;
    program.atEnd(() => {
      pod.listener = undefined;
      if (world.isUnlucky(0.5)) this.losePod();
      world.clock.after(world.random.between(1_000, 20_000), () => this.#start(true));
    });
    const brief: ControllerBrief = JSON.parse(this.#input(CONTROLLER_PATHS.brief).toString());
    const { machine } = this;
    machine.observer = around.observer;
    const host = machine.hostOf(program);
    const files = { ...host.files, loadInputs: async () => this.#inputs() };
    this.keys = keysOfBrief(brief);
    const signers = this.keys.map((key) => around.signerOf(program, key, machine));
    const account = new Account({ ...host, files }, signers as [Signer]);
    const own: ControllerPod = {
      ...{ taskId: pod.taskId, isRestart, report: this.#report },
      save: (report) =>
        program.effect("saving a report", () => {
          this.#report = report;
        }),
      saveTrust: (user) => {
        if (program.isAlive) machine.trust = user;
      },
      serve: async (answer) => {
        if (program.isAlive) pod.listener = (request) => answer(this.ignoresRequests ? "{}" : request);
      },
      folderOf: (id) => `/held/${id}`,
      giveBack: (holder, parent, isFinal) =>
        isFinal ? returnAllowance(holder, parent) : moveBalance(holder.market, parent),
      onEvent: (_, event) => (event.kind === "message" ? program.note(`says: ${event.words}`) : undefined),
    };
    void superviseManagedRuns(account, brief, own, program.interrupt.signal).then(
      () => {
        if (!program.isAlive) return;
        this.#copy();
        program.end();
        pod.exit();
      },
      (error: unknown) => {
        program.note(`fails: ${(error as Error).message}`);
        if (program.isAlive) around.onError(error);
        program.end();
      },
    );
  }

  #inputs(): SourceFolder {
    const { files }: InputListPage = JSON.parse(this.#input(CONTROLLER_PATHS.page(0)).toString());
    return {
      files: files.map((file, at) => ({
        ...bytesFile(file.path, this.#input(CONTROLLER_PATHS.file(0, at))),
        ...file,
      })),
    };
  }

  #input(path: string): Buffer {
    const { parts } = this.pod.site;
    const { key, inputs } = this.pod.round as NonNullable<Pod["round"]>;
    const index = parts.open<TreeIndex>(key, parts.open<TreeRoot>(key, inputs).index[0] as Digest);
    const pieces = index.files.find((file) => file.path === path)?.parts ?? [];
    return Buffer.concat(
      pieces.map(([part, at, length]) =>
        key.openNow(parts.require(index.parts[part] as Digest)).subarray(at, at + length),
      ),
    );
  }
}
