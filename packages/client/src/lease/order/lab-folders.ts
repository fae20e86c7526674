/** Reads which folders a lab's workstations share, and asks them for the paths that a task names. */

import type { LabFolders, WorkstationPaths } from "@dekuper/project/paths";
import { DekuperError, type PathFinding, sharedFolderOf } from "@dekuper/protocol";
import type { Market } from "../../chain/market.ts";
import type { MarketNode } from "../../chain/nodes.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { eligibleNodes, type NodeSource } from "./chosen-nodes.ts";

interface LabAccess {
  readonly market: NodeSource & Pick<Market, "network">;
  readonly links: Pick<PeerConnections, "ask">;
}

/** A sweep loads hundreds of tasks in a row, and should not wait for a workstation that is off each time. */
const MAX_AGE_MS = 20_000;
const REQUEST_TIMEOUT_MS = 8_000;

const recent = new WeakMap<object, { readonly until: number; readonly lab: LabFolders }>();

/** Returns undefined unless the market is a lab. */
export async function readLabFolders(access: LabAccess): Promise<LabFolders | undefined> {
  const { market, links } = access;
  if (market.network.lab === undefined) return undefined;
  const known = recent.get(market);
  if (known !== undefined && performance.now() < known.until) return known.lab;
  const { nodes, declined } = await eligibleNodes(market, "container", {}, trustOf(access));
  // A task that waited for the endorsements would otherwise run without its folders.
  if (declined.some(({ distrust }) => distrust === "unverified"))
    throw new DekuperError(
      "ENDORSEMENTS_UNREADABLE",
      "The endorsements cannot be read, so the lab's workstations are not known now.",
    );
  const sharing = nodes.filter(({ offer }) => offer?.sharedFolders?.length);
  const answers = new Map<string, Promise<WorkstationPaths[]>>();
  const silent = new Set<MarketNode>();
  const ask = async (node: MarketNode, all: readonly string[]): Promise<WorkstationPaths> => {
    const { name = "", sharedFolders: folders = [] } = node.offer ?? {};
    const paths = all.filter((path) => sharedFolderOf(path, folders));
    const found = new Map<string, PathFinding>();
    if (paths.length > 0 && !silent.has(node)) {
      const answer = await links
        .ask(node.address, "paths", { paths }, AbortSignal.timeout(REQUEST_TIMEOUT_MS))
        .catch(() => void silent.add(node)); // the plan names a workstation that has not answered
      for (const [at, path] of paths.entries()) {
        const finding = answer?.found[at];
        if (finding?.readable && sharedFolderOf(path, [finding.readable])) found.set(path, finding);
      }
    }
    return { name, folders, found };
  };
  const lab: LabFolders = {
    folders: [...new Set(sharing.flatMap(({ offer }) => offer?.sharedFolders ?? []))].sort(),
    find(paths) {
      const answer = answers.get(paths.join(":")) ?? Promise.all(sharing.map((node) => ask(node, paths)));
      answers.set(paths.join(":"), answer);
      return answer;
    },
  };
  recent.set(market, { until: performance.now() + MAX_AGE_MS, lab });
  return lab;
}
