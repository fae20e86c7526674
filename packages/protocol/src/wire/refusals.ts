import { type Message, msg, plainText, setting } from "../base/message.ts";
import { formatAmount, formatMiB } from "../base/units.ts";
import { TOKEN_DECIMALS } from "../chain/money.ts";
import type { Refusal } from "./run-status.ts";

const gpuCount = (count: string): string => (count === "1" ? "1 GPU" : `${count} GPUs`);

/** Nodes send amounts in base units. */
const inTokens = (amount: string, symbol: string): string =>
  /^\d+$/.test(amount) ? formatAmount(BigInt(amount), { symbol, decimals: TOKEN_DECIMALS }).trim() : amount;

/**
 * The message for each reason why a node refuses an order or aborts a lease. `needs` and `has` are the required and the
 * actual value.
 */
const refusalMessages = (needs: string, has: string, symbol: string) =>
  ({
    // The node cannot meet the task's requirements
    isolation: `needs ${needs} isolation, the node has ${has}`,
    "gpu-model": `needs ${needs} GPUs, the node has ${has}`,
    gpus: `needs ${gpuCount(needs)}, its largest machine has ${has}`,
    capability: `needs GPUs of compute capability ${needs}, the node names ${has}`,
    cuda: `needs CUDA ${needs}, the node names ${has}`,
    interconnect: `needs the interconnect ${needs}, the node has ${has}`,
    "whole-machine": `needs ${gpuCount(needs)} with RDMA, which the node sells only with all ${has} of a machine`,
    vcpus: `needs ${needs} vCPUs, its largest machine has ${has}`,
    memory: tooLargeMessage("memory", needs, has),
    storage: tooLargeMessage("storage", needs, has),
    workers: `has room for ${has} of your ${needs} workers`,
    network: `needs to reach ${needs} on the Internet, the node allows ${has}`,
    "host-set": `${needs} is neither a host's name nor one of the sets ${has}`,
    "not-shared": `needs ${needs}, which the node does not share`,
    "folder-unavailable": `its shared folder ${needs} is empty or does not answer`,
    "no-volumes": "needs volumes, and the node keeps none for this account now",
    disk: msg`needs ${needs} of the node's own disk, which has ${has}; lower ${setting("storage")}, which counts twice for each worker`,
    "disk-reserved": msg`the node's disk is reserved for other runs; less ${setting("storage")} may fit`,
    busy: "all machines that fit are in use",
    interruptible: "its owner may preempt runs, and the task is not interruptible",
    "inputs-too-large": `has ${needs} of inputs, the node takes ${has}`,
    "inputs-exceed-storage": `has ${needs} of inputs, its storage holds ${has}`,
    "inputs-unfit": `the inputs cannot be downloaded: ${has}`,
    "image-host": `the node takes no images from ${needs}`,
    "image-missing": "the image does not exist, or is not public",
    "image-platform": "the image is not for linux/amd64",
    "image-too-large": `the image has ${needs}, the node takes ${has}`,
    "image-unfit": msg`the image's torch needs ${needs}, the node has ${has}; name another ${setting("image")}`,
    "image-unchecked": "the image's registry does not answer",
    // The order is not acceptable
    duration: `the order lasts ${needs} s, the task takes up to ${has} s`,
    prepaid: `${has} s are prepaid, the node wants ${needs} s`,
    balance: `the account's free balance is ${inTokens(has, symbol)}, the prepaid time costs ${inTokens(needs, symbol)}`,
    "not-served": "the node serves only the accounts that its owner lists",
    "not-member": "this account is not a member of the lab; ask its founder for an invitation",
    "not-prepared": "the node has not prepared this order",
    "no-queue": "the node keeps no queue",
    "queue-full": "the node's queue takes no more runs of this account now",
    "no-links": "the node does not connect its workers to those of other providers",
    "busy-measuring": "the node has too many connections to measure",
    "no-direct-way": `the node cannot connect to ${needs}: ${has}`,
    // The lease cannot be extended
    "not-for-sale": "the run's machines are no longer for sale",
    "not-ready": "the run's pods are not ready yet",
    "not-running": "the run has ended, or is about to",
    "price-risen": "its price has risen since the order",
    reserved: "its machines are reserved for a run that has waited longer",
    "too-long": `the run would go on for ${needs}, and ${has} is the most`,
    // The warm pods cannot be reused
    "not-kept": "the machine is no longer kept",
    "other-pods": `the task's ${has} differs from that of the kept machine`,
    "too-short": `the task needs ${needs}, and the lease has ${has} left`,
    // The node is unavailable
    "another-daemon": "the node signs nothing: another daemon uses its key",
    "chain-unreadable": "the node cannot read the chain",
    "cluster-unreachable": "the node cannot reach its cluster",
    "cluster-unauthorized": "the node's cluster does not accept its token",
    "disk-full": "the node's disk is full",
    draining: "the node is drained for maintenance",
    "no-machines": "none of the node's machines is ready",
    "not-registered": "the node is not registered yet",
    "not-endorsed": "the lab's founder does not endorse the node",
    "test-failed": "the node's cluster has failed its test",
    untested: "the node is testing its cluster",
    "gas-too-dear": "gas costs more than the node's owner allows",
    "no-gas": "the node has too little coin for gas",
    retired: "the node's owner has retired it",
    stopping: "the node is stopping",
    // A run that ended without a result
    "data-unusable": `the task's data cannot be used: ${has}`,
    "lease-over": "the lease was over",
    "no-key": "the task's key never came",
    "not-started": "the command did not start in time",
    "order-vanished": "the chain took the order back",
    "out-of-money": "no money was left",
    "output-unreadable": "the output could not be read",
    "pod-lost": `the pod was lost: ${has}`,
    "pod-refused": `the cluster does not run the pod: ${has}`,
    "spec-differs": `the task's ${has} is not what was announced`,
    "spec-invalid": `the task is not valid: ${has}`,
    stopped: "the run was stopped before it began",
    "task-disk-full": "the task wrote more than its storage holds",
    "unknown-quote": "the node did not sign this price",
  }) satisfies Record<string, Message>;

export type RefusalReason = keyof ReturnType<typeof refusalMessages>;

const transientReasons: ReadonlySet<string> = new Set<RefusalReason>([
  "busy",
  "queue-full",
  "disk-full",
  "disk-reserved",
  "image-unchecked",
  "folder-unavailable",
  "another-daemon",
  "chain-unreadable",
  "cluster-unreachable",
  "busy-measuring",
  "no-links",
  "no-gas",
  "gas-too-dear",
  "no-machines",
  "cluster-unauthorized",
  "draining",
  "not-registered",
  "not-endorsed",
  "untested",
]);

/** Tells whether the node may accept the same order later. */
export function isPassing({ reason }: Pick<Refusal, "reason">): boolean {
  return transientReasons.has(reason);
}

/** Returns a refusal as part of a sentence, such as `needs 8 GPUs, its largest machine has 4`. */
export const refusalWords = (refusal: Refusal): string => plainText(refusalMessage(refusal));

/** `symbol` is that of the market's token, for the refusals that name an amount. */
export function refusalMessage({ reason, needs = "?", has }: Refusal, symbol = ""): Message {
  const messages = refusalMessages(needs, has ?? "?", symbol);
  if (Object.hasOwn(messages, reason)) return messages[reason as RefusalReason];
  return [reason.replaceAll("-", " "), has].filter(Boolean).join(": ");
}

/** Nodes send sizes as `65536 MiB`, but users write `64Gi`. What a machine has is rounded down, so that asking for it works. */
function tooLargeMessage(name: "memory" | "storage", needs: string, has: string): Message {
  const size = /^(\d{1,12}) MiB$/;
  const text = needs.replace(size, (_, mib) => formatMiB(Number(mib)));
  const largest = has.replace(size, (_, mib) =>
    mib < 1024 ? `${mib}Mi` : `${Math.floor((mib * 10) / 1024) / 10}Gi`,
  );
  return msg`needs ${{ kind: "value", name, text }} of ${name}, its largest machine has ${largest}`;
}
