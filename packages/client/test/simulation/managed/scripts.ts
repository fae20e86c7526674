/** Histories that chance alone rarely produces. Nothing else goes wrong in them. */

import { deepEqual, equal, ok } from "node:assert/strict";
import type { TaskFile } from "@dekuper/protocol";
import type { RunOptions } from "../../../src/run/submission.ts";
import type { Pod } from "../pod.ts";
import type { Provider } from "../provider.ts";
import type { RunningController } from "./controller-pod.ts";

/** What a script can do. Commands run at home, apply to the first trial, and resolve when their process exits. */
export interface Stage {
  /** Resolves once the controller has had time to hire. */
  submit(options?: Pick<RunOptions, "resume" | "managed">): Promise<RunningController>;
  list(): Promise<void>;
  move(): Promise<void>;
  block(provider: Provider): Promise<void>;
  /** The providers of GPUs, cheapest first. */
  readonly providers: readonly [Provider, Provider, ...Provider[]];
  /** The pods that have started there, oldest first. */
  pods(): Pod[];
  stop(): Promise<void>;
  extend(seconds: number): Promise<void>;
  /** What the allowances hold that no lease has locked. */
  unlocked(): bigint;
  wait(seconds: number): Promise<void>;
  /** Resolves when the controller's next extension or replacement is mined. */
  nextPayment(): Promise<void>;
  setMarket(state: "busy" | "free"): void;
  setControllerProvider(state: "up" | "away"): void;
  /** Raises a protocol number by one. */
  upgrade(who: "the user" | "the GPU providers" | "the controller's provider"): void;
}

export interface Script {
  (stage: Stage): Promise<void>;
  /** Plays one long run with these settings. Default: two trials, so that the controller is still needed when one is stopped. */
  task?: Partial<TaskFile>;
}

async function losePodAfterStop(stage: Stage): Promise<void> {
  stage.setMarket("busy");
  const controller = await stage.submit();
  await controller.nextCopy();
  await stage.stop();
  controller.losePod();
  stage.setMarket("free");
  await stage.wait(240);
}

async function losePodDuringExtension(stage: Stage): Promise<void> {
  const controller = await stage.submit();
  await controller.nextCopy();
  const [extending, payment] = [stage.extend(30), stage.nextPayment()];
  // The request gets through, but no later report, from which the user would relay the signed extension.
  await stage.wait(0.5);
  stage.setControllerProvider("away");
  await payment;
  controller.losePod();
  stage.setControllerProvider("up");
  await extending;
}

async function outliveTakeover(stage: Stage): Promise<void> {
  stage.setMarket("busy");
  const controller = await stage.submit();
  controller.outlivesLeaseMs = 300_000;
  stage.setControllerProvider("away");
  await stage.stop();
  stage.setMarket("free");
  await stage.wait(180);
  stage.setControllerProvider("up");
}

/** The run costs at most 0.50 at its first provider and 0.60 at the next, so this cannot prepay both. */
const TIGHT_BUDGET = { budget: "0.8" };

function requireContinued(stage: Stage, at: Provider): void {
  const [before, last] = stage.pods().slice(-2);
  ok(last?.isWorking && last.site === at, `The run does not work at ${at.name}.`);
  const { step = 0, startedAt = 0 } = last.round ?? {};
  ok(before?.isOver && step > at.world.now - startedAt, "The run has lost its steps.");
}

async function moveOnTightBudget(stage: Stage): Promise<void> {
  await stage.submit();
  await stage.wait(30);
  await stage.move();
  requireContinued(stage, stage.providers[1]);
}
moveOnTightBudget.task = TIGHT_BUDGET;

async function loseDestinationOnTightBudget(stage: Stage): Promise<void> {
  const [first, ...others] = stage.providers;
  await stage.submit();
  await stage.wait(30);
  for (const other of others) other.prepare = () => ({ refused: { reason: "busy" } });
  await stage.move();
  await stage.wait(60);
  requireContinued(stage, first);
}
loseDestinationOnTightBudget.task = TIGHT_BUDGET;

async function resumeWithNewKeys(stage: Stage): Promise<void> {
  const leaked = new Set<string>();
  let controller = await stage.submit();
  for (const managed of [true, false, false, true]) {
    for (const { account } of controller.keys) leaked.add(account.address);
    await stage.wait(30);
    await stage.stop();
    controller = await stage.submit({ resume: true, managed });
    requireContinued(stage, stage.providers[0]);
    equal(leaked.has(stage.pods().at(-1)?.consumer ?? ""), false, "An earlier controller knows the key.");
  }
  const payers = stage.pods().map(({ consumer }) => consumer);
  deepEqual(
    payers.map((one) => payers.indexOf(one)),
    [0, 1, 2, 2, 4],
  );
}
resumeWithNewKeys.task = {};

/** The controller exits before it has ordered, as one does whose release cannot read the brief. */
async function takeOverResumedRun(stage: Stage): Promise<void> {
  await stage.submit();
  await stage.wait(30);
  await stage.stop();
  stage.setMarket("busy");
  (await stage.submit({ resume: true })).pod.exit();
  await stage.wait(60);
  stage.setMarket("free");
  await stage.list();
  await stage.wait(180);
  requireContinued(stage, stage.providers[0]);
}
takeOverResumedRun.task = {};

/** Without overtime, the controller would end after two hours and five minutes. */
async function outlivePreemption(stage: Stage): Promise<void> {
  await stage.submit();
  await stage.wait(30);
  stage.setMarket("busy");
  stage.providers[0].preempt();
  await stage.wait(2.5 * 3_600);
  stage.setMarket("free");
  await stage.wait(120);
  requireContinued(stage, stage.providers[0]);
}
outlivePreemption.task = { interruptible: true, budget: "5" };

async function returnAfterDrain(stage: Stage): Promise<void> {
  await stage.submit();
  await stage.wait(30);
  for (const provider of stage.providers) provider.drainAt = 0;
  await stage.wait(1_800);
  stage.providers[0].drainAt = undefined;
  await stage.wait(120);
  requireContinued(stage, stage.providers[0]);
  for (const provider of stage.providers) provider.drainAt = undefined;
}
returnAfterDrain.task = {};

async function losePodAfterBlock(stage: Stage): Promise<void> {
  stage.setMarket("busy");
  const controller = await stage.submit();
  await controller.nextCopy();
  await stage.block(stage.providers[0]);
  controller.losePod();
  stage.setMarket("free");
  await stage.wait(300);
  equal(stage.pods()[0]?.site.name, stage.providers[1].name);
}
losePodAfterBlock.task = {};

/** Upgrades the market under a controller, which must exit. The user then upgrades too, and takes over. */
async function takeOverAfterUpgrade(stage: Stage, controller: RunningController): Promise<void> {
  stage.upgrade("the GPU providers");
  stage.setMarket("free");
  for (const provider of stage.providers) provider.drainAt = undefined;
  const pods = stage.pods().length;
  await stage.wait(90);
  ok(controller.pod.isOver, "The controller still runs.");
  equal(stage.pods().length, pods);
  stage.upgrade("the controller's provider");
  stage.upgrade("the user");
  await stage.list();
}

async function handOverRunningRun(stage: Stage): Promise<void> {
  await takeOverAfterUpgrade(stage, await stage.submit());
  await stage.wait(60);
  deepEqual(
    stage.pods().map(({ isWorking }) => isWorking),
    [true],
  );
}
handOverRunningRun.task = {};

async function handOverDrainedRun(stage: Stage): Promise<void> {
  const controller = await stage.submit();
  await stage.wait(30);
  for (const provider of stage.providers) provider.drainAt = 0;
  await stage.wait(120);
  await takeOverAfterUpgrade(stage, controller);
  await stage.wait(180);
  requireContinued(stage, stage.providers[0]);
}
handOverDrainedRun.task = {};

async function handOverLaunch(stage: Stage): Promise<void> {
  stage.setMarket("busy");
  await takeOverAfterUpgrade(stage, await stage.submit());
  await stage.wait(180);
  ok(stage.pods()[0]?.isWorking, "The run has not started.");
}
handOverLaunch.task = {};

/** The user reaches neither the controller nor the run. */
async function stopAfterUpgrade(stage: Stage): Promise<void> {
  const controller = await stage.submit();
  stage.upgrade("the user");
  await stage.list();
  ok(controller.pod.isWorking && stage.pods()[0]?.isWorking, "A list has ended a lease.");
  await stage.stop();
  await stage.wait(60);
  ok(
    [controller.pod, ...stage.pods()].every(({ isOver }) => isOver),
    "A lease still runs.",
  );
  stage.upgrade("the GPU providers");
  stage.upgrade("the controller's provider");
}
stopAfterUpgrade.task = {};

async function repeatRefusedExtension(stage: Stage): Promise<void> {
  await stage.submit();
  const [provider] = stage.providers;
  const { extend } = provider;
  const before = stage.unlocked();
  provider.extend = () => ({ refused: { reason: "draining" } });
  await stage.extend(900);
  const funded = stage.unlocked();
  ok(funded > before, "The extension has not raised the allowance.");
  await stage.extend(900);
  ok(stage.unlocked() <= funded, "The allowance has got the same raise twice.");
  provider.extend = extend;
}
repeatRefusedExtension.task = TIGHT_BUDGET;

/** Each of these needs one of the `MISSING_GUARDS`. It has three seeds, which differ in their timing. */
const RACES = [losePodAfterStop, losePodDuringExtension, outliveTakeover].flatMap((script) => [
  script,
  script,
  script,
]);

/** The scripts of the first seeds, from seed 1 on. */
export const SCRIPTS: readonly Script[] = [
  ...RACES,
  moveOnTightBudget,
  loseDestinationOnTightBudget,
  resumeWithNewKeys,
  takeOverResumedRun,
  outlivePreemption,
  losePodAfterBlock,
  returnAfterDrain,
  handOverRunningRun,
  handOverDrainedRun,
  handOverLaunch,
  stopAfterUpgrade,
  repeatRefusedExtension,
];
