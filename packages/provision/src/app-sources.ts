/** The files that the app is built from. Finding them needs no git, because a source archive has no repository. */

import { createHash } from "node:crypto";
import { globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

interface Selection {
  readonly include: readonly string[];
  readonly exclude: readonly string[];
}

/** What installs and builds write among the sources. Globs skip hidden folders such as `.next` anyway. */
const GENERATED = ["**/node_modules", "frontend/out", "frontend/next-env.d.ts", "**/*.tsbuildinfo"];

const CODE: Selection = {
  include: ["frontend/**", "packages/{protocol,project,client,tune,python}/**", "package-lock.json"],
  exclude: [...GENERATED, "frontend/test", "packages/*/test", "**/*.md"],
};

/** The pages of the manual that the app includes. */
const MANUAL: Selection = {
  include: ["docs/**", "SECURITY.md", "deploy/README.md", "packages/{client,python}/README.md"],
  exclude: ["docs/internals"],
};

const filesOf = (root: string, { include, exclude }: Selection): string[] =>
  globSync(include, { cwd: root, exclude })
    .filter((name) => statSync(join(root, name), { throwIfNoEntry: false })?.isFile())
    .sort();

function digestOf(root: string, selection: Selection): string {
  const hash = createHash("sha256");
  for (const name of filesOf(root, selection))
    hash
      .update(name)
      .update("\0")
      .update(readFileSync(join(root, name)));
  return hash.digest("hex");
}

/** Returns a text that changes whenever the app of the checkout in `root` needs a new build. */
export const stampOfApp = (root: string): string => digestOf(root, CODE) + digestOf(root, MANUAL);
