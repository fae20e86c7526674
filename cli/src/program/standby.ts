/**
 * The standby is a background process that speeds up repeated runs on a kept machine, and the submissions of a shell loop. It
 * keeps the CLI loaded and connected, and executes the next `dekuper run` of its folder on the caller's behalf. It exits when
 * the machine is no longer kept and the loop has ended, when a command throws, or when a newer standby replaces it. Without a
 * standby, commands run in their own process.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { NodeDekuper } from "@dekuper/client/node";
import type { Hex } from "viem";
import { CommandContext, type Runtime, type StandbyState } from "../context/context.ts";
import { runtimeOf } from "../context/handler.ts";
import type { CallerProcess } from "../standby/caller.ts";
import { type StandbyEndpoint, StandbyServer } from "../standby/listener.ts";

/** How often the standby rereads the run's record and, below, how often it polls the provider. In milliseconds. */
const POLL_INTERVAL_MS = 1_000;
const PROVIDER_POLL_INTERVAL_MS = 10_000;
/** After this long without a reply from the provider, as when a laptop has slept, the connection may be dead. */
const STALE_CONNECTION_TIMEOUT_MS = 2 * PROVIDER_POLL_INTERVAL_MS;
/** How long the standby waits for the next submission of a loop, in milliseconds. */
const LOOP_TIMEOUT_MS = 15_000;

type CommandLineRunner = (
  argv: readonly string[],
  caller: CallerProcess,
  more: Partial<Runtime>,
) => Promise<number>;

/** Implements the hidden command `standby RECORD [--market NETWORK]`, which only the CLI itself starts. `RECORD` is empty for a loop. It never returns. */
export async function standBy(
  place: StandbyEndpoint,
  args: readonly string[],
  command: CommandLineRunner,
): Promise<never> {
  const [first, , network] = args;
  const held: StandbyState = first
    ? { kept: first as Hex, submittedAt: 0, scan: {} }
    : { kept: undefined, submittedAt: Date.now(), scan: {} };
  const isInLoop = (): boolean => Date.now() - held.submittedAt < LOOP_TIMEOUT_MS;
  const own = new CommandContext({ network }, { ...runtimeOf(new AbortController().signal), held });
  const opened = await own.dekuper();
  held.dekuper = opened;
  let askedAt = 0;
  const listener = new StandbyServer(place, {
    isReady: () => isInLoop() || Date.now() - askedAt < STALE_CONNECTION_TIMEOUT_MS,
    run: (argv, caller) => command(argv, caller, { standby: place, held }),
    goesOn: () => {
      askedAt = Date.now() - PROVIDER_POLL_INTERVAL_MS; // the connection works, but recheck that the machine is still kept
      // Exit after a failed command, which may have left work or locks behind. A retry then runs in its own process.
      return held.dekuper !== undefined;
    },
  });
  const isNeeded = async (dekuper: NodeDekuper): Promise<boolean> => {
    if (isInLoop()) return true;
    const kept = held.kept && (await dekuper.local.keptMachineOf(held.kept));
    if (kept === undefined) return false;
    const { consumer, lease, round } = kept;
    if (Date.now() - askedAt < PROVIDER_POLL_INTERVAL_MS) return true;
    const { node, taskId, index } = lease;
    const { links } = dekuper.account.access(consumer);
    const status = await links.ask(
      node,
      "status",
      { taskId, index },
      AbortSignal.timeout(PROVIDER_POLL_INTERVAL_MS),
    );
    askedAt = Date.now();
    return status.keepsUntil !== undefined && (status.round ?? 1) === round;
  };
  if (!(await isNeeded(opened).catch(() => false))) return process.exit();
  await own.session();
  await opened.account.listRecent();
  await listener.listen();
  for (; ; await sleep(POLL_INTERVAL_MS)) {
    const { calls, isBusy } = listener;
    if (isBusy || held.dekuper === undefined) continue;
    const stays = listener.hasAddress && (await isNeeded(held.dekuper).catch(() => false));
    if (!stays && listener.calls === calls) return process.exit();
  }
}
