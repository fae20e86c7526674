import type { PublicClient } from "viem";
import { taskRegistryAbi } from "../abi/taskRegistry.ts";
import type { Deployment } from "./deployment.ts";
import { rpcFaultOf } from "./rpc-faults.ts";

/** Reads the revision of the deployed contracts. The contracts of Dekuper 0.1.0 are revision 1. Throws viem's errors. */
export async function readRevision(
  client: Pick<PublicClient, "readContract">,
  { taskRegistry }: Pick<Deployment, "taskRegistry">,
): Promise<number> {
  try {
    return Number(
      await client.readContract({ address: taskRegistry, abi: taskRegistryAbi, functionName: "REVISION" }),
    );
  } catch (error) {
    if (rpcFaultOf(error) === "reverted") return 1;
    throw error;
  }
}
