import type { Failure, Remedy } from "./remedy.ts";

/** Blames the last line that the pod saw fail to run, unless the log ends with an error about something else. */
export function skippedLineRemedy({ incidents, error }: Failure): Remedy | undefined {
  if (error === undefined && !incidents.some(({ kind }) => kind === "failure")) return undefined;
  const lines = incidents.filter((one) => one.kind === "not-run");
  for (const { reason, program, path, script, line } of lines.toReversed()) {
    const name = program ?? path;
    if (name === undefined || (error?.isRecognized && !error.message.includes(name))) continue;
    const place = script && line ? `line ${line} of ${script}` : (script ?? "the command");
    switch (reason) {
      case "not-found":
        return { cause: `The image has no \`${name}\`.`, step: `correct ${place}, or install that program` };
      case "not-executable":
        return {
          cause: `\`${name}\` cannot be executed.`,
          step: `check its mode and its interpreter, or correct ${place}`,
        };
      case "no-path":
        return { cause: `${name} could not be opened.`, step: `upload or create it, or correct ${place}` };
      case "unsupported":
        return { cause: `\`${name}\` is not supported.`, step: "remove it from the script" };
    }
  }
  return undefined;
}
