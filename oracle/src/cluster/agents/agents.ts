import { setTimeout as sleep } from "node:timers/promises";
import { openExec } from "../api/exec.ts";
import type { KubernetesApi, WirePod } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";
import { hasAgent, rankOf } from "../workers/pods.ts";
import { AgentLink } from "./agent-link.ts";
import type { AgentState } from "./agent-state.ts";
import { DirectWay, isSilent, type PodNetwork } from "./direct-way.ts";
import { AGENT } from "./environment.ts";
import { SessionLink } from "./session-link.ts";

interface Followed {
  readonly namespace: string;
  readonly rank: number;
  readonly link: AgentLink;
  readonly sessions: SessionLink;
}

/** Maximum time to wait for the first state of new agents. */
const FIRST_TRY_MS = 2_000;

/** Keeps a connection to the agent in each pod that runs. */
export class Agents {
  private readonly api: KubernetesApi;
  private readonly isDirect: boolean;
  private readonly network: PodNetwork = {};
  private readonly onChange: (namespace: string) => void;
  private readonly followed = new Map<string, Followed>();

  /**
   * `onChange` is called when the state of an agent in a namespace changes, or its connection breaks.
   * `isDirect`: parts may use TCP.
   */
  constructor(api: KubernetesApi, onChange: (namespace: string) => void, isDirect = true) {
    this.api = api;
    this.isDirect = isDirect;
    this.onChange = onChange;
  }

  /** False for some minutes after a pod's address did not answer. */
  get reachesPods(): boolean {
    return this.isDirect && !isSilent(this.network);
  }

  /** Connects to the agents in these pods, and disconnects from all other agents, in one namespace or in all. */
  follow(pods: readonly WirePod[], only?: string): void {
    const running = new Map(pods.filter(hasAgent).map((pod) => [pod.metadata?.uid ?? "", pod]));
    for (const [uid, { namespace, link, sessions }] of this.followed) {
      if (running.has(uid) || (only !== undefined && only !== namespace)) continue;
      this.followed.delete(uid);
      void link.stop();
      void sessions.stop();
    }
    for (const [uid, pod] of running) {
      if (this.followed.has(uid)) continue;
      const { namespace = "", name = "" } = pod.metadata ?? {};
      const target = { namespace, pod: name, container: names.helper };
      const open = (signal: AbortSignal) => openExec(this.api, target, [AGENT, "connect"], signal);
      const link = new AgentLink(open, () => this.onChange(namespace));
      const address = pod.status?.podIP;
      if (this.isDirect && address !== undefined) link.direct = new DirectWay(address, this.network);
      const sessions = new SessionLink(
        async (signal) => (await link.direct?.tunnel(link, signal)) ?? open(signal),
      );
      this.followed.set(uid, { namespace, rank: rankOf(pod), link, sessions });
    }
  }

  /** Waits until each agent has reported its state or failed to answer, at most two seconds. */
  async heard(): Promise<void> {
    const tries = [...this.followed.values()].map(({ link }) => link.firstTry);
    await Promise.race([Promise.all(tries), sleep(FIRST_TRY_MS, undefined, { ref: false })]);
  }

  linkTo(podUid: string): AgentLink | undefined {
    return this.followed.get(podUid)?.link;
  }

  /** Returns the link to a worker if its agent is connected now. */
  connected(namespace: string, rank: number): AgentLink | undefined {
    for (const one of this.followed.values())
      if (one.namespace === namespace && one.rank === rank && one.link.isConnected) return one.link;
    return undefined;
  }

  /** Returns the separate connection for sessions with a worker. */
  sessionsOf(link: AgentLink): SessionLink | undefined {
    return [...this.followed.values()].find((one) => one.link === link)?.sessions;
  }

  readonly stateOf = (podUid: string): AgentState | undefined => this.linkTo(podUid)?.state;

  async stop(): Promise<void> {
    const links = [...this.followed.values()];
    this.followed.clear();
    await Promise.all(links.flatMap(({ link, sessions }) => [link.stop(), sessions.stop()]));
  }
}
