import type { TaskGroup } from "@dekuper/protocol";
import { DekuperError, type Member } from "@dekuper/protocol";

/**
 * Returns a consumer's list of a group's leases in the order of the seats, without the lease's own. Throws
 * `MESSAGE_INVALID` if it names a seat twice, or one that the group lacks.
 */
export function otherSeatsOf({ seat, seats }: TaskGroup, members: readonly Member[]): readonly Member[] {
  const sorted = members.toSorted((one, other) => one.site - other.site);
  const wrong = sorted.find(({ site }, at) => site >= seats.length || site === sorted[at - 1]?.site);
  if (wrong !== undefined)
    throw new DekuperError(
      "MESSAGE_INVALID",
      `The members name seat ${wrong.site}, but may name only seats 0 to ${seats.length - 1}, and each once.`,
    );
  return sorted.filter(({ site }) => site !== seat);
}
