import { type Deployment, type Outcome, type ResultStatement, resultTypedData } from "@dekuper/protocol";
import { type Hex, zeroHash } from "viem";
import type { PrivateKeyAccount } from "viem/accounts";
import type {
  EndedRun,
  LeaseRecord,
  LeaseSecrets,
  SignedResult,
  StopCause,
} from "../../storage/journal/leases.ts";
import type { ResultBundle } from "./delivery.ts";

/** The causes that have no outcome of their own. */
const PLAIN_STOPS: readonly StopCause[] = [
  "consumer",
  "drained",
  "preempted",
  "displaced",
  "crowded",
  "moved",
  "idle",
  "waste",
  "lead-ended",
  "lead-lost",
];

/** Returns the outcome to report in a run's signed result. */
export function outcomeOf(run: EndedRun, stopped: StopCause | undefined): Outcome {
  if (stopped !== undefined && PLAIN_STOPS.includes(stopped)) return "Stopped";
  if (stopped === "money") return "OutOfMoney";
  if (stopped === "cut-off") return "CutOff";
  // Clients on version 1 of the channels know no better outcome. The status gives the reason `task-disk-full`.
  if (stopped === "disk-full") return "NonZeroExit";
  if (stopped === "time" || run.timeLimit) return "TimeLimit";
  if (run.outOfMemory) return "OutOfMemory";
  if (run.exitCode !== 0) return "NonZeroExit";
  return run.hasDiverged ? "Diverged" : "Success";
}

/** Creates the statement for a run's result, and signs it with the operator key. */
export async function signResult(
  {
    taskId,
    index,
    order,
    inputs,
    stopCause,
    round,
  }: Pick<LeaseRecord, "taskId" | "index" | "order" | "stopCause" | "round"> & Pick<LeaseSecrets, "inputs">,
  run: EndedRun,
  delivery: Pick<ResultBundle, "digest" | "size">,
  { account, deployment }: { readonly account: PrivateKeyAccount; readonly deployment: Deployment },
): Promise<SignedResult> {
  const statement: ResultStatement = {
    taskId,
    index,
    outcome: outcomeOf(run, stopCause),
    exitCode: run.exitCode,
    startedAt: run.startedAt,
    endedAt: run.endedAt,
    image: run.imageDigest,
    spec: (round ?? order).specDigest,
    inputs: inputs ?? zeroHash,
    delivery: delivery.digest,
  };
  const typedData = resultTypedData(deployment, statement) as Parameters<typeof account.signTypedData>[0];
  const signature: Hex = await account.signTypedData(typedData);
  return { statement, signature, deliveryBytes: delivery.size };
}
