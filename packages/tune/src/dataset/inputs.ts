/** Reads a new file for a trained model: each record with all of its columns, and the input that training would build from it. */
import type { DataRecord, ReadOptions, RecordFacts } from "./fields.ts";
import { peek } from "./formats/peek.ts";
import { unknownRolesError } from "./layout.ts";
import type { BadRow } from "./problems.ts";
import { type DataFile, openRecords } from "./records.ts";
import { type Columns, findColumn, type InputSpec, resolveColumn } from "./roles.ts";
import { inputOf, type ModelInput, type RowProblem } from "./rows.ts";
import { isTemplate } from "./template.ts";

export type InputRecord = DataRecord & ({ readonly input: ModelInput } | RowProblem);

export interface Inputs extends RecordFacts {
  /** A `BadRow` could not even be divided into columns. */
  readonly batches: AsyncIterable<readonly (InputRecord | BadRow)[]>;
}

/**
 * `spec` is the `input` of the training's `data/dataset.json`, and `options.columns` replaces some of its columns. A text
 * file has an input on each line. Throws `DATA_INVALID` if the file lacks a column of the input.
 */
export async function openInputs(
  file: DataFile,
  spec: InputSpec,
  options: ReadOptions = {},
): Promise<Inputs> {
  const chosen = Object.fromEntries(Object.entries(options.columns ?? {}).filter(([, column]) => column));
  const trained = chosen.prompt ? { ...spec.columns, messages: undefined } : spec.columns;
  const columns: Columns = { ...trained, ...chosen };
  const role = spec.kind !== "chat" ? "text" : columns.messages === undefined ? "prompt" : "messages";
  const wanted = columns[role] ?? role;
  const { batches, ...facts } = await openRecords(file, { ...options, columns: { [role]: wanted } });
  const { all } = await peek(batches, () => facts.columns.length > 0);
  const [only, ...others] = facts.columns;
  const isBareText = others.length === 0 && (facts.roles || facts.isPositional) && !isTemplate(wanted);
  const found = resolveColumn(facts.columns, wanted);
  // A file with single prompts also suits a model that has learned from conversations.
  const prompt = isBareText ? only : role === "messages" && !found && findColumn(facts.columns, "prompt");
  if (!found && !prompt) throw unknownRolesError(facts.columns, { columns: { [role]: wanted } });
  const own: InputSpec = {
    kind: spec.kind,
    columns: prompt ? { system: columns.system, text: prompt, prompt } : { ...columns, [role]: found },
  };
  async function* withInputs(): AsyncGenerator<(InputRecord | BadRow)[]> {
    for await (const batch of all)
      yield batch.map((record) => {
        if ("problem" in record) return record;
        const input = inputOf(own, record.fields);
        return "problem" in input ? { ...record, ...input } : { ...record, input };
      });
  }
  return { ...facts, batches: withInputs() };
}
