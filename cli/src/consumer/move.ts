import { type HiredLease, moveWords, providersOf, type Run } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { type Address, isAddress } from "viem";
import { checksummed } from "../arguments.ts";
import { formatBytes, formatCost, formatSeconds } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Handler } from "../run.ts";
import { findRun, handleOf } from "../running/find-run.ts";
import { moveElsewhere } from "../running/move.ts";
import { isRunning } from "../running/namesakes.ts";
import { notesOf } from "../running/run-notes.ts";
import type { Session } from "../session.ts";

/** `dekuper move RUN` */
export const move: Handler<{ from?: string; to?: string }> = async (context, [text = ""], options) => {
  const session = await context.session();
  const { token } = session;
  const found = await findRun(session, text);
  const { taskId } = found;
  const name = await handleOf(session, found);
  if (!isRunning(session, found))
    throw new DekuperError("WRONG_STATE", `${name} has ended.`, {
      hint: `\`dekuper show ${name}\` says how, and whether it can go on.`,
    });
  const [run, { file }] = [await session.runs.load(taskId), notesOf(session, taskId)];
  if (run === undefined || file === undefined)
    throw new DekuperError("NOT_FOUND", `This machine does not know the task file of ${name}.`, {
      hint: "Move it on the machine that started it. Or stop it, and go on with `dekuper run TASK --resume`.",
    });
  const site = siteOf(run, options.from);
  const old = run.leases[site] as HiredLease;
  const stages = { saving: 0, started: 0 };
  const moved = await moveElsewhere(context, {
    ...{ run, site, file },
    to: options.to === undefined ? undefined : await nodeCalled(session, options.to),
    confirmProvider: async ({ provider, ratePerHour }) => {
      const prices = `${formatCost(ratePerHour, token)} an hour instead of ${formatCost(old.ratePerHour, token)}`;
      if (!context.out.isInteractive) return;
      context.progress.clear();
      context.out.note(`${provider} costs ${prices}.`);
      await context.confirm("Move there? The command starts again from what it saves.");
    },
    onStage: (stage) => {
      stages[stage] = Date.now();
    },
  });
  const {
    node,
    provider,
    ratePerHour,
    checkpoint,
    output,
    restoredBytes = 0,
  } = moved.leases[site] as HiredLease;
  const pauseSeconds = (stages.started - stages.saving) / 1000;
  const bytes = (checkpoint ?? output) === undefined ? 0 : restoredBytes;
  return {
    json: {
      taskId,
      name: found.name,
      site,
      from: { node: old.node, provider: old.provider },
      node,
      provider,
      ratePerHour,
      bytes,
      pauseSeconds,
    },
    print: (out) => {
      out.paragraph(moveWords(moved, site));
      printFields(out, [
        ["state", bytes > 0 ? formatBytes(bytes) : undefined],
        [
          "pause",
          pauseSeconds > 0
            ? `${formatSeconds(Math.ceil(pauseSeconds))}, plus the time in which your script starts`
            : undefined,
        ],
        ["price", `${formatCost(ratePerHour, token)} an hour`],
      ]);
      out.next(`dekuper logs ${name} -f`, `dekuper show ${name}`);
    },
  };
};

const isSame = (one: string | undefined, other: string): boolean =>
  one?.toLowerCase() === other.toLowerCase();

function siteOf(run: Run, from: string | undefined): number {
  const [site, other] = run.leases.flatMap(({ node, provider }, at) =>
    from === undefined || isSame(node, from) || isSame(provider, from) ? at : [],
  );
  if (site !== undefined && other === undefined) return site;
  const got = from === undefined ? "" : `--from: got ${JSON.stringify(from)}. `;
  throw new DekuperError("USAGE", `${got}The run is at ${providersOf(run)}.`, {
    hint: "Name the one to leave with --from, by its name or its address.",
  });
}

/** Anybody can take any name, so a name counts only if one node has it. */
async function nodeCalled({ market }: Session, text: string): Promise<Address> {
  if (isAddress(text, { strict: false })) return checksummed(text, "--to");
  const [node, other] = (await market.allNodes()).filter(
    ({ offer, isRetired }) => !isRetired && isSame(offer?.name, text),
  );
  if (node !== undefined && other === undefined) return node.address;
  throw new DekuperError(
    "USAGE",
    `--to: ${node ? "several providers are" : "no provider is"} called ${JSON.stringify(text)}.`,
    {
      hint: "`dekuper plan TASK` shows their names and addresses.",
    },
  );
}
