import { type DateRangeFlags, readDateRange } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { plural } from "../../output/format.ts";
import { loadDaemon } from "./daemon.ts";
import { loadOwnNode } from "./own-node.ts";
import { printDaemonStatus } from "./status.ts";

const SECONDS_PER_WEEK = 7 * 86_400;

/** The text for each outcome of a price request. It follows a count, as in `6 needed more memory`. */
const OUTCOME_DESCRIPTIONS: Readonly<Record<string, string>> = {
  offered: "did not order at your price",
  busy: "came while the machines were in use",
  "gpu-memory": "needed more GPU memory",
  "gpu-model": "needed another GPU model",
  gpus: "needed more GPUs in one machine",
  vcpus: "needed more vCPUs",
  memory: "needed more memory",
  storage: "needed more disk",
  disk: "needed a larger disk for the node's state folder",
  "disk-reserved": "came while the node's disk was reserved",
  workers: "needed more machines",
  capability: "needed GPUs of another compute capability",
  cuda: "needed a newer CUDA",
  "image-unfit": "had a PyTorch image that cannot use these GPUs",
  interconnect: "needed RDMA",
  "whole-machine": "wanted RDMA for a part of a machine",
  isolation: "needed stronger isolation",
  network: "needed hosts that `internet` does not allow",
  "image-host": "had an image from outside `imageHosts`",
  "too-long": "needed longer than `maxDuration`",
  "not-served": "came from accounts outside `consumers`",
  "not-member": "came from accounts outside the lab",
  "not-endorsed": "came while the lab's founder did not endorse the node",
  "no-links": "needed links to other providers",
  "pod-refused": "had a pod that did not start",
  balance: "had too little money",
  draining: "came during a drain",
  "no-gas": "needed more gas than the node had (its log names the amount)",
  "disk-full": "came while the node's disk was full",
  untested: "came while the node tested its cluster",
  "test-failed": "came while the cluster failed its test",
};

/** Summarizes the outcomes of price requests, as in `Took 31 of 40 requests; 6 did not order at your price.` */
export function describeRequestOutcomes(
  requests: readonly { readonly outcome: string; readonly count: number }[],
): string {
  const total = requests.reduce((sum, { count }) => sum + count, 0);
  if (total === 0) return "Nobody has asked this node for a price.";
  const taken = requests.find(({ outcome }) => outcome === "taken")?.count ?? 0;
  const lost = requests
    .filter(({ outcome }) => outcome !== "taken")
    .map(({ outcome, count }) => `${count} ${OUTCOME_DESCRIPTIONS[outcome] ?? `got the refusal ${outcome}`}`);
  return `Took ${taken} of ${plural(total, "request")}${lost.length > 0 ? `; ${lost.join(", ")}` : ""}.`;
}

/** `dekuper node why`: shows how many price requests became orders, and why the others did not. */
export const why: Handler<DateRangeFlags & { config: string }> = async (context, _, options) => {
  const { readRequests } = await loadDaemon();
  const days = readDateRange(options);
  const { until = Math.ceil(Date.now() / 1000) + 1, from = until - SECONDS_PER_WEEK } = days;
  const node = await loadOwnNode(context, options.config);
  const requests = readRequests(node.config.stateDir, { from, until });
  const status = await node.status();
  return {
    json: { from, until, requests, problems: status?.problems ?? null },
    print: (out) => {
      const dayOf = (time: number) => new Date(time * 1000).toISOString().slice(0, 10);
      printDaemonStatus(out, node, status, [
        ["days", `${dayOf(from)} to ${dayOf(until - 1)}`],
        ["requests", describeRequestOutcomes(requests)],
        [
          "not counted",
          "Consumers do not ask if your offer shows that it does not fit, or costs more than they allow.",
        ],
      ]);
      out.next("dekuper node status all");
    },
  };
};
