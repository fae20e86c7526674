/**
 * Holds each new worker until its network policy is in force. On k3s and EKS a pod starts with an open network, and
 * Kubernetes does not report when that ends. So the agent runs nothing from the task's image until it has failed to reach
 * a canary that was listening both before and after the attempt.
 */

import { stringify } from "node:querystring";
import { z } from "zod";
import type { Clock } from "../../base/clock.ts";
import type { AgentCaller } from "../agents/agent-request.ts";
import type { AgentState } from "../agents/agent-state.ts";
import type { PodJson } from "../api/kubernetes-api.ts";
import { awaitsPolicyAtStart, type PolicyGateMode } from "../objects/pod.ts";
import type { Canaries } from "./canaries.ts";
import { isLive, isStarting } from "./pods.ts";

export interface PolicyGateDeps {
  readonly linkTo: (
    podUid: string,
  ) => (AgentCaller & { readonly state?: AgentState | undefined }) | undefined;
  readonly canaries: Pick<Canaries, "on">;
  readonly clock: Pick<Clock, "now" | "sleep">;
  readonly mode: PolicyGateMode;
  readonly isOwn: (pod: PodJson) => boolean;
}

/** How long a worker may wait for its policy before that counts as a problem. */
export const POLICY_TIMEOUT_MS = 30_000;
/** The same while its canary is starting without an error. A slow machine may have many other pods to start first. */
export const CANARY_TIMEOUT_MS = 600_000;
const RETRY_DELAY_MS = { whileOpen: 100, afterProblem: 1_000 };
const REQUEST_TIMEOUT_MS = 10_000;

const answerSchema = z.object({ reached: z.boolean() });

interface HeldWorker {
  /** Moves up once the canary has started or failed. */
  overdueAt: number;
  readonly gone: AbortController;
  cause: string;
}

export class PolicyGate {
  private readonly deps: PolicyGateDeps;
  /** Both are keyed by pod UID. */
  private readonly held = new Map<string, HeldWorker>();
  private readonly expected = new Set<string>();

  constructor(deps: PolicyGateDeps) {
    this.deps = deps;
  }

  /** Starts testing those of the pods whose agents wait. */
  tend(pods: readonly PodJson[]): void {
    const { linkTo, canaries, clock, isOwn } = this.deps;
    for (const pod of pods.filter((one) => isLive(one) && awaitsPolicyAtStart(one) && isOwn(one))) {
      const [uid = "", machine = ""] = [pod.metadata?.uid, pod.spec?.nodeName];
      if (isStarting(pod) && !this.expected.has(uid)) {
        this.expected.add(uid);
        void canaries.on(machine); // It starts beside the worker. `hold` asks again, and reports a failure.
      }
      if (!linkTo(uid)?.state?.awaitsPolicy || this.held.has(uid)) continue;
      const worker = {
        overdueAt: clock.now() + CANARY_TIMEOUT_MS,
        gone: new AbortController(),
        cause: "the canary pod has not started",
      };
      this.held.set(uid, worker);
      void this.hold(uid, machine, worker);
    }
  }

  /** Forgets all other pods. */
  keep(podUids: ReadonlySet<string>): void {
    for (const uid of this.expected) if (!podUids.has(uid)) this.expected.delete(uid);
    for (const [uid, { gone }] of this.held) if (!podUids.has(uid) && this.held.delete(uid)) gone.abort();
  }

  /** Returns why a worker has been held for too long, as part of a sentence. */
  problemOf(podUid: string): string | undefined {
    const worker = this.held.get(podUid);
    return worker !== undefined && this.isOverdue(worker) ? worker.cause : undefined;
  }

  private isOverdue({ overdueAt }: HeldWorker): boolean {
    return this.deps.clock.now() >= overdueAt;
  }

  private async hold(uid: string, machine: string, worker: HeldWorker): Promise<void> {
    const { linkTo, canaries, clock, mode } = this.deps;
    const { signal } = worker.gone;
    for (let link = linkTo(uid); link?.state?.awaitsPolicy && !signal.aborted; link = linkTo(uid)) {
      try {
        const canary = await canaries.on(machine).finally(() => {
          worker.overdueAt = Math.min(worker.overdueAt, clock.now() + POLICY_TIMEOUT_MS);
        });
        const until = AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
        const query = stringify({ address: canary.addresses });
        const { reached } = answerSchema.parse(
          await link.ask({ method: "GET", path: `/canary?${query}` }, until),
        );
        if (!reached || (mode === "lenient" && this.isOverdue(worker))) {
          await canary.confirm();
          await link.ask({ method: "POST", path: "/isolated" }, until);
        } else worker.cause = "it can still reach a pod outside its task";
        await clock.sleep(RETRY_DELAY_MS[this.isOverdue(worker) ? "afterProblem" : "whileOpen"], signal);
      } catch (error) {
        worker.cause = error instanceof Error ? error.message : String(error);
        await clock.sleep(RETRY_DELAY_MS.afterProblem, signal);
      }
    }
    if (this.held.get(uid) === worker) this.held.delete(uid);
  }
}
