import { dataError, quoted } from "./problems.ts";
import { findLayout, foldName, type RoleChoices, unknownRolesError } from "./roles.ts";
import { fieldOf, isBlank, type RowReader, rowOf } from "./rows.ts";

const MAX_KEYS = 500;

/** Returns undefined unless the line is an object or a bare list of messages. */
export function parseRecord(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text);
    if (Array.isArray(value)) return fieldOf(value[0], "role", "from") ? { messages: value } : undefined;
    return typeof value === "object" ? (value ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}

/** Keeps the digits of numbers such as 1.10, or a long id. */
const numbersAsWritten = (_: string, value: unknown, context?: { source?: string }): unknown =>
  typeof value === "number" ? (context?.source ?? value) : value;

/** Reads JSONL. The keys in the first lines, `head`, decide the layout. */
export function jsonLinesReader(head: readonly string[], choices: RoleChoices): RowReader {
  const records = head.flatMap((text) => parseRecord(text) ?? []);
  const first = head.find((text) => !isBlank(text)) ?? "";
  if (records.length === 0 || (/^\s*(\[|\{\s*$)/.test(first) && parseRecord(first) === undefined))
    throw dataError(
      "format",
      "The file is not JSONL, which has one JSON object on each line.",
      "Export the data as CSV, or as JSONL (JSON Lines). A JSON array cannot be read.",
    );
  const keys = new Set(records.flatMap(Object.keys));
  const names = [...Map.groupBy(keys, foldName).values()].flatMap((spellings) => spellings.slice(0, 1));
  const found = findLayout(names, choices);
  if (found === undefined) throw unknownRolesError(names, choices);
  const layout = { ...found, columns: { ...found.columns }, unusedColumns: [...found.unusedColumns] };

  /** An optional field, such as a system prompt, may first occur far down the file. */
  const addKey = (key: string): void => {
    keys.add(key);
    if (names.map(foldName).includes(foldName(key))) return;
    names.push(key);
    const wider = findLayout(names, { columns: layout.columns, kinds: [layout.kind] });
    Object.assign(layout.columns, wider?.columns);
    if (!Object.values(layout.columns).includes(key)) layout.unusedColumns.push(key);
  };

  return {
    ...layout,
    format: "JSONL",
    warnings: [],
    read(text, line) {
      if (text === undefined || isBlank(text)) return [];
      const record = parseRecord(text);
      if (record === undefined) return [{ at: line, problem: `it is not a JSON object: ${quoted(text)}` }];
      for (const key of Object.keys(record)) if (!keys.has(key) && keys.size < MAX_KEYS) addKey(key);
      const cell = (column: string): unknown => {
        const value = fieldOf(record, column);
        return typeof value === "number" ? fieldOf(JSON.parse(text, numbersAsWritten), column) : value;
      };
      return [rowOf(layout, line, cell)];
    },
  };
}
