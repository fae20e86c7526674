/** A role's column may be a template that combines several, as in `{question}\n{options}`. */
const PLACEHOLDER = /\{\{|\}\}|\\[nN\\]|\{([^{}]+)\}/g;
/** A line ends at a line break or at `\n`, unless that is in a column's name. `\N` breaks the text, but not the line. */
const LINE = /((?:\{\{|\\\\|\{[^{}]+\}|(?!\\n)[^\n])*)(?:\\n|\n|$)/g;
const ESCAPES: Readonly<Record<string, string>> = { "{{": "{", "}}": "}", "\\N": "\n", "\\\\": "\\" };

const placeholdersIn = (text: string): string[] =>
  [...text.matchAll(PLACEHOLDER)].flatMap(([, column]) => column ?? []);

export const isTemplate = (column: string): boolean =>
  column.includes("{") && placeholdersIn(column).length > 0;

/** Returns the columns that a template combines, or the plain column itself. */
export const columnsIn = (column: string): string[] =>
  isTemplate(column) ? placeholdersIn(column) : [column];

/** Leaves out each line whose columns are all empty, so that no row gets a caption without its value. */
export function fillTemplate(template: string, textIn: (column: string) => string): string {
  return [...template.matchAll(LINE)]
    .filter(([whole]) => whole !== "")
    .flatMap(([, line = ""]) => {
      const values: string[] = [];
      const filled = line.replace(PLACEHOLDER, (whole, column?: string) => {
        if (column === undefined) return ESCAPES[whole] as string;
        values.push(textIn(column));
        return values.at(-1) as string;
      });
      return values.length > 0 && values.join("").trim() === "" ? [] : filled;
    })
    .join("\n");
}

/** Appends columns to a column or a template. Several get their names, so that the model can tell them apart. */
export function templateWith(column: string, more: readonly string[]): string {
  const parts = more.map((name) => (more.length > 1 ? `${name}: {${name}}` : `{${name}}`));
  return [isTemplate(column) ? column : `{${column}}`, ...parts].join("\\n");
}
