import type { AnswerOf, RequestOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { Provider } from "../provider.ts";

/** How long a prepared order keeps the machine, in seconds. */
const RESERVATION_SECONDS = 45;
const BUSY = { refused: { reason: "busy" } };

/** A provider with one machine, so that jobs have to wait. */
export class SmallProvider extends Provider {
  #tenant: { readonly taskId: Hex; readonly preparedAt: number } | undefined;

  override offer(): AnswerOf<"offer"> {
    return this.isFree() ? super.offer() : BUSY;
  }

  override prepare(request: RequestOf<"prepare">, consumer: Address): AnswerOf<"prepare"> {
    const taskId = this.taskIdOf(request, consumer);
    if (!this.isFree() && this.#tenant?.taskId !== taskId) return BUSY;
    const answer = super.prepare(request, consumer);
    if (!("refused" in answer)) this.#tenant = { taskId, preparedAt: this.world.now };
    return answer;
  }

  isFree(): boolean {
    if (this.#tenant === undefined) return true;
    const lease = this.pods.get(this.#tenant.taskId)?.lease;
    return lease ? lease.stage === "over" : this.world.now >= this.#tenant.preparedAt + RESERVATION_SECONDS;
  }
}
