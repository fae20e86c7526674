import { type Document, LineCounter, parseAllDocuments, YAMLParseError } from "yaml";

/** The documents of a YAML text, and its first error. */
export interface ParsedYaml {
  readonly documents: readonly Document.Parsed[];
  readonly lines: LineCounter;
  readonly error: YAMLParseError | undefined;
}

const YAML_PARSE_OPTIONS = {
  merge: true,
  logLevel: "error",
  // These features are off because they take quadratic time: they copy the line for each error, compare each key with all
  // others (see `findBadNode`), and do the same inside `!!omap`.
  prettyErrors: false,
  uniqueKeys: false,
  resolveKnownTags: false,
} as const;

/** Parses YAML in linear time, and never throws. */
export function parseYaml(text: string): ParsedYaml {
  const lines = new LineCounter();
  // A file can have one error per character, and their stack traces would fill a gigabyte.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, "stackTraceLimit", 0);
  try {
    const documents = [...parseAllDocuments(text, { ...YAML_PARSE_OPTIONS, lineCounter: lines })];
    return { documents, lines, error: documents.find(({ errors }) => errors.length > 0)?.errors[0] };
  } catch (error) {
    // The parser recurses once per nesting level, so deep nesting overflows the stack.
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
