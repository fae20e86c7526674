/** Reduces a result to the files that a user has named, so that only their chunks are downloaded. */

import { parentsOf } from "@dekuper/project/files";
import { DekuperError, matchesGlob } from "@dekuper/protocol";
import { type ChunkedFile, type Layout, printable, workerFolder } from "./layout.ts";
import { type FileSelection, OUTPUT_PREFIX, PRIVATE_PREFIX, SHADOWED_PREFIX } from "./sink.ts";

const MAX_LISTED_ENTRIES = 20;
/** Ends a cycle of symlinks. */
const MAX_SYMLINKS = 8;

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`);
const shown = (path: string): string => printable(path.replace(/^output(\/|$)/, ""));

/** Resolves `.` and `..`. A path that leaves the result keeps its `..`, and so matches nothing. */
function normalized(path: string): string {
  const names: string[] = [];
  for (const name of path.split("/"))
    if (name === ".." && names.length > 0 && names.at(-1) !== "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  return names.join("/");
}

/** One meaning of a user's path: a path in the result, and the files among which to look for it. */
type Reading = readonly [path: string, files: readonly ChunkedFile[]];

/** Returns what a path may mean, likeliest first. Paths may be those of the result folder, of its output, or of the pod. */
function readingsOf(text: string, { files, shadowed }: Layout, worker: number | undefined): Reading[] {
  const [, podFolder, rest = text] = /^(\/output|\/input|\/workspace|\/tmp|~)(?:\/|$)(.*)$/s.exec(text) ?? [];
  const own = workerFolder(worker ?? 0);
  const isOwn = ({ origin }: ChunkedFile): boolean => worker === undefined || origin?.rank === worker;
  const hidden = shadowed.filter(({ path }) => path.startsWith(PRIVATE_PREFIX));
  if (podFolder === "~" || podFolder === "/tmp")
    return [[normalized(`${PRIVATE_PREFIX}${own}${podFolder === "~" ? "home" : "tmp"}/${rest}`), hidden]];
  if (rest.startsWith("/")) return [];
  const path = normalized(OUTPUT_PREFIX + own + rest);
  const output = files.filter((file) => file.path.startsWith(OUTPUT_PREFIX) && isOwn(file));
  if (podFolder === "/output") return [[path, output.filter(({ origin }) => !origin?.work)]];
  const working = [
    ...output.filter(({ origin }) => origin?.work ?? origin?.isTwice),
    ...shadowed
      .filter((file) => file.path.startsWith(SHADOWED_PREFIX) && isOwn(file))
      .map((file) => ({ ...file, path: OUTPUT_PREFIX + file.path.slice(SHADOWED_PREFIX.length) })),
  ];
  const inOutput: Reading = [path, output];
  // A worker's relative paths are in its working folder.
  if (podFolder !== undefined || worker !== undefined) return [[path, working], inOutput];
  const inResult = normalized(text);
  return /^(output|private|logs?)(\/|$)/.test(inResult)
    ? [inOutput, [inResult, [...files, ...hidden]]]
    : [inOutput];
}

/** Follows the symlinks along a path. */
function resolved(start: string, targets: ReadonlyMap<string, string>): string {
  let path = start;
  for (let count = 0; count < MAX_SYMLINKS; count++) {
    const link = [...parentsOf(path), path].find((part) => targets.has(part));
    if (link === undefined) break;
    path = normalized(`${link}/../${targets.get(link)}${path.slice(link.length)}`);
  }
  return path;
}

/** Returns the file or folder at or above `path` that a pattern means, if any. */
function rootOf(path: string, pattern: string, isShellGlob: boolean): string | undefined {
  const parts = [...parentsOf(path), path];
  const depth = pattern.split("/").length;
  return parts.slice(depth - 1, isShellGlob ? depth : undefined).find((part) => matchesGlob(pattern, part));
}

/**
 * Returns a layout with only the selected files, all below `output/`. A symlink is replaced by its file, and one to a folder
 * is followed if a path names it. Throws `NOT_FOUND` if a path matches nothing.
 */
export function selectFiles(layout: Layout, { paths, worker, placeOf }: FileSelection): Layout {
  const targets = new Map(layout.links.map(({ path, target }) => [path, target]));
  const byPath = new Map(layout.files.map((file) => [file.path, file]));
  const linked = layout.links.flatMap(({ path, origin }) => {
    const file = byPath.get(resolved(path, targets));
    return file ? { ...file, path, origin } : [];
  });
  const whole = { ...layout, files: [...layout.files, ...linked] };
  const matchesOf = ([path, files]: Reading) => {
    const real = resolved(path, targets);
    const named = files
      .filter((file) => isWithin(file.path, real))
      .map((file) => ({ root: path, file: { ...file, path: path + file.path.slice(real.length) } }));
    if (named.length > 0 || !/[*?]/.test(path)) return named;
    return files.flatMap((file) => {
      const root = rootOf(file.path, path, worker !== undefined);
      return root === undefined ? [] : { root, file };
    });
  };

  const selected = new Map<string, ChunkedFile>();
  const roots = new Set<string>();
  for (const text of paths) {
    const readings = text === "" ? [] : readingsOf(text, whole, worker);
    const matches = readings.map(matchesOf).find(({ length }) => length > 0);
    if (matches === undefined) throw noMatchError(text, readings[0]?.[0] ?? "output", whole);
    for (const { root, file } of matches) {
      const place = placeOf?.(root.split("/").at(-1) as string, file.path.slice(root.length));
      const path = OUTPUT_PREFIX + (place ?? file.path.replace(/^output\//, ""));
      if ((selected.get(path) ?? file).content !== file.content)
        throw new DekuperError("PATH_INVALID", `Two different files would be saved as ${shown(path)}.`, {
          hint: "Ask for them one at a time, each into a folder of its own.",
        });
      selected.set(path, { ...file, path });
      roots.add(root);
    }
  }
  const isMeant = ({ path }: { readonly path: string }): boolean =>
    [...parentsOf(OUTPUT_PREFIX + path), OUTPUT_PREFIX + path].some((part) => roots.has(part));
  return {
    ...{ files: [...selected.values()], shadowed: [], shadowedLinks: [], links: [], folders: [] },
    ...{ skipped: layout.skipped.filter(isMeant), lost: layout.lost.filter(isMeant), unnamed: 0 },
  };
}

/** Lists the files of the same name, or else the entries of the nearest folder. */
function noMatchError(text: string, path: string, { files, shadowed }: Layout): DekuperError {
  const all = [...files, ...shadowed]
    .map((file) => file.path)
    .filter((one) => !one.startsWith(SHADOWED_PREFIX));
  const folder =
    parentsOf(path).findLast((parent) => all.some((one) => one.startsWith(`${parent}/`))) ?? "output";
  const name = normalized(text).split("/").at(-1);
  const namesakes = all.filter((one) => one.endsWith(`/${name}`) && /^(output|private)\//.test(one));
  const entries = all
    .filter((one) => one.startsWith(`${folder}/`))
    .map((one) => one.slice(0, one.indexOf("/", folder.length + 1) + 1 || undefined));
  const there = [...new Set(namesakes.length > 0 ? namesakes : entries)].map(shown);
  const more = there.length > MAX_LISTED_ENTRIES ? `, and ${there.length - MAX_LISTED_ENTRIES} more` : "";
  const listed = there.slice(0, MAX_LISTED_ENTRIES).join(", ");
  return new DekuperError(
    "NOT_FOUND",
    `The run has saved no ${printable(text) || '""'}. ${there.length > 0 ? `It has ${listed}${more}.` : "Its output is empty."}`,
    {
      details: { unmatchedPath: text },
      hint: "A result has the files in /output, and the new and changed files of the working folder.",
    },
  );
}
