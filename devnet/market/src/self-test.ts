/** Reads the self-test of a provider with real GPUs. Its result is shown, but never fails the market's start. */
import type { NodeStatus } from "@dekuper/node";

export const statusAt = async (url: string): Promise<NodeStatus> =>
  (await (await fetch(`${url}/status`)).json()) as NodeStatus;

export const hasFailedTest = (status: NodeStatus): boolean =>
  status.problems.some(({ reason }) => reason === "test-failed");

/** Returns a line for each reason why the node does not sell, or withholds GPUs. */
export const findingsOf = ({ problems, gpuWarnings }: NodeStatus): string[] =>
  [...problems, ...gpuWarnings].map(({ words, hint }) => `${words}. ${hint}`);
