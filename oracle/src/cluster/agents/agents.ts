/**
 * The daemon's connections to the agents, which run in every worker pod and start its command.
 *
 * Each agent is reached through a Kubernetes exec stream, so the daemon needs access only to the API server. Where pod IP
 * addresses are reachable, chunks and interactive sessions take that faster route. Connections are tracked by pod UID, so
 * a replacement pod never inherits the state of its predecessor.
 */

import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../base/clock.ts";
import { openExec } from "../api/exec.ts";
import type { KubernetesApi, PodJson } from "../api/kubernetes-api.ts";
import type { KubernetesDriverOptions } from "../driver-options.ts";
import { names } from "../objects/names.ts";
import type { LeaseObjects } from "../workers/observe.ts";
import { hasRunningAgent, isStarting, rankOf } from "../workers/pods.ts";
import { AgentConnection } from "./agent-link.ts";
import type { AgentState } from "./agent-state.ts";
import { DirectPodRoute, type PodNetworkState, wasRecentlyUnreachable } from "./direct-route.ts";
import { connectToStartingPod } from "./early-link.ts";
import { AGENT_PATH } from "./environment.ts";
import { SessionConnection } from "./session-link.ts";

interface TrackedAgent {
  readonly namespace: string;
  readonly rank: number;
  readonly link: AgentConnection;
  readonly sessions: SessionConnection;
}

/** Maximum time to wait for the first state of new agents. */
const FIRST_STATE_TIMEOUT_MS = 2_000;

/** Maintains a connection to the agent in each running pod. */
export class AgentConnections {
  private readonly api: KubernetesApi;
  private readonly isDirect: boolean;
  private readonly holdsEvicted: boolean;
  private readonly network: PodNetworkState = {};
  private readonly onChange: (namespace: string) => void;
  private readonly followed = new Map<string, TrackedAgent>();
  /** Aborts the attempts to connect to a pod that is still starting. Keyed by pod UID. */
  private readonly awaited = new Map<string, AbortController>();

  /**
   * `onChange` is called when the state of an agent in a namespace changes, or its connection breaks.
   */
  constructor(
    api: KubernetesApi,
    onChange: (namespace: string) => void,
    { isDirect = true, holdsEvicted = true }: Pick<KubernetesDriverOptions, "isDirect" | "holdsEvicted"> = {},
  ) {
    this.holdsEvicted = holdsEvicted;
    this.api = api;
    this.isDirect = isDirect;
    this.onChange = onChange;
  }

  /** Whether the daemon can connect to pod IP addresses. False for a few minutes after a pod failed to answer. */
  get reachesPods(): boolean {
    return this.isDirect && !wasRecentlyUnreachable(this.network);
  }

  /** Connects to the agents of all leases. For single-worker leases, it starts trying before the kubelet reports the pod. */
  followAll(leases: readonly LeaseObjects[]): void {
    this.follow(leases.flatMap(({ pods }) => pods));
    const starting = leases
      .flatMap(({ job, pods }) => (job?.spec?.completions === 1 ? pods : []))
      .filter((pod) => rankOf(pod) === 0 && isStarting(pod));
    const uids = new Set(starting.map(uidOf));
    for (const [uid, tries] of this.awaited) {
      if (uids.has(uid)) continue;
      this.awaited.delete(uid);
      tries.abort();
    }
    for (const pod of starting) if (!this.awaited.has(uidOf(pod))) void this.reachEarly(pod);
  }

  /** Connects to the agents in these pods, and disconnects from all other agents, in one namespace or in all. */
  follow(pods: readonly PodJson[], only?: string): void {
    const live = new Set(pods.filter((pod) => hasRunningAgent(pod) || isStarting(pod)).map(uidOf));
    for (const [uid, { namespace, link, sessions }] of this.followed) {
      if (live.has(uid) || (only !== undefined && only !== namespace)) continue;
      this.followed.delete(uid);
      void link.stop();
      void sessions.stop();
    }
    for (const pod of pods.filter(hasRunningAgent)) {
      const known = this.linkTo(uidOf(pod));
      if (known?.isEarly === false) continue;
      const link = known ?? this.add(pod, this.connect(pod));
      const address = pod.status?.podIP;
      if (this.isDirect && address !== undefined) link.direct = new DirectPodRoute(address, this.network);
      link.isEarly = false;
    }
  }

  /** Call this before deleting a lease's pods, because an agent keeps running after SIGTERM while the daemon is connected. */
  disconnect(namespace: string): void {
    this.follow([], namespace);
  }

  /** Tells whether a command has run in a pod, and its agent is connected. */
  holdsWork(podUid: string): boolean {
    const link = this.linkTo(podUid);
    return link?.isConnected === true && (link.state?.attempt ?? 0) > 0;
  }

  /** Waits until each agent has reported its state or failed to answer, at most two seconds. */
  async heard(): Promise<void> {
    const tries = [...this.followed.values()].map(({ link }) => link.firstTry);
    await Promise.race([Promise.all(tries), sleep(FIRST_STATE_TIMEOUT_MS, undefined, { ref: false })]);
  }

  linkTo(podUid: string): AgentConnection | undefined {
    return this.followed.get(podUid)?.link;
  }

  /** Returns the connection to a worker's agent, if it is currently open. */
  connected(namespace: string, rank: number): AgentConnection | undefined {
    for (const { link, ...one } of this.followed.values())
      if (one.namespace === namespace && one.rank === rank && link.isConnected && !link.isEarly) return link;
    return undefined;
  }

  /** Returns a worker's separate connection for shell and port-forwarding sessions. */
  sessionsOf(link: AgentConnection): SessionConnection | undefined {
    return [...this.followed.values()].find((one) => one.link === link)?.sessions;
  }

  readonly stateOf = (podUid: string): AgentState | undefined => this.linkTo(podUid)?.state;

  async stop(): Promise<void> {
    const links = [...this.followed.values()];
    this.followed.clear();
    for (const tries of this.awaited.values()) tries.abort();
    await Promise.all(links.flatMap(({ link, sessions }) => [link.stop(), sessions.stop()]));
  }

  /**
   * Connects to a starting pod. The connection is tracked only once the agent answers, so failures do not mark the worker
   * lost.
   */
  private async reachEarly(pod: PodJson): Promise<void> {
    const tries = new AbortController();
    this.awaited.set(uidOf(pod), tries);
    const link = await connectToStartingPod(() => this.connect(pod), systemClock, tries.signal);
    if (link === undefined) return;
    if (tries.signal.aborted || this.followed.has(uidOf(pod))) return link.stop();
    this.add(pod, link).isEarly = true;
    this.onChange(pod.metadata?.namespace ?? "");
  }

  private connect(pod: PodJson): AgentConnection {
    const namespace = pod.metadata?.namespace ?? "";
    return new AgentConnection(this.execInto(pod), () => this.onChange(namespace), {
      holdsEvicted: this.holdsEvicted,
    });
  }

  private add(pod: PodJson, link: AgentConnection): AgentConnection {
    const open = this.execInto(pod);
    const sessions = new SessionConnection(
      async (signal) => (await link.direct?.tunnel(link, signal)) ?? open(signal),
    );
    const namespace = pod.metadata?.namespace ?? "";
    this.followed.set(uidOf(pod), { namespace, rank: rankOf(pod), link, sessions });
    return link;
  }

  private execInto({ metadata }: PodJson): (signal: AbortSignal) => Promise<Duplex> {
    const target = {
      namespace: metadata?.namespace ?? "",
      pod: metadata?.name ?? "",
      container: names.helper,
    };
    return (signal) => openExec(this.api, target, [AGENT_PATH, "connect"], signal);
  }
}

const uidOf = ({ metadata }: PodJson): string => metadata?.uid ?? "";
