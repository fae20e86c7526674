import type { AnswerOf, RequestOf } from "@dekuper/protocol";
import { endedBecause, LEAD_SEAT, LEAD_TIMEOUT_SECONDS, type TaskGroup } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Pod, Site } from "../pod.ts";
import { Provider } from "../provider.ts";

/** So few that a group spreads over several providers. */
const SLOTS = 2;
/** How long a prepared order keeps its slot, in seconds. */
const RESERVATION_SECONDS = 45;
const FINAL_REASONS = ["requested", "replaced", "idle", "lead-ended", "member-ended"];
const BUSY = { refused: { reason: "busy" } };

/** Tells whether a lead's commands have ended for good, after `oracle/src/peers/mesh/replica-end.ts`. */
export function hasEndedForGood({ isOver, left, stopped }: Pod): boolean {
  if (!isOver) return false;
  if (stopped !== undefined) return stopped.why === undefined || FINAL_REASONS.includes(stopped.why.reason);
  return left === undefined || left.reason === "no-key";
}

/** A provider with little room, whose replicas follow their lead as in `oracle/src/peers/mesh/group-watch.ts`. */
export class GroupProvider extends Provider {
  readonly groups = new Map<Pod, TaskGroup>();
  readonly #peers: readonly GroupProvider[];
  /** Both in Unix time. */
  readonly #preparedAt = new Map<Pod, number>();
  readonly #leadMissingSince = new Map<Pod, number>();

  constructor(
    around: Pick<Site, "world" | "chain" | "observer">,
    peers: readonly GroupProvider[],
    ratePerHour: bigint,
  ) {
    super(around, peers.length + 1, ratePerHour);
    this.#peers = peers;
  }

  override offer(): AnswerOf<"offer"> {
    return this.#tenants().length < SLOTS ? super.offer() : BUSY;
  }

  override prepare(request: RequestOf<"prepare">, consumer: Address): AnswerOf<"prepare"> {
    const [tenants, taskId] = [this.#tenants(), this.taskIdOf(request, consumer)];
    if (tenants.length >= SLOTS && !tenants.some((pod) => pod.taskId === taskId)) return BUSY;
    const answer = super.prepare(request, consumer);
    const pod = this.pods.get(taskId);
    if (pod === undefined || "refused" in answer) return answer;
    this.groups.set(pod, request.envelope.group as TaskGroup);
    this.#preparedAt.set(pod, this.world.now);
    return answer;
  }

  override advance(): void {
    for (const [pod, { seat }] of this.groups)
      if (seat !== LEAD_SEAT && pod.round !== undefined && !pod.isOver) this.#followLead(pod);
    super.advance();
  }

  #followLead(pod: Pod): void {
    const { world, chain } = this;
    const member = pod.members.find(({ site }) => site === LEAD_SEAT);
    const peer = this.#peers.find(({ address }) => address === member?.node);
    const isLinked = peer === this || (peer?.state === "up" && this.state === "up");
    const lead = member && isLinked ? peer?.pods.get(member.taskId) : undefined;
    const isThere = lead?.lease !== undefined && chain.isPaid(lead.lease) && !lead.isOver;
    const since = isThere ? world.now : (this.#leadMissingSince.get(pod) ?? world.now);
    this.#leadMissingSince.set(pod, since);
    const isLost = world.now >= since + LEAD_TIMEOUT_SECONDS;
    const reason = lead && hasEndedForGood(lead) ? "lead-ended" : isLost ? "lead-lost" : undefined;
    if (reason === undefined || pod.stopped !== undefined) return;
    pod.stopped = { why: endedBecause(reason, "node") };
    world.reached.add(`node stops for ${reason}`);
  }

  #tenants(): Pod[] {
    return [...this.#preparedAt].flatMap(([pod, at]) =>
      (pod.lease ? !pod.isOver : this.world.now < at + RESERVATION_SECONDS) ? pod : [],
    );
  }
}
