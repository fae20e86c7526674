/** A checkpoint fits only the rows that made it, so a run that an earlier release began resumes with the rows that it read. */
import { withEmptyLines } from "@dekuper/tune/data";
import type { CommandContext } from "../../../../context/context.ts";
import { checkDataAt } from "../data-on-disk.ts";
import type { TuneFlags } from "../flags.ts";

/** Returns the flags that give the rows of the run with these variables, where the defaults would give others. */
export async function formerReadingOf(
  context: CommandContext,
  path: string,
  flags: TuneFlags,
  earlier: Readonly<Record<string, string>> | undefined,
): Promise<TuneFlags> {
  if (earlier?.DATA_VERSION === undefined) return {};
  // The check that follows reports any fault.
  const read = (more: TuneFlags) => checkDataAt(context, path, { ...flags, ...more }).catch(() => undefined);
  // Every run after release 0.5.0 has this variable.
  if (earlier.VALIDATION_PERCENT !== undefined) {
    const templates: TuneFlags = {};
    for (const role of ["text", "label", "prompt", "answer", "system"] as const) {
      const column = flags[role];
      if (column !== undefined && withEmptyLines(column) !== column)
        Object.assign(templates, { [role]: withEmptyLines(column) });
    }
    if (Object.keys(templates).length === 0 || (await read({}))?.digest === earlier.DATA_VERSION) return {};
    return (await read(templates))?.digest === earlier.DATA_VERSION ? templates : {};
  }
  let own: TuneFlags = {};
  let data = await read(own);
  if (data === undefined) {
    own = { combineLabels: true };
    data = await read(own);
  }
  const ignored = [
    ...(data?.questions.flatMap(({ columns }) => columns) ?? []),
    data?.splitColumn ?? [],
  ].flat();
  if (ignored.length > 0) own = { ...own, ignore: [flags.ignore ?? [], ignored].flat().join(",") };
  if (data?.digest === earlier.DATA_VERSION) return own;
  for (const candidate of [own, { format: "lines" }])
    if ((await read(candidate))?.digest === earlier.DATA_VERSION) return candidate;
  return {};
}
