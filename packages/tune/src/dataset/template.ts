/** A role's column may be a template that combines several, as in `{question}\n{options}`. */
const PLACEHOLDER = /\{\{|\}\}|\\[n\\]|\{([^{}]+)\}/g;
const ESCAPES: Readonly<Record<string, string>> = { "{{": "{", "}}": "}", "\\n": "\n", "\\\\": "\\" };

const placeholdersIn = (text: string): string[] =>
  [...text.matchAll(PLACEHOLDER)].flatMap(([, column]) => column ?? []);

export const isTemplate = (column: string): boolean =>
  column.includes("{") && placeholdersIn(column).length > 0;

/** Returns the columns that a template combines, or the plain column itself. */
export const columnsIn = (column: string): string[] =>
  isTemplate(column) ? placeholdersIn(column) : [column];

export const fillTemplate = (template: string, textIn: (column: string) => string): string =>
  template.replace(PLACEHOLDER, (whole, column?: string) =>
    column === undefined ? (ESCAPES[whole] as string) : textIn(column),
  );

/** Appends columns to a column or a template. Several get their names, so that the model can tell them apart. */
export function templateWith(column: string, more: readonly string[]): string {
  const parts = more.map((name) => (more.length > 1 ? `${name}: {${name}}` : `{${name}}`));
  return [isTemplate(column) ? column : `{${column}}`, ...parts].join("\\n");
}
