/** Chooses a managed run's controller, and adds it to the price. */

import {
  addFundsHint,
  costOf,
  DekuperError,
  formatAmount,
  formatBytes,
  formatCoinNeeded,
  formatSeconds,
  MAX_RUN_SECONDS,
  msg,
  type Network,
  onCommandLine,
  parseMiB,
  SMALL_CONTROLLER,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { type Commitments, unfundedCostOf } from "../../chain/balance.ts";
import { gasShortageError } from "../../chain/giver.ts";
import { senderOf } from "../../chain/send.ts";
import { type FoundOffers, findOffers } from "../../lease/order/find.ts";
import { smallestSpec } from "../../lease/order/fit.ts";
import { priceWithin, type RunPrice, totalRateOf } from "../../lease/order/limits.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { mergeProviderChoices } from "../../model/provider-choice.ts";
import { trustedNodesOf } from "../../model/trust.ts";
import { roleOf } from "../../task/roles.ts";
import { type PreparedTask, prepareTask } from "../../task/task.ts";
import { addressOf, type Signer } from "../../transport/signer.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { labelOf } from "../record.ts";
import { type ControllerSize, controllerTaskFile } from "./brief.ts";
import { type BucketPlan, ownerOf, planBucketAccess } from "./bucket.ts";
import { budgetMarginOf } from "./budget.ts";
import { expectedOrders, FEE_HEADROOM, readGasPlan } from "./gas.ts";
import { defaultBudgetOf, fitsBesideController, planQueueWait } from "./in-lab.ts";
import { requireManageable } from "./manageable.ts";
import { negotiateOvertime, planOvertime } from "./overtime.ts";

const [MIB, HOUR] = [2 ** 20, 3_600];
/** How long a managed run waits for its first provider: if it is meant to wait, if one is free now, and at the least. */
const LONG_WAIT_SECONDS = 24 * HOUR;
const SHORT_WAIT_SECONDS = HOUR;
const MIN_WAIT_SECONDS = 600;
/** The disk space that a controller reserves for its records and file lists, and the minimum for its copies. */
const RESERVED_DISK_MIB = 512;
const MIN_COPY_SPACE_MIB = 512;
/** The default space for copies where disk costs money. With small inputs, the controller then fits `SMALL_CONTROLLER`. */
const DEFAULT_COPY_SPACE_MIB = (SMALL_CONTROLLER.storageMiB * 3) / 4;
/** The gas of each order allows for twice today's fee. The plan warns of a larger rise only if the run lasts longer than this. */
const STABLE_FEE_SECONDS = 24 * HOUR;
const BASE_MEMORY_MIB = 1_024;
/** The memory that each input file takes in the file lists of the supervisor and of the pod's agent. */
const MEMORY_BYTES_PER_FILE = 2_560;

/** The settings of a managed run's controller. */
export interface ControllerSettings {
  /** The controller's disk for copies, such as `200Gi`. It should hold two checkpoints of each trial. */
  readonly controllerDisk?: string | undefined;
  /**
   * Gives the controller your access key for the `checkpoints` bucket, instead of presigned URLs that last seven days. Its
   * provider can then do all that the key allows.
   */
  readonly shareBucketLogin?: boolean | undefined;
}

interface ManagedOptions extends ControllerSettings {
  readonly controller?: readonly Address[] | undefined;
  readonly wait?: boolean | undefined;
  /** The tasks of the members other than the lead, whose secrets the controller gets too. */
  readonly others?: readonly PreparedTask[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The proposed controller of a managed run. Amounts are in token base units. */
export interface ControllerProposal extends ControllerSize {
  readonly node: Address;
  readonly provider: string;
  readonly ratePerHour: bigint;
  /** The controller's cost if it runs for the full `seconds`. It stops sooner if the run does. */
  readonly atMost: bigint;
  /** The sum of all trials' budgets. The controller's provider could steal this amount. */
  readonly allowance: bigint;
  /** @internal The budget of each trial. In a lab, it has a default. */
  readonly budget: bigint;
  /** The most that the account can spend: `allowance` plus `atMost`. */
  readonly total: bigint;
  /** For how long the run waits for its first provider. */
  readonly waitSeconds: number;
  /** The part of `seconds` for waiting after preemptions. What it costs counts against the budget. */
  readonly overtimeSeconds: number;
  /** The controller's disk space for copies of checkpoints and files. A new copy must fit alongside the previous one. */
  readonly roomBytes: number;
  /** The gas that the allowance gets, in wei. What it does not use comes back. */
  readonly coin: bigint;
  /** The factor by which the chain's fee may rise before that gas runs short. */
  readonly feeHeadroom: number;
  /** @internal `coin`, formatted with the chain's symbol. */
  readonly coinText: string;
  /** @internal The warnings, each with the setting that resolves it, or the gas that the key should hold, in wei. */
  readonly advice: readonly {
    readonly about: string;
    readonly message: string;
    readonly wantedGas: bigint | undefined;
  }[];
  /** Set if the checkpoints go to a bucket. */
  readonly bucket?: BucketPlan | undefined;
  /** Warnings to show to the user. */
  readonly warnings: readonly string[];
  /** @internal */
  readonly offer: FoundOffer;
}

/** Throws unless the names differ in the prefix stored on the chain, which a controller uses to find each trial's orders. */
export function requireDistinctLabels(names: readonly string[]): void {
  if (new Set(names.map(labelOf)).size === names.length) return;
  throw new DekuperError(
    "USAGE",
    "The runs of one controller must differ in the first 32 characters of their names.",
    {
      details: { field: "name" },
      hint: "Give the task a shorter `name`.",
    },
  );
}

/** Returns the nodes that are trusted with the budget and the data. `trust: "anyone"` is not enough, nor is an endorsement outside a lab. */
export function trustedNodes(
  network: Network,
  task: PreparedTask,
  named?: readonly Address[],
  added: readonly Address[] = [],
): readonly Address[] {
  return (named?.length ? named : undefined) ?? task.choice?.only ?? network.providers ?? added;
}

/**
 * Returns how long to order a controller for, and how much of that time its runs may spend waiting. It allows for trials
 * that have to run one after another.
 */
export function controllerTime(
  leaseSeconds: number,
  trials: number,
  waits: boolean,
): Pick<ControllerProposal, "seconds" | "waitSeconds"> {
  const running = leaseSeconds + controllerMarginSeconds(leaseSeconds);
  const waiting = waits ? LONG_WAIT_SECONDS : SHORT_WAIT_SECONDS;
  const seconds = Math.min(MAX_RUN_SECONDS, waiting + (trials - 1) * leaseSeconds + running);
  return { seconds, waitSeconds: Math.max(MIN_WAIT_SECONDS, seconds - running) };
}

/** Returns how much longer than its run a controller lasts, to cover work that is repeated after a provider is replaced. */
export const controllerMarginSeconds = (seconds: number): number => Math.max(HOUR, Math.ceil(seconds / 4));

interface PricedTask extends FoundOffers {
  readonly task: PreparedTask;
}

/** The fields of a run's proposal that the choice of controller depends on. */
interface BaseProposal extends PricedTask {
  /** The replicas of a task with roles, the lead first. The budget of `task` is then that of all. */
  readonly members?: readonly PricedTask[] | undefined;
  readonly token: Parameters<typeof formatAmount>[1];
  readonly account: Commitments;
  readonly trials: number;
  readonly price?: RunPrice | undefined;
  readonly isWaiting?: boolean;
  readonly problem?: DekuperError | undefined;
}

const membersOf = (proposal: BaseProposal): readonly PricedTask[] => proposal.members ?? [proposal];

/**
 * Proposes a run together with its controller. Outside a lab they never share a provider, because losing it would end
 * both, and a pod cannot reach its own node. `propose` gets the offers for the run itself.
 */
export async function proposeManaged<Proposal extends BaseProposal>(
  signer: Signer,
  { hubLogin: _, ...task }: PreparedTask,
  options: ManagedOptions,
  propose: (task: PreparedTask) => Promise<Proposal>,
): Promise<Proposal & { readonly controller?: ControllerProposal }> {
  const { network } = signer.market;
  const isInLab = network.lab !== undefined;
  const { controller: named, others = [], signal } = options;
  const diskMiB = parseControllerDisk(options.controllerDisk);
  const trust = trustOf(signer);
  const added = isInLab ? trustedNodesOf(await trust.policy()) : trust.user().nodes;
  const candidatesOf = async (one: PreparedTask): Promise<readonly Address[]> => {
    const nodes = trustedNodes(network, one, named, added);
    if (named?.length || one.choice?.onlySource !== "unapproved") return nodes;
    const trusted = trustedNodesOf(await trust.policy());
    return nodes.filter((node) => trusted.includes(node));
  };
  const only = (await Promise.all([task, ...others].map(candidatesOf))).reduce((common, nodes) =>
    common.filter((node) => nodes.includes(node)),
  );
  for (const one of [task, ...others]) requireManageable({ ...one, budget: task.budget }, only, isInLab);
  await signer.market.requireRevision(2, "have managed runs");
  const without = (nodes: readonly Address[]) => ({
    ...task,
    choice: mergeProviderChoices(task.choice, { never: nodes, controllers: nodes }),
  });
  const first = await propose(only.length === 1 && !isInLab ? without(only) : task);
  const members = membersOf(first);
  if (members.some(({ offers }) => offers.length === 0)) return first;
  const { trials, token } = first;
  // In a lab, the wait is added once the controller's price is known.
  const waits = !isInLab && Boolean(options.wait || first.isWaiting);
  const time = controllerTime(first.task.order.duration, trials, waits);
  const longest = time.waitSeconds + first.task.order.duration;
  const bucket = await proposeBucketAccess(
    members.find((one) => one.task.spec.checkpoints)?.task ?? task,
    longest,
    options,
  );
  // A node that the user named for the controller does not have to be in the run's region.
  const choice = named?.length ? { only } : mergeProviderChoices(task.choice, { only, interruptible: false });
  const [{ wantedMiB, ...found }, gas] = await Promise.all([
    findController(signer, first, { seconds: time.seconds, diskMiB, choice, signal }),
    readGasPlan(signer, expectedOrders(first.task.spec, trials * members.length)),
  ]);
  const hired = members.flatMap(({ offers, hires }) => offers.slice(0, hires).map(({ node }) => node));
  let usable = found.offers;
  for (const member of isInLab ? members : [])
    usable = await offersLeavingRoom(signer, member, { ...found, offers: usable });
  const offer = usable.find(({ node }) => !hired.includes(node)) ?? usable[0];
  if (offer === undefined)
    return {
      ...first,
      problem: found.offers[0] ? noRoomError(found.offers[0], found) : noControllerError(found, diskMiB),
    };
  const { node, provider, ratePerHour } = offer;
  const { roomMiB: freeMiB, memoryMiB, storageMiB } = found;
  // Extra time never makes a launch unaffordable, nor takes what the account's other runs are going to need.
  const spareOf = ({ account }: BaseProposal): bigint =>
    account.free - unfundedCostOf(account.leases) - costOf(ratePerHour, found.orderSeconds);
  const apart = without([node]);
  const run = isInLab
    ? withBudget(first, spareOf(first) - costOf(ratePerHour, LONG_WAIT_SECONDS))
    : members.some(({ offers }) => offers.some((one) => one.node === node))
      ? await propose(apart)
      : { ...first, task: { ...first.task, choice: apart.choice } };
  const { budget = 0n } = run.task;
  const allowance = budget * BigInt(trials);
  const { free } = run.account;
  const [lead = run] = membersOf(run);
  const margin = budgetMarginOf(lead.task, lead, token);
  const spare = spareOf(run) - allowance;
  const isAccepted = async (more: number): Promise<boolean> => {
    const search = { seconds: time.seconds + more, diskMiB: freeMiB, choice: { only: [node] }, signal };
    return (await findController(signer, first, search)).offers.some((one) => one.ratePerHour <= ratePerHour);
  };
  const queueSeconds = isInLab
    ? await negotiateOvertime(planQueueWait({ ...time, ratePerHour, spare, bucket }), isAccepted)
    : 0;
  // After a preemption, a lab's controller waits with the time that the queue has left it.
  const overtimeSeconds =
    task.choice?.interruptible && !isInLab
      ? await negotiateOvertime(
          planOvertime(time.seconds, ratePerHour, [margin.spare * BigInt(trials), spare]),
          isAccepted,
        )
      : 0;
  const atMost = costOf(ratePerHour, found.orderSeconds + queueSeconds + overtimeSeconds);
  const bySetting = {
    budget: run.offers.length > 0 && margin.warning,
    controller:
      freeMiB < Math.min(wantedMiB, DEFAULT_COPY_SPACE_MIB) &&
      diskMiB === undefined &&
      bucket === undefined &&
      `The controller can keep checkpoints and files of about ${formatBytes(Math.floor((freeMiB * MIB) / trials / 2))}${trials > 1 ? " from each trial" : ""}. For larger ones, choose a provider with more disk for it.`,
    gas:
      gas.has >= gas.needs &&
      gas.has < gas.wants &&
      first.task.spec.duration > STABLE_FEE_SECONDS &&
      `The controller may run out of gas if fees rise${gas.feeHeadroom > 1 ? ` more than ${gas.feeHeadroom} times` : ""}. To allow for ${FEE_HEADROOM} times today's fee, send ${formatCoinNeeded(gas.wants - gas.has, network)} to ${addressOf(signer)}.`,
    "resources.duration":
      time.seconds < first.task.order.duration + HOUR &&
      `The controller ends after ${formatSeconds(time.seconds)}, perhaps before the run. Your next command then takes the run over.`,
  };
  const advice = Object.entries(bySetting).flatMap(([about, message]) =>
    typeof message === "string" ? { about, message, wantedGas: about === "gas" ? gas.wants : undefined } : [],
  );
  const controller = {
    seconds: time.seconds + queueSeconds + overtimeSeconds,
    waitSeconds: time.waitSeconds + queueSeconds,
    overtimeSeconds,
    memoryMiB,
    storageMiB,
    roomBytes: freeMiB * MIB,
    node,
    provider,
    ratePerHour,
    offer,
    atMost,
    budget,
    allowance,
    total: allowance + atMost,
    coin: gas.coin,
    coinText: formatCoinNeeded(gas.coin, network),
    feeHeadroom: gas.feeHeadroom,
    bucket,
    warnings: advice.map(({ message }) => message),
    advice,
  };
  const shortage =
    free < controller.total
      ? insufficientFundsError(controller, free, token, network)
      : gas.has < gas.needs
        ? await gasShortageError(senderOf(signer.market), "launch this managed run", {
            ...gas,
            account: addressOf(signer),
          })
        : undefined;
  return { ...run, controller, problem: (run.offers.length > 0 && shortage) || run.problem };
}

/** Gives a lab's run the default budget, unless it has one. `spare` is what the balance can spare for all trials. */
function withBudget<Proposal extends BaseProposal>(run: Proposal, spare: bigint): Proposal {
  if (run.task.budget !== undefined) return run;
  const members = membersOf(run).map((member, _, all) => {
    const { task, offers, hires } = member;
    const dearest = offers.toSorted((one, other) => Number(other.ratePerHour - one.ratePerHour));
    const budget = defaultBudgetOf({
      ratePerHour: totalRateOf(dearest.slice(0, hires)),
      leaseSeconds: task.order.duration,
      marginSeconds: controllerMarginSeconds(task.order.duration),
      spare: spare / BigInt(run.trials * all.length),
    });
    return { ...member, task: { ...task, budget } };
  });
  const budget = members.reduce((sum, { task }) => sum + task.budget, 0n);
  const price = run.price && priceWithin(budget, run.price);
  return { ...run, task: { ...run.task, budget }, price, ...(run.members && { members }) };
}

/** Returns the offers at which a controller leaves room for its run, or else those without which the run has enough providers. */
async function offersLeavingRoom(
  { market }: Signer,
  { task, offers, declined, hires }: PricedTask,
  controller: FoundOffers & ControllerSize,
): Promise<readonly FoundOffer[]> {
  const [{ resources }, size] = [smallestSpec(task), { ...controller, vCpus: 1 }];
  const nodes = await Promise.all(controller.offers.map(({ node }) => market.node(node)));
  const roomy = controller.offers.filter((_, at) =>
    fitsBesideController(resources, nodes[at]?.offer?.machines ?? [], size),
  );
  if (roomy.length > 0) return roomy;
  const possible = [...offers, ...declined.filter(({ isForNow }) => isForNow)];
  return controller.offers.filter(({ node }) => possible.filter((one) => one.node !== node).length >= hires);
}

function noRoomError({ provider }: FoundOffer, { memoryMiB, storageMiB }: ControllerSize): DekuperError {
  const needs = `1 vCPU, ${formatBytes(memoryMiB * MIB)} of memory and ${formatBytes(storageMiB * MIB)} of disk`;
  return new DekuperError(
    "NO_NODE_FITS",
    `The run does not fit on ${provider} beside its controller, which needs ${needs}.`,
    {
      details: { field: "controller" },
      hint: msg`Ask for that much less, or launch it without ${onCommandLine("--managed", "a controller")} and leave this machine on.`,
    },
  );
}

function parseControllerDisk(size: string | undefined): number | undefined {
  try {
    return size === undefined ? undefined : parseMiB(`${size}`);
  } catch (cause) {
    throw new DekuperError("USAGE", `The controller's disk is not a size. ${(cause as Error).message}`, {
      details: { field: "controllerDisk" },
      hint: [
        onCommandLine(
          "Give --controller-disk with twice the size of a checkpoint.",
          "Give its controller a disk of twice the size of a checkpoint.",
        ),
      ],
      cause,
    });
  }
}

async function proposeBucketAccess(
  { spec, bucket }: PreparedTask,
  seconds: number,
  { controllerDisk, shareBucketLogin = false }: ControllerSettings,
): Promise<BucketPlan | undefined> {
  if (spec.checkpoints === undefined) return undefined;
  const expiry = await ownerOf(bucket).loginExpiry();
  const chosen = { hasDisk: controllerDisk !== undefined, sharesLogin: shareBucketLogin };
  return planBucketAccess(seconds, expiry && expiry - Math.floor(Date.now() / 1000), chosen);
}

interface ControllerSearch extends Pick<PreparedTask, "choice"> {
  readonly seconds: number;
  /** The space for copies that the user has asked for. */
  readonly diskMiB: number | undefined;
  readonly signal: AbortSignal | undefined;
}

/**
 * Finds offers for a controller. By default it gets a small disk, or less if no provider has that. Where disk is free, as on
 * machines without GPUs, it gets enough for two copies of everything that the workers can save.
 */
async function findController(
  signer: Signer,
  proposal: BaseProposal,
  { seconds, diskMiB, choice, signal }: ControllerSearch,
) {
  const { key, market } = signer;
  const { network } = market;
  const { trials, token } = proposal;
  const tasks = membersOf(proposal).map(({ task }) => task);
  // The replicas of a role share their inputs.
  const ofRoles = new Map(tasks.map(({ spec, inputs }) => [roleOf(spec), inputs?.folder.files ?? []]));
  const files = [...ofRoles.values()].flat();
  const inputMiB = Math.ceil(files.reduce((sum, { size, room = size }) => sum + room + 2 * 4_096, 0) / MIB);
  const memoryMiB = BASE_MEMORY_MIB + Math.floor((files.length * MEMORY_BYTES_PER_FILE) / MIB);
  const savedMiB = tasks.reduce(
    (sum, { spec }) => sum + spec.workers * (spec.resources.storageMiB - Math.floor(spec.inputBytes / MIB)),
    0,
  );
  const wantedMiB = Math.max(MIN_COPY_SPACE_MIB, 2 * trials * savedMiB);
  const ask = async (freeMiB: number) => {
    const size = { seconds, memoryMiB, storageMiB: inputMiB + RESERVED_DISK_MIB + freeMiB };
    const task = await prepareTask({
      file: controllerTaskFile(network, "controller", size),
      network,
      token,
      key,
    });
    // The node also needs space for the inputs on its own disk.
    const asked = { ...task, choice, spec: { ...task.spec, inputBytes: inputMiB * MIB } };
    const found = await findOffers({ ...signer, task: asked, signal });
    return { ...found, ...size, roomMiB: freeMiB, wantedMiB, orderSeconds: task.order.duration };
  };
  if (diskMiB !== undefined) return ask(diskMiB);
  let small = await ask(Math.min(wantedMiB, DEFAULT_COPY_SPACE_MIB));
  while (small.offers.length === 0 && small.roomMiB > MIN_COPY_SPACE_MIB)
    small = await ask(Math.max(MIN_COPY_SPACE_MIB, Math.floor(small.roomMiB / 2)));
  if (small.roomMiB < DEFAULT_COPY_SPACE_MIB || tasks.every(({ spec }) => spec.checkpoints !== undefined))
    return small;
  const large = await ask(wantedMiB);
  const offers = large.offers.filter(({ node, ratePerHour }) =>
    small.offers.some((one) => one.node === node && one.ratePerHour >= ratePerHour),
  );
  // With fewer offers, the controller might have to take the provider that the run needs.
  return offers.length === small.offers.length ? { ...large, offers } : small;
}

function noControllerError({ declined }: FoundOffers, diskMiB: number | undefined): DekuperError {
  const why = declined
    .slice(0, 4)
    .map(
      ({ provider, words, isInterruptible }) =>
        ` ${provider}: ${isInterruptible ? "its owner could preempt the controller" : words}.`,
    );
  return new DekuperError("NO_NODE_FITS", `No provider that you trust takes the controller.${why.join("")}`, {
    details: { field: "controller" },
    hint: msg`Name another one${onCommandLine(` with --controller${diskMiB === undefined ? "" : ", or lower --controller-disk"}`)}. It needs one vCPU, and must let tasks reach all hosts.`,
  });
}

function insufficientFundsError(
  { total: needs, atMost }: Pick<ControllerProposal, "total" | "atMost">,
  free: bigint,
  token: BaseProposal["token"],
  network: Network,
): DekuperError {
  const money = (amount: bigint) => formatAmount(amount, token);
  const missing = money(needs - free).replace(/ .*/, "");
  return new DekuperError(
    "INSUFFICIENT_FUNDS",
    `A managed run needs its budget and ${money(atMost)} for its controller in advance, ${money(needs)} in all; your balance is ${money(free)}.`,
    {
      details: { needs, free },
      hint: `${addFundsHint(network, missing)} Or lower the ${atMost < free && !network.lab ? "budget" : "duration"}.`,
    },
  );
}
