/** A project's dependency on one package. */
export interface Requirement {
  /** The normalized package name: lower case, with hyphens. */
  readonly name: string;
  /** The version constraint, such as `>=2.1,<3`. Empty means any version. */
  readonly versions: string;
  /** The extras in its brackets, if it has any. */
  readonly extras?: string;
  /** The file that declares the dependency. */
  readonly file: string;
}

export const normalizePackageName = (name: string): string => name.toLowerCase().replace(/[-_.]+/g, "-");

const REQUIREMENT =
  /^([a-z0-9][\w.-]*)\s*(?:\[([^\]]*)\])?\s*(?:@\s*(\S+)|\(?([<>=!~][^;()]*)\)?)?\s*(?:;(.*))?$/i;

/** Parses a line such as `torch[extra]>=2.1; sys_platform == "linux"`. Returns `[]` unless it is a requirement for Linux. */
export function requirementsIn(line: string, file: string): Requirement[] {
  const [, name, extras, url, versions = "", marker] =
    REQUIREMENT.exec(line.replace(/\s--\w.*/, "").trim()) ?? [];
  if (name === undefined || !isForLinux(marker)) return [];
  const ofWheel = /\/[^/-]+-(\d[^/-]*)-[^/]*\.whl/.exec(url ?? "")?.[1]?.replace(/%2b/i, "+");
  return [
    {
      name: normalizePackageName(name),
      versions: ofWheel ? `==${ofWheel}` : versions.replace(/\s/g, ""),
      ...(extras && { extras }),
      file,
    },
  ];
}

const NON_LINUX_MARKER =
  /(sys_platform|platform_system|os_name)\s*(==\s*["'](?!linux|posix)|!=\s*["'](linux|posix))/i;

/** Returns true if an environment marker can be satisfied on Linux. */
export const isForLinux = (marker = ""): boolean =>
  marker.split(/\bor\b/).some((one) => !NON_LINUX_MARKER.test(one));

const versionComponents = (version: string): number[] =>
  (/\d+(\.\d+)*/.exec(version)?.[0] ?? "0").split(".").map(Number);

export function compareVersions(one: string, other: string): number {
  const [a, b] = [versionComponents(one), versionComponents(other)];
  for (let at = 0; at < Math.max(a.length, b.length); at++)
    if ((a[at] ?? 0) !== (b[at] ?? 0)) return (a[at] ?? 0) - (b[at] ?? 0);
  return 0;
}

/** Truncates a version to `length` components and increments the last one: `1.2.3` with length 2 gives `1.3`. */
function bumpVersion(version: string, length: number): string {
  const numbers = versionComponents(version).slice(0, Math.max(1, length));
  return numbers.map((number, at) => (at === numbers.length - 1 ? number + 1 : number)).join(".");
}

/** Converts a pip, Poetry or conda version constraint to simple comparisons. Only the last `|` alternative is used. */
export function versionBounds(versions: string): { readonly sign: string; readonly version: string }[] {
  const last = versions.split("|").at(-1) ?? "";
  return [...last.matchAll(/([<>=!~^]*)\s*(\d[\w.+!]*\*?)/g)].flatMap(([, sign = "", version = ""]) => {
    const numbers = versionComponents(version);
    const upTo = (length: number) => [
      { sign: ">=", version: numbers.join(".") },
      { sign: "<", version: bumpVersion(version, length) },
    ];
    if (sign === "!=") return [];
    if (sign === "^") return upTo(numbers.findIndex((number) => number > 0) + 1);
    if (sign === "~") return upTo(2);
    if (sign === "~=") return upTo(numbers.length - 1);
    if (/^[<>]/.test(sign)) return [{ sign, version: numbers.join(".") }];
    return sign === "=" || version.endsWith("*") ? upTo(numbers.length) : [{ sign: "==", version }];
  });
}

export const allowsVersion = (versions: string, version: string): boolean =>
  ![...(versions.split("|").at(-1) ?? "").matchAll(/!=\s*([\d.]+\*?)(?![\w.+])/g)].some(([, excluded]) =>
    allowsVersion(`==${excluded}`, version),
  ) &&
  versionBounds(versions).every(({ sign, version: bound }) => {
    const order = compareVersions(version, bound);
    return order === 0 ? sign.includes("=") : sign.includes(order < 0 ? "<" : ">");
  });

/** Returns true if the constraint `versions` only allows versions older than `version`. */
export const allowsOnlyOlderThan = (versions: string, version: string): boolean =>
  versionBounds(versions).some(({ sign, version: bound }) => {
    const order = compareVersions(bound, version);
    return !sign.includes(">") && (order < 0 || (order === 0 && sign === "<"));
  });
