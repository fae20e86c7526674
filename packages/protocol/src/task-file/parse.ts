import { type Document, LineCounter, parseAllDocuments, YAMLParseError } from "yaml";

/** The documents of a YAML text, and its first error. */
export interface ParsedYaml {
  readonly documents: readonly Document.Parsed[];
  readonly lines: LineCounter;
  readonly error: YAMLParseError | undefined;
}

const OPTIONS = {
  merge: true,
  logLevel: "error",
  // These take quadratic time: a copy of the line for each error, a comparison of each key with all others (see
  // `findBadNode`), and the same in `!!omap`.
  prettyErrors: false,
  uniqueKeys: false,
  resolveKnownTags: false,
} as const;

/** Parses YAML in linear time, and never throws. */
export function parseYaml(text: string): ParsedYaml {
  const lines = new LineCounter();
  // A text can have an error for each character, and their stacks would fill a gigabyte.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, "stackTraceLimit", 0);
  try {
    const documents = [...parseAllDocuments(text, { ...OPTIONS, lineCounter: lines })];
    return { documents, lines, error: documents.find(({ errors }) => errors.length > 0)?.errors[0] };
  } catch (error) {
    // The parser recurses once for each level.
    const at = lines.lineStarts.at(-2) ?? 0;
    return {
      documents: [],
      lines,
      error: new YAMLParseError([at, at], "RESOURCE_EXHAUSTION", String(error)),
    };
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  }
}
