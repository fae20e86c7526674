import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { stringsOf, type Table, tableOf, tablesOf, valueAt } from "./text.ts";
import { isForLinux, normalizePackageName, type Requirement } from "./versions.ts";

/** What a lock file installs on Linux. */
export interface LockedPackages {
  /** The Python version constraint, such as `>=3.10`. */
  readonly python: string;
  readonly requirements: readonly Requirement[];
  readonly addresses: readonly PackageUrl[];
  /** Packages installed from local paths, which are relative to the lock file. */
  readonly locals: readonly { readonly name: string; readonly path: string }[];
}

const textOf = (value: unknown): string => stringsOf(value).join();

/** Returns the folder from which uv installs a package. */
const localSourcePath = ({ source }: Table): string | undefined =>
  ["editable", "virtual", "directory", "path"].flatMap((key) => stringsOf(valueAt(source, key)))[0];

export const hasUvMember = (lock: Table, path: string): boolean =>
  tablesOf(lock.package).some((one) => localSourcePath(one) === path);

/** Collects from uv.lock the transitive dependencies of the workspace member at `member`, with the given extras and groups. */
export function readUvLock(
  lock: Table,
  file: string,
  { member, extras, groups }: { member: string; extras: readonly string[]; groups: readonly string[] },
): LockedPackages {
  const all = tablesOf(lock.package);
  const byName = Map.groupBy(all, ({ name }) => name);
  const reached = new Set<Table>();
  const seen = new Set<unknown>();
  // When extras conflict, a marker such as `extra == 'extra-3-toy-gpu'` says which extra a package version belongs to.
  const fitsExtras = (marker: string) =>
    [...marker.matchAll(/extra ([=!])= '([^']*)'/g)].every(
      ([, sign, name = ""]) =>
        [...extras, ...groups].some((one) => name.endsWith(`-${normalizePackageName(one)}`)) ===
        (sign === "="),
    );
  const holds = (marker: string) => marker.split(/\bor\b/).some((one) => isForLinux(one) && fitsExtras(one));
  const follow = (edges: unknown): void => {
    if (edges === undefined || seen.has(edges)) return;
    seen.add(edges);
    for (const edge of tablesOf(edges).filter(({ marker }) => holds(textOf(marker))))
      for (const one of byName.get(edge.name) ?? [])
        if ((edge.version ?? one.version) === one.version) visit(one, stringsOf(edge.extra));
  };
  const visit = (one: Table, wanted: readonly string[]): void => {
    reached.add(one);
    for (const extra of wanted) follow(tableOf(one["optional-dependencies"])[normalizePackageName(extra)]);
    follow(one.dependencies);
  };
  const root = all.find((one) => localSourcePath(one) === member);
  for (const one of root ? [root] : all) visit(one, extras);
  for (const group of groups) follow(tableOf(root?.["dev-dependencies"])[normalizePackageName(group)]);
  const urls = [...reached].flatMap(({ source, sdist, wheels }) => [
    ...["registry", "url"].flatMap((key) => stringsOf(valueAt(source, key))),
    ...stringsOf(valueAt(source, "git")).map((url) => `git+${url}`),
    ...[...tablesOf(sdist), ...tablesOf(wheels).slice(0, 1)].flatMap(({ url }) => stringsOf(url)),
  ]);
  return {
    python: textOf(lock["requires-python"]),
    requirements: pinsOf([...reached], file),
    addresses: packageUrlsIn(urls.join(" "), file),
    locals: [...reached].flatMap((one) =>
      stringsOf(localSourcePath(one)).map((path) => ({ name: textOf(one.name), path })),
    ),
  };
}

/** Collects the packages in poetry.lock. `optional` lists the optional packages that the chosen extras enable. */
export function readPoetryLock(lock: Table, file: string, optional: readonly string[]): LockedPackages {
  const packages = tablesOf(lock.package).filter(
    (one) =>
      (one.optional !== true || optional.includes(normalizePackageName(textOf(one.name)))) &&
      isForLinux(textOf(one.markers)),
  );
  const sources = packages.map(({ name, source }) => ({
    name: textOf(name),
    type: valueAt(source, "type"),
    url: textOf(valueAt(source, "url")),
  }));
  return {
    python: textOf(valueAt(lock, "metadata.python-versions")),
    requirements: pinsOf(packages, file),
    addresses: packageUrlsIn(
      sources.map(({ type, url }) => (type === "git" ? `git+${url}` : url)).join(" "),
      file,
    ),
    locals: sources.flatMap(({ name, type, url }) =>
      type === "directory" || type === "file" ? { name, path: url } : [],
    ),
  };
}

/** Returns one pin per package. If several versions are locked, prefers a CUDA build, then the newest version. */
function pinsOf(packages: readonly Table[], file: string): Requirement[] {
  const rank = (one: Table) =>
    Number(/\+cu/.test(textOf(one.version))) - Number(/\+cpu/.test(textOf(one.version)));
  const order = (a: Table, b: Table) =>
    rank(a) - rank(b) || textOf(a.version).localeCompare(textOf(b.version), "en", { numeric: true });
  const best = new Map(
    packages
      .toSorted(order)
      .map(({ name, version }) => [normalizePackageName(textOf(name)), textOf(version)]),
  );
  return [...best].map(([name, version]) => ({ name, versions: version && `==${version}`, file }));
}
