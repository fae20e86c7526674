/** The patterns of `output.exclude`, in the syntax of .gitignore. agent/internal/sealed/exclusions.go matches them. */
import { z } from "zod";

const MAX_PATTERNS = 100;
const MAX_PATTERN_LENGTH = 255;
const EXPECTED_PATTERN = "expected a pattern such as data/, '*.tmp' or /tmp/shards";
/** Plain or escaped characters, and classes such as `[!a-z_]`. */
const GLOB = /^(?:[^[\\\p{Cc}]|\\[^/]|\[[!^]?(?![!^])(?:[^[\]\\/-](?:-[^[\]\\/-])?)+\])+$/u;

const patternSchema = z
  .string(EXPECTED_PATTERN)
  .max(MAX_PATTERN_LENGTH, `expected at most ${MAX_PATTERN_LENGTH} characters`)
  .superRefine((pattern, context) => {
    const message = problemOf(pattern.replace(/^!/, ""));
    if (message !== undefined) context.addIssue({ code: "custom", message });
  });

export const exclusionsSchema = z
  .array(patternSchema, "expected a list such as [data/, /tmp/shards]")
  .max(MAX_PATTERNS, `expected at most ${MAX_PATTERNS} patterns`);

/** Refuses a pattern that would silently match nothing. */
function problemOf(pattern: string): string | undefined {
  if (/^(\/checkpoint|\$\{?CHECKPOINT_DIR\}?)(\/|$)/.test(pattern))
    return "expected a path outside CHECKPOINT_DIR, which is always saved whole";
  if (/^\$/.test(pattern)) return "expected a path without variables, such as ~/data";
  if (/\{.*,.*\}/.test(pattern)) return "expected one pattern for each alternative, without braces";
  const names = pattern.replace(/^\.?\/|\/$/g, "").split("/");
  const isValid =
    GLOB.test(pattern) && pattern === pattern.trim() && !names.some((name) => /^\.{0,2}$/.test(name));
  return isValid ? undefined : EXPECTED_PATTERN;
}
