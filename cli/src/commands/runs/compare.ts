/** `dekuper show RUN OTHER`: what differed between two runs, and how they scored. */

import { type Difference, differencesOf, type Provenance } from "@dekuper/client/internal/runs";
import { escapeControls } from "@dekuper/client/internal/trust";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { formatMetricValue } from "../../output/chart.ts";
import { selectMetrics } from "../../output/figures.ts";
import { formatMoney, formatSeconds } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import { findRun, shortRunId } from "../../runs/find-run.ts";
import { formatRunState, runJson, runSecondsOf } from "../../runs/run-view.ts";

/** Without `--verbose`, the table has this many differences of each kind. */
const MAX_OF_A_KIND = 12;

const PREFIXES: Readonly<Record<Difference["kind"], string>> = {
  setting: "",
  variable: "$",
  file: "file ",
  input: "input ",
  package: "package ",
  machine: "",
};

export async function compareRuns(
  context: CommandContext,
  texts: readonly [string, string],
  wanted: readonly string[],
): Promise<CommandResult> {
  const session = await context.session();
  context.progress.step("reading both runs");
  const read = async (text: string) => {
    const run = await findRun(session, text);
    const reader = session.dekuper.read(run, context.signal);
    const onWarning = (problem: string) =>
      context.out.warn(`The metrics of ${run.name} may be incomplete: ${problem}`);
    const [record, curves] = await Promise.all([
      reader.provenance({ withTask: true }),
      reader.metrics(wanted, { onWarning }),
    ]);
    return { run, record, curves };
  };
  const both = await Promise.all([read(texts[0]), read(texts[1])]);
  const [one, other] = both;
  if (one.run.id === other.run.id)
    throw new DekuperError("USAGE", `${texts[0]} and ${texts[1]} are the same run.`, {
      hint: `A name means its newest run. \`dekuper list --name ${one.run.name}\` has the ids of the others.`,
    });
  context.progress.clear();
  const all = new Map([...one.curves, ...other.curves]);
  const metrics = [...(wanted.length > 0 ? selectMetrics(all, wanted) : all).keys()].map((name) => ({
    name,
    values: both.map(({ curves }) => curves.get(name)?.at(-1)?.value ?? null),
  }));
  const differences = one.record && other.record ? differencesOf(one.record, other.record) : [];
  return {
    json: {
      runs: both.map(({ run, record }) => ({
        ...runJson(run),
        record: record ? { ...record, task: undefined } : null,
      })),
      differences,
      metrics: metrics.map(({ name, values }) => ({
        name,
        values: values.map((value) =>
          value === null || Number.isFinite(value) ? value : formatMetricValue(value),
        ),
      })),
    },
    print: (out) => {
      const shown = Map.groupBy(differences, ({ kind }) => kind)
        .values()
        .flatMap((some) => (out.isVerbose ? some : some.slice(0, MAX_OF_A_KIND)))
        .toArray();
      const cell = (text: string | null): string => (text ?? "-").split("\n").map(escapeControls).join("\n");
      printTable(
        out,
        [{ title: "" }, ...both.map(({ run }) => ({ title: shortRunId(run), wraps: true }))],
        [
          ["run", ...both.map(({ run }) => run.name)],
          ["state", ...both.map(({ run }) => formatRunState(out, run))],
          ["time", ...both.map(({ run }) => formatSeconds(runSecondsOf(run, Date.now() / 1000)))],
          ["cost", ...both.map(({ run }) => formatMoney(run.cost, session.token))],
          ...metrics.map(({ name, values }) => [
            out.bold(name),
            ...values.map((value) => (value === null ? "-" : formatMetricValue(value))),
          ]),
          ...shown.map(({ kind, name, values }) => [
            out.dim(cell(PREFIXES[kind] + name)),
            ...values.map(cell),
          ]),
        ],
      );
      const gaps = both.flatMap(({ run, record }) => describeGap(shortRunId(run), record) ?? []);
      const notes = [
        shown.length < differences.length &&
          `--verbose shows ${differences.length - shown.length} more differences.`,
        ...gaps,
        differences.length === 0 &&
          gaps.length === 0 &&
          "They had the same command, variables, files, packages and machine.",
      ].filter((note) => note !== false);
      if (notes.length > 0) out.line();
      for (const note of notes) out.paragraph(note);
    },
  };
}

function describeGap(id: string, record: Provenance | undefined): string | undefined {
  if (record === undefined) return `Neither this machine nor its provider says what ${id} ran.`;
  return record.packages === undefined
    ? `The packages of ${id} are not known, and so not compared.`
    : undefined;
}
