import { type Run, readableRuns } from "@dekuper/client";
import type { Hex } from "viem";
import type { Session } from "../session.ts";
import { isOfThisFolder } from "./project.ts";

/**
 * Finds the run that a name or an id surely means, from this machine's records and the contracts' state. So `stop --now` need
 * not wait for logs on a deployment of release 0.1.0. Returns undefined if only all of the account's runs can tell.
 */
export async function findRunHere(session: Session, text: string): Promise<Run | undefined> {
  const isId = (taskId: Hex) => /^0x[0-9a-f]{8}/i.test(text) && taskId.startsWith(text.toLowerCase());
  const meant = (await readableRuns(session.runs)).filter(
    ({ taskId, spec, consumer }) =>
      consumer === session.key.account.address &&
      (isId(taskId) || (spec.name === text && isOfThisFolder(session, taskId))),
  );
  const { timestamp } = await session.market.head();
  const states = await Promise.all(
    meant.map(({ leases }) =>
      Promise.all(leases.map(({ taskId, index }) => session.market.lease(taskId, index))),
    ),
  );
  const running = meant.filter((_, at) => states[at]?.some((lease) => (lease?.endsAt ?? 0) > timestamp));
  return running.length === 1 ? running[0] : undefined;
}
