import type { AnswerOf, Member } from "@dekuper/protocol";
import type { ReplicaEnd } from "./replica-end.ts";

/** What a node knows about another lease of the same run or group. */
export interface MeshPeer {
  readonly member: Member;
  /** The peer's relay addresses, token and public key. Undefined until its node has answered. */
  route?: Pick<AnswerOf<"link">, "key" | "door" | "token">;
  /** Whether the peer's lease was being paid for at the last chain read. */
  isPaid?: boolean | undefined;
  hasFinished?: boolean;
  /** In a group, how the peer's commands have ended. */
  end?: ReplicaEnd | undefined;
  /** When to check this peer next, in Unix seconds. */
  dueAt: number;
}

/** How often to recheck a peer, whose lease may have ended or whose relay may have a new address. */
export const PEER_RECHECK_SECONDS = 30;
/** How long to wait after a failure before trying again. */
export const RETRY_SECONDS = 2;
