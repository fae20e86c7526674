/**
 * Reads a new file for a trained model: every record with all of its columns, and the input that training would build from
 * it. The user's choices come first, then what the file says of itself, and then the way in which the training's file was
 * read. A column or a header that is still in doubt is a question. So is an encoding, because each file has its own.
 */
import { DekuperError, isDekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { type Candidate, candidateOf, choiceDetails, describeCandidates } from "./candidates.ts";
import { contentOf } from "./column-content.ts";
import {
  cellText,
  type DataRecord,
  type Fields,
  type ReadOptions,
  type RecordFacts,
  valueAt,
} from "./fields.ts";
import type { Seekable } from "./formats/lines.ts";
import { peek } from "./formats/peek.ts";
import { type BadRow, dataError, flag, quoted, quotedList } from "./problems.ts";
import { type DataFile, openRecords } from "./records.ts";
import {
  type Columns,
  columnsUsedBy,
  findColumn,
  type InputSpec,
  isPosition,
  isUsualName,
  ROLES,
  type Role,
  resolveColumn,
} from "./roles.ts";
import { inputOf, labelOf, type ModelInput, type RowProblem } from "./rows.ts";
import { isTemplate } from "./template.ts";

const HEAD_RECORDS = 200;

/** It may be opened several times. */
export type SeekableFile = DataFile & { readonly content: Seekable };

export interface TrainedInput extends InputSpec {
  /** What the user chose for the training's file, and that file's columns. */
  readonly reading?:
    | (Pick<ReadOptions, "format" | "sheet"> & { readonly names?: readonly string[] })
    | undefined;
  readonly labels?: readonly string[] | undefined;
}

/** `label` is the row's true label. */
export type InputRecord = DataRecord & ({ readonly input: ModelInput; readonly label?: string } | RowProblem);

export interface Inputs extends RecordFacts {
  /** The columns from which the inputs and the true labels are built. */
  readonly used: Columns;
  /** The columns that the user could choose instead. */
  readonly candidates: readonly Candidate[];
  /** A `BadRow` could not even be divided into columns. */
  readonly batches: AsyncIterable<readonly (InputRecord | BadRow)[]>;
}

const isNamed = (column: string | undefined): column is string =>
  column !== undefined && !columnsUsedBy({ text: column }).some(isPosition);

function inputRoleOf({ kind, columns }: InputSpec, chosen: Columns): "text" | "prompt" | "messages" {
  if (kind !== "chat") return "text";
  return chosen.messages || (columns.messages && !chosen.prompt) ? "messages" : "prompt";
}

/** Returns the file's columns for the roles of the training, or undefined if only the user can say where the input is. */
function columnsIn(
  { columns: names, isPositional, roles }: RecordFacts,
  head: readonly Fields[],
  trained: TrainedInput,
  chosen: Columns,
): Columns | undefined {
  const role = inputRoleOf(trained, chosen);
  const contentIn = (name: string) => contentOf(head.map((fields) => valueAt(fields, name))).content;
  const holdsIds = (name: string): boolean => ["code", "number"].includes(contentIn(name));
  const holdsLabels = (name: string): boolean =>
    head.some((fields) => trained.labels?.includes(cellText(fields[name])));
  const texts = names.filter((name) => contentIn(name) === "words" && !holdsLabels(name));
  // Positions mean the same only in a file without a header, which has its texts where the training's file had them.
  const fitsPositions =
    isPositional &&
    !columnsUsedBy({ [role]: trained.columns[role] }).some((name) => holdsIds(name) || holdsLabels(name)) &&
    texts.every((name) => columnsUsedBy({ ...trained.columns, label: undefined }).includes(name));
  const found: Columns = Object.fromEntries(
    Object.entries({ ...trained.columns, ...chosen }).flatMap(([own, column]) => {
      const applies = column && (own in chosen || isNamed(column) || fitsPositions);
      const resolved = applies && resolveColumn(names, column);
      // A JSON file may have an optional field only far below its first records.
      const late = isNamed(column) && own !== role && own !== "label" && !isPositional && column;
      return resolved || late ? [[own, resolved || late]] : [];
    }),
  );
  const usualFor = (own: Role): string | undefined =>
    isNamed(trained.columns[own]) ? undefined : names.find((name) => isUsualName(own, name));
  const label = found.label ?? usualFor("label");
  const columns = { ...found, label, ...(role === "prompt" && { messages: undefined }) };
  const wanted = trained.columns[role];
  if (found[role] !== undefined) return columns;
  if (role in chosen || (isNamed(wanted) && isTemplate(wanted))) return undefined;

  const usual = usualFor(role);
  if (usual !== undefined) return { ...columns, [role]: usual };
  // A file with single prompts also suits a model that has learned from conversations.
  const single = role === "text" ? role : "prompt";
  const [only = "", ...others] = names;
  const isAlone = others.length === 0 && (roles !== undefined || isPositional || !holdsIds(only));
  const column = (role === "messages" && findColumn(names, "prompt")) || (isAlone && only);
  return column ? { ...columns, messages: undefined, [single]: column } : undefined;
}

const candidatesIn = (names: readonly string[], head: readonly Fields[]): Candidate[] =>
  names.map((name) =>
    candidateOf(
      name,
      head.map((fields) => cellText(valueAt(fields, name))),
    ),
  );

/** `missing` is the column that the training or the user has named for `role`, if either has. */
function columnError(
  { sheets }: RecordFacts,
  columns: readonly Candidate[],
  role: Role,
  missing: string | undefined,
): DekuperError {
  const names = columns.map(({ name }) => name);
  const absent = columnsUsedBy({ [role]: missing }).find((name) => !findColumn(names, name));
  const lines = describeCandidates(columns, (name) => flag(role, name));
  const goal = role === "label" ? "the true labels" : "the model's input";
  return new DekuperError(
    "DATA_INVALID",
    absent ? `There is no column ${quoted(absent)}.` : `It is unclear which column has ${goal}.`,
    {
      details: {
        fault: "columns",
        columns: JSON.stringify(names),
        ...choiceDetails({ columns, sheets: sheets?.map((name) => candidateOf(name, [])) }),
      },
      hint: msg`Choose ${absent ? `the column with ${goal}` : "one"}${onCommandLine(`:\n${lines}`, ".")}`,
    },
  );
}

/**
 * A header gets no prediction, and nor do the rows above it. So a row is one only if it has a name that was expected, and
 * does not follow a row of data. How its cells look is no proof: "Broken" is as short as any name.
 */
function requireEvidentHeader({ table }: RecordFacts, expected: readonly string[]): void {
  if (table?.header === undefined) return;
  const filled = (cells: readonly string[] = []): string[] => cells.flatMap((cell) => cell.trim() || []);
  const names = filled(table.header);
  const isExpected =
    expected.some((name) => !isPosition(name) && findColumn(names, name)) ||
    names.some((name) => ROLES.some((role) => isUsualName(role, name)));
  if (isExpected && filled(table.above.at(-1)).length < names.length) return;
  throw dataError(
    "header",
    `It is unclear whether row ${table.above.length + 1} is a header: ${quotedList(names, 4)}.`,
    msg`${onCommandLine("If it names the columns: --format table\nIf it needs a prediction: --format headerless")}`,
  );
}

async function openWith(file: SeekableFile, trained: TrainedInput, options: ReadOptions): Promise<Inputs> {
  const chosen: Columns = Object.fromEntries(
    Object.entries(options.columns ?? {}).filter(([, column]) => column),
  );
  const role = inputRoleOf(trained, chosen);
  const wanted = chosen[role] ?? [trained.columns[role]].find(isNamed);
  const { batches, ...facts } = await openRecords(file, {
    ...options,
    columns: { [role]: wanted ?? role },
    everyRow: true,
  });
  const { head: first, all } = await peek(batches, (read) => read.flat().length >= HEAD_RECORDS);
  const head = first
    .flat()
    .flatMap((record) => ("fields" in record && !record.isFiller ? [record.fields] : []))
    .slice(0, HEAD_RECORDS);
  const candidates = candidatesIn(facts.columns, head);
  const columns = columnsIn(facts, head, trained, chosen);
  if (columns === undefined) throw columnError(facts, candidates, role, wanted);
  if (chosen.label && !resolveColumn(facts.columns, chosen.label))
    throw columnError(facts, candidates, "label", chosen.label);
  if (options.format === undefined)
    requireEvidentHeader(facts, [
      ...[chosen, trained.columns].flatMap(columnsUsedBy),
      ...(trained.reading?.names ?? []),
    ]);

  const spec = { kind: trained.kind, columns };
  const hasLabels = trained.kind === "labelled-text" && resolveColumn(facts.columns, columns.label ?? "");
  const withInput = (record: DataRecord): InputRecord => {
    const input = record.isFiller ? { problem: "it is blank" } : inputOf(spec, record.fields);
    if ("problem" in input) return { ...record, ...input };
    const label = hasLabels && labelOf(spec, record.fields, true);
    return { ...record, input, ...(typeof label === "string" && { label }) };
  };
  async function* withInputs(): AsyncGenerator<(InputRecord | BadRow)[]> {
    for await (const batch of all)
      yield batch.map((record) => ("problem" in record ? record : withInput(record)));
  }
  const used = { ...columns, label: hasLabels || undefined };
  return { ...facts, used, candidates, batches: withInputs() };
}

/** A text file has an input on each line. Throws `DATA_INVALID`, with the candidates if a sheet, a column or the encoding is in doubt. */
export async function openInputs(
  file: SeekableFile,
  trained: TrainedInput,
  chosen: ReadOptions = {},
): Promise<Inputs> {
  const { format, sheet } = trained.reading ?? {};
  const options = { ...chosen, preferredSheet: sheet };
  return openWith(file, trained, options).catch((error: unknown) => {
    const isLayoutOpen = isDekuperError(error) && ["columns", "header"].includes(String(error.details.fault));
    // Only these layouts give every row a prediction: prose would join lines, and a table would lose its first.
    if (!isLayoutOpen || chosen.format || (format !== "headerless" && format !== "lines")) throw error;
    return openWith(file, trained, { ...options, format }).catch(() => Promise.reject(error));
  });
}
