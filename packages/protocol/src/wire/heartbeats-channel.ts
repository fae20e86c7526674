import { z } from "zod";
import { address } from "../base/codecs.ts";

/** Maximum number of nodes in one `heartbeats` request. */
export const MAX_ASKED_HEARTBEATS = 32;

/**
 * Asks a node for the latest heartbeats that it has received from these nodes, with their gossipsub
 * signatures.
 */
export const heartbeatsChannel = {
  caller: "anybody",
  request: z.object({ nodes: z.array(address).max(MAX_ASKED_HEARTBEATS) }),
  answer: z.object({
    heartbeats: z
      .array(
        z.object({ data: z.base64(), sequenceNumber: z.string().regex(/^\d{1,20}$/), signature: z.base64() }),
      )
      .max(MAX_ASKED_HEARTBEATS),
  }),
} as const;
