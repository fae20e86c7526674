import { homedir } from "node:os";
import type { RunOverview } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import type { LocalCopy } from "@dekuper/client/node/internal/storage";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { formatBytes, formatTime, plural } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import { shortRunId } from "../../runs/find-run.ts";

const totalBytes = (copies: readonly LocalCopy[]): number =>
  copies.reduce((sum, { bytes }) => sum + bytes, 0);
const formatDay = (time: number): string => formatTime(time).slice(0, 10);
const formatRunNames = (copies: readonly LocalCopy[]): string =>
  formatPathList(
    copies.map((copy) => (copy.name === null ? shortRunId(copy) : `${copy.name} (${shortRunId(copy)})`)),
  );
const describeCheckpoints = (copies: readonly LocalCopy[]): string =>
  `the ${copies.length === 1 ? "checkpoint" : "checkpoints"} of ${formatRunNames(copies)}`;

/** `dekuper copies`: lists the checkpoints, inputs and logs stored on this machine, and when they expire. */
export const list: Handler = async (context) => {
  const { copies: kept, folder } = await context.dekuper();
  await kept.expire(() => undefined); // no expiry warning is needed, because the table shows the dates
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
        copy.keptUntil === null ? (copy.state === "in-use" ? "-" : "cleared") : formatDay(copy.keptUntil),
      ]);
      if (rows.length > 0) {
        printTable(out, [...columns, { title: "SIZE", right: true }, { title: "KEPT UNTIL" }], rows);
        out.line();
      }
      if (others.length > 0)
        out.paragraph(
          `Logs and inputs of ${plural(others.length, rows.length > 0 ? "other run" : "run")} take ${formatBytes(totalBytes(others))}, until 30 days after the end.`,
        );
      out.paragraph(`Total: ${formatBytes(totalBytes(copies))}, in ${folder.replace(homedir(), "~")}`);
      const ended = saved.find(({ state }) => state === "done" || state === "unfinished");
      if (ended !== undefined)
        out.paragraph("Providers keep a run for 30 days at most. After that, these are the only copies.");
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

/** Says how long the checkpoint of a run that has succeeded stays on this machine. Undefined if there is none. */
export async function describeRetention(
  context: CommandContext,
  run: RunOverview,
): Promise<string | undefined> {
  const { copies } = await context.dekuper();
  // A result that has been paid for must not be hidden by a failure here. The next run tells the user instead.
  const until = run.local && (await copies.announceRetention(run.local).catch(() => undefined));
  return until === undefined
    ? undefined
    : `checkpoint${until === null ? "" : ` until ${formatDay(until)}`}: \`dekuper fetch ${shortRunId(run)} --checkpoint\``;
}

function describeExpiry(copies: readonly LocalCopy[], reason: string): string | undefined {
  const [first, second] = copies;
  if (first === undefined) return undefined;
  const day = formatDay(Math.min(...copies.map(({ keptUntil }) => keptUntil ?? 0)));
  return (
    `On ${day}, this machine deletes ${describeCheckpoints(copies)}, with ${formatBytes(totalBytes(copies))}. ${reason} ` +
    `\`dekuper fetch ${second ? "RUN" : shortRunId(first)} --checkpoint\` saves one, and \`dekuper copies\` lists all.`
  );
}

/**
 * Deletes expired local copies after a run, and warns of unfinished work that expires soon. A finished training whose result
 * lines nobody has seen gets a note, because no checkpoint is deleted unannounced.
 */
export async function expireLocalCopies(
  context: CommandContext,
  answer: CommandResult,
): Promise<CommandResult> {
  const told: { expiring?: string; retention?: string } = {};
  const isUnfinished = ({ state, isContinued }: LocalCopy): boolean => state !== "done" && !isContinued;
  const tell = (copies: readonly LocalCopy[]): void => {
    const warning = describeExpiry(
      copies.filter(isUnfinished),
      "No other copy of that unfinished work is left by then.",
    );
    const note = describeExpiry(
      copies.filter((copy) => !isUnfinished(copy)),
      "Result folders stay.",
    );
    context.progress.clear();
    if (warning !== undefined) {
      context.out.warn(warning);
      told.expiring = warning;
    }
    if (note !== undefined) {
      context.out.remark(note);
      told.retention = note;
    }
  };
  const { copies } = await context.dekuper();
  await copies.expire(tell).catch(() => undefined);
  return (told.expiring ?? told.retention)
    ? { ...answer, json: { ...(answer.json as object), ...told } }
    : answer;
}
