import { homedir } from "node:os";
import { formatPathList } from "@dekuper/client/internal/runs";
import type { LocalCopy } from "@dekuper/client/node/internal/storage";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { formatBytes, plural } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import { describeUrgentVolumes } from "../../runs/expiring-volumes.ts";
import { shortRunId } from "../../runs/find-run.ts";

const totalBytes = (copies: readonly LocalCopy[]): number =>
  copies.reduce((sum, { bytes }) => sum + bytes, 0);
const formatRunNames = (copies: readonly LocalCopy[]): string =>
  formatPathList(
    copies.map((copy) => (copy.name === null ? shortRunId(copy) : `${copy.name} (${shortRunId(copy)})`)),
  );
const describeCheckpoints = (copies: readonly LocalCopy[]): string =>
  `the ${copies.length === 1 ? "checkpoint" : "checkpoints"} of ${formatRunNames(copies)}`;

/** `dekuper copies`: lists the checkpoints, inputs and logs stored on this machine. */
export const list: Handler = async (context) => {
  const { copies: kept, folder } = await context.dekuper();
  await kept.expire(() => undefined); // the table is reminder enough
  const copies = await kept.list();
  const [saved, others] = [true, false].map((has) =>
    copies.filter(({ hasCheckpoint }) => hasCheckpoint === has),
  ) as [LocalCopy[], LocalCopy[]];
  return {
    json: { folder, bytes: totalBytes(copies), copies },
    print: (out) => {
      if (copies.length === 0) return out.line("This machine keeps no copies of your runs.");
      const columns = [{ title: "CHECKPOINT OF" }, { title: "ID" }, { title: "RUN", spare: 1 }];
      const rows = saved.map((copy) => [
        copy.name ?? "-",
        shortRunId(copy),
        copy.state.replace("-", " "),
        formatBytes(copy.bytes),
      ]);
      if (rows.length > 0) {
        printTable(out, [...columns, { title: "SIZE", right: true }], rows);
        out.line();
      }
      if (others.length > 0)
        out.paragraph(
          `Logs and inputs of ${plural(others.length, rows.length > 0 ? "other run" : "run")} take ${formatBytes(totalBytes(others))}, until 30 days after the end.`,
        );
      out.paragraph(`Total: ${formatBytes(totalBytes(copies))}, in ${folder.replace(homedir(), "~")}`);
      const ended = saved.find(({ state }) => state === "done" || state === "unfinished");
      if (ended !== undefined)
        out.paragraph(
          "Checkpoints stay until you clear them. Providers keep a run for 30 days at most, and after that these are the only copies.",
        );
      out.next(
        ...(ended === undefined ? [] : [`dekuper fetch ${shortRunId(ended)} --checkpoint`]),
        ...(copies.some(({ state }) => state !== "in-use") ? ["dekuper copies clear"] : []),
      );
    },
  };
};

/** `dekuper copies clear [RUN...]`: deletes this machine's copies of ended runs. */
export const clear: Handler = async (context, texts) => {
  const { copies: kept, local } = await context.dekuper();
  const copies = await kept.list();
  const sweeps = new Map(
    (await local.list()).map(({ name, trial }) => [name, trial?.sweep] as const).toReversed(),
  );
  const isMeant = (copy: LocalCopy, text: string) =>
    copy.name === text ||
    sweeps.get(copy.name ?? "") === text ||
    shortRunId(copy) === text ||
    (/^0x[0-9a-f]{4,}/.test(text) && copy.id.startsWith(text));
  const unknown = texts.find((text) => !copies.some((copy) => isMeant(copy, text)));
  if (unknown !== undefined)
    throw new DekuperError("NOT_FOUND", `This machine keeps no copies of ${unknown}.`, {
      hint: "`dekuper copies` shows them.",
    });
  const meant = copies.filter((copy) => texts.length === 0 || texts.some((text) => isMeant(copy, text)));
  const [cleared, inUse] = [
    meant.filter(({ state }) => state !== "in-use"),
    meant.filter(({ state }) => state === "in-use"),
  ];
  if (texts.length > 0 && cleared.length === 0) await kept.clear(inUse); // throws, because the copies are in use
  const saved = cleared.filter(({ hasCheckpoint }) => hasCheckpoint);
  if (saved.length > 0)
    await context.confirm(
      `Delete ${describeCheckpoints(saved)}, with ${formatBytes(totalBytes(saved))}? There may be no other copy.`,
    );
  await kept.clear(cleared);
  return {
    json: { cleared, bytes: totalBytes(cleared), inUse },
    print: (out) => {
      const among = saved.length > 0 ? `, with ${describeCheckpoints(saved)}` : "";
      out.paragraph(
        `Deleted ${formatBytes(totalBytes(cleared))} of ${plural(cleared.length, "run")}${among}.`,
      );
      if (inUse.length > 0) out.paragraph(`In use, and kept: ${formatRunNames(inUse)}.`);
    },
  };
};

/** Smaller checkpoints are not worth a reminder. */
const MIN_REMINDED_BYTES = 2 ** 30;

/**
 * Deletes expired inputs and logs after a run, and warns of volumes that are about to expire. Checkpoints never do, so it
 * names the large ones once when they are old.
 */
export async function expireLocalCopies(
  context: CommandContext,
  answer: CommandResult,
): Promise<CommandResult> {
  const told: { retention?: string; expiring?: string } = {};
  const remind = (copies: readonly LocalCopy[]): void => {
    if (totalBytes(copies) < MIN_REMINDED_BYTES) return;
    told.retention =
      `This machine still keeps ${describeCheckpoints(copies)}, with ${formatBytes(totalBytes(copies))}. ` +
      "`dekuper copies clear RUN` frees the space.";
    context.progress.clear();
    context.out.remark(told.retention);
  };
  const { copies } = await context.dekuper();
  await copies.expire(remind).catch(() => undefined);
  const expiring = await describeUrgentVolumes(context).catch(() => undefined); // `status` still names them
  if (expiring !== undefined) {
    context.progress.clear();
    context.out.warn(expiring);
    told.expiring = expiring;
  }
  return (told.retention ?? told.expiring)
    ? { ...answer, json: { ...(answer.json as object), ...told } }
    : answer;
}
