/** Up to release 0.7.0, a template kept its empty lines. A model must get its inputs as it was trained on them. */
import { isTemplate } from "../../dataset/template.ts";

/** Rewrites a column or template of such a release, so that it gives the same texts. */
export const withEmptyLines = (column: string): string =>
  isTemplate(column)
    ? column.replace(/\{\{|\\\\|\{[^{}]+\}|(\\n|\n)|(\\N)/g, (whole, lineBreak, letter) =>
        lineBreak ? "\\N" : letter ? "\\\\N" : whole,
      )
    : column;
