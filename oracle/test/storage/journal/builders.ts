import { envelopeOf } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { EndedRun, LeaseRecord, SignedResult } from "../../../src/storage/journal/leases.ts";
import { aTaskSpec } from "../../task-spec.ts";

export const bytes32 = (fill: number): Hex => `0x${fill.toString(16).padStart(2, "0").repeat(32)}`;
export const address = (fill: number): Hex => `0x${fill.toString(16).padStart(2, "0").repeat(20)}`;

const envelope = envelopeOf(aTaskSpec());

/** What a consumer had prepared. */
export const aLease = (
  change: Partial<Pick<LeaseRecord, "taskId" | "index" | "consumer">> = {},
): Pick<LeaseRecord, "taskId" | "index" | "consumer" | "order" | "envelope"> => ({
  taskId: bytes32(2),
  index: 0,
  consumer: address(3),
  order: { specDigest: bytes32(8), label: bytes32(9), duration: 660, prepaid: 660 },
  envelope,
  ...change,
});

export const aRun: EndedRun = {
  exitCode: 0,
  outOfMemory: false,
  timeLimit: false,
  imageDigest: bytes32(4),
  startedAt: 1_000,
  endedAt: 1_060,
  workers: ["ended"],
};

export const aResult = (delivery = bytes32(7)): SignedResult => ({
  statement: {
    taskId: bytes32(2),
    index: 0,
    outcome: "Success",
    exitCode: 0,
    startedAt: 1_000,
    endedAt: 1_060,
    image: bytes32(4),
    spec: bytes32(8),
    inputs: bytes32(9),
    delivery,
  },
  signature: `0x${"11".repeat(65)}`,
  deliveryBytes: 4_096,
});
