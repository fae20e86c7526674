import { searchCurves } from "../../../src/index.ts";

export const search = (
  files: Record<string, string | Uint8Array>,
  log = "",
  wanted: string[] = [],
  hasAllResults = false,
) =>
  searchCurves(
    Object.keys(files),
    (path) => Buffer.from(files[path] ?? ""),
    async () => log,
    { wanted, hasAllResults },
  );

/** Returns each curve as text, such as `loss 1:0.5 2:0.25`. */
export async function curves(...given: Parameters<typeof search>): Promise<string[]> {
  return [...(await search(...given)).curves].map(
    ([name, points]) => `${name} ${points.map(({ step, value }) => `${step}:${value}`).join(" ")}`,
  );
}
