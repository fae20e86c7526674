import { DekuperError } from "@dekuper/protocol";
import { AgentRefusal } from "./agents/agent-request.ts";
import { asDekuperError } from "./api/api-errors.ts";

/** HTTP status of the agent's refusal if a part's bytes do not match its name. */
const WRONG_PART = 422;

/** Turns the errors of the API server and the agents into those of `ClusterDriver`. `action` completes "refused to". */
export async function guard<T>(action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof AgentRefusal && error.status < 500)
      throw new DekuperError(
        error.status === WRONG_PART ? "BLOB_CORRUPT" : "CLUSTER_REFUSED",
        `The agent in the pod refused to ${action}: ${error.message}`,
        { cause: error },
      );
    throw asDekuperError(error, action);
  }
}
