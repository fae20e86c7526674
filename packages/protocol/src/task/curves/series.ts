/** Decides which metric files continue each other, and names their curves so that those of different files stay apart. */

import type { OpenFile } from "./file-content.ts";
import type { PointSource } from "./points.ts";
import { openTable, type Table } from "./table.ts";

/** Files that are read one after the other, as if they were one. */
export interface Series {
  /** The parts of this path that others lack tell its curves from theirs. */
  readonly path: string;
  readonly files: readonly PointSource[];
  readonly hasLabels?: boolean;
}

export interface TableSeries extends Series, Pick<Table, "kind" | "names"> {}

/** How many tables are opened. A data set may have thousands. */
const MAX_TABLES = 256;
/** Lightning writes to the next of these folders after each restart. */
const VERSION_PATTERN = /(?<=^|\/)version_\d+\//;

export const inNaturalOrder = new Intl.Collator("en", { numeric: true }).compare;
export const isTableFile = (path: string): boolean => /\.[ct]sv$/i.test(path);

/** Returns a file's folder without its numbers and months, which is the same for all attempts of a run. */
export const folderKindOf = (path: string): string =>
  path.replace(/[^/]*$/, "").replace(/([A-Z][a-z]{2}(?=\d\d_\d))?\d+/g, "");

/**
 * Opens the tables among some paths. Each is a series of its own, except for a version of Lightning's log that continues the
 * one before. The newest version's path lacks its number, so that its curves keep their plain names.
 */
export async function openTables(
  paths: readonly string[],
  open: (path: string) => OpenFile,
): Promise<TableSeries[]> {
  const likeliest = [...Map.groupBy(paths.filter(isTableFile), folderKindOf).values()]
    .sort((one, other) => one.length - other.length)
    .flat()
    .slice(0, MAX_TABLES);
  const series: (TableSeries & Pick<Table, "firstStep">)[] = [];
  for (const path of likeliest.sort(inNaturalOrder)) {
    const table = await openTable(open(path), /(^|\/)metrics\.csv$/.test(path));
    if (table === undefined) continue;
    const plain = path.replace(VERSION_PATTERN, "");
    const at = series.findLastIndex((one) => one.path.replace(VERSION_PATTERN, "") === plain);
    const before = series[at];
    const files = before && table.firstStep > before.firstStep ? series.splice(at, 1)[0]?.files : [];
    series.push({ ...table, path, files: [...(files ?? []), table.read] });
  }
  const newest = new Map(series.map((one) => [one.path.replace(VERSION_PATTERN, ""), one]));
  return series.map((one) => {
    const plain = one.path.replace(VERSION_PATTERN, "");
    return newest.get(plain) === one ? { ...one, path: plain } : one;
  });
}

/**
 * Returns the names to show for the metrics of each series. A name that several series have gets what differs in their
 * paths, as in `train/loss` and `val/loss`. A label is dropped if all of a series' rows have the same.
 */
export function shownNamesOf(
  all: readonly (Series & { readonly metrics: readonly string[] })[],
): Map<string, string>[] {
  const own = all.map(({ metrics, hasLabels }) => {
    const hasOneLabel = hasLabels && new Set(metrics.map((name) => name.split("/")[0])).size === 1;
    return new Map(metrics.map((name) => [name, hasOneLabel ? name.slice(name.indexOf("/") + 1) : name]));
  });
  const words = all.map(({ path }) =>
    path
      .replace(/\.csv$|\/$/i, "")
      .replace(/\p{C}/gu, "?")
      .split("/"),
  );
  const holders = Map.groupBy(
    own.flatMap((names, at) => [...names.values()].map((name) => ({ name, at }))),
    ({ name }) => name,
  );
  const taken = new Set<string>();
  return own.map((names, at) => {
    const shown = [...names].map(([key, name]) => {
      const sharing = holders.get(name) ?? [];
      const differing = words[at]?.filter(
        (word) => word && !sharing.every((one) => words[one.at]?.includes(word)),
      );
      const short = [...(differing ?? []), name].join("/");
      const unique = taken.has(short) ? `${words[at]?.join("/")}/${name}` : short;
      taken.add(unique);
      return [key, unique] as const;
    });
    return new Map(shown);
  });
}
