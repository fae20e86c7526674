import type { Fact } from "../../ui/facts.tsx";

/** Maximum size of a file to show inline, in bytes. */
export const MAX_SHOWN_BYTES = 256 * 1024;

/** Decodes a file for preview, and pretty-prints JSON. Returns undefined if the file is large or binary. */
export function previewTextOf(bytes: Uint8Array): string | undefined {
  if (bytes.length > MAX_SHOWN_BYTES || bytes.includes(0)) return undefined;
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return prettyPrintIfJson(text);
  } catch {
    return undefined;
  }
}

function prettyPrintIfJson(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}

/** Parses a `metrics.json` into name-value pairs, provided that it is a small, flat object of numbers and strings. */
export function parseMetricsJson(path: string, text: string | undefined): readonly Fact[] | undefined {
  if (text === undefined || !/(^|\/)metrics\.json$/.test(path)) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
    const entries = Object.entries(value);
    const isFlat = entries.every(([, each]) => typeof each === "number" || typeof each === "string");
    return isFlat && entries.length > 0 && entries.length <= 24
      ? entries.map(([name, each]) => [name, String(each)])
      : undefined;
  } catch {
    return undefined;
  }
}
