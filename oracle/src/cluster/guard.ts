import { DekuperError } from "@dekuper/protocol";
import { AgentRefusal } from "./agents/agent-request.ts";
import { asDekuperError } from "./api/api-errors.ts";

/** The HTTP status with which the agent rejects a chunk whose bytes do not match its digest. */
const CORRUPT_CHUNK_STATUS = 422;

/**
 * Runs `work`, and converts API server and agent errors to `ClusterDriver` errors. `action` follows "refused to" in the
 * message.
 */
export async function withDriverErrors<T>(action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof AgentRefusal && error.status < 500)
      throw new DekuperError(
        error.status === CORRUPT_CHUNK_STATUS ? "BLOB_CORRUPT" : "CLUSTER_REFUSED",
        `The agent in the pod refused to ${action}: ${error.message}`,
        { cause: error },
      );
    throw asDekuperError(error, action);
  }
}
