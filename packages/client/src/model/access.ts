/** What a task takes from outside its project, or writes there, and the words for it. `node/access` finds and checks it. */

/** `input` is an address that this machine opens with the user's logins, such as a bucket or a git repository. */
export type AccessKind =
  | ("path" | "env-file" | "variable" | "input" | "registry" | "run" | "project")
  | ("output" | "checkpoints" | "webhook" | "node" | "machine");

/** One thing outside its project that a task uses. */
export interface AccessItem {
  readonly kind: AccessKind;
  /** A real path, a variable's name, an address or a run's name. It never contains a secret. */
  readonly source: string;
  /** The task's own names for a variable, if they differ. */
  readonly as?: readonly string[];
  /** Set for a path that seems to hold credentials. */
  readonly isCredential?: true;
  /** `implied` is for a run of the same project, a node that the user trusts anyway, and Dekuper's own code. */
  readonly grant: "typed" | "approved" | "implied" | "none";
}

const PHRASES: Readonly<Record<AccessKind, (source: string) => readonly [verb: string, object: string]>> = {
  path: (path) => ["reads", path],
  "env-file": (path) => ["reads", `the variables in ${path}`],
  variable: (name) => ["reads", `your variable ${name}`],
  input: (address) => ["reads", `${address} with your login`],
  registry: (host) => ["reads", `your Docker login for ${host}`],
  run: (name) => ["reads", `the files of your run ${name}`],
  project: (name) => ["shares", `the volumes and caches of the project ${name}`],
  output: (address) => ["writes", `the result to ${address} with your login`],
  checkpoints: (address) => ["writes", `checkpoints to ${address} with your login`],
  webhook: (place) => ["calls", `the webhook ${place.startsWith("$") ? "in" : "at"} ${place}`],
  machine: () => ["runs", "as you, without isolation, so it can reach your files and network"],
  node: (node) => ["trusts", `the node ${node}`],
};

/** A file's name could otherwise erase or imitate a line of the list. */
export const escapeControls = (text: string): string =>
  text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (sign) => `\\u{${sign.codePointAt(0)?.toString(16)}}`);

/** Returns what a task does with an item, such as `reads` and `your variable API_TOKEN (as SEED)`. */
export function describeAccess(item: Omit<AccessItem, "grant">): readonly [verb: string, object: string] {
  // A later release may have stored an approval of another kind.
  const [verb, object] = PHRASES[item.kind]?.(item.source) ?? ["uses", item.source];
  const note = item.isCredential ? " (credentials)" : item.as ? ` (as ${item.as.join(", ")})` : "";
  return [verb, escapeControls(object + note)];
}

/** Returns one indented line for each item. */
export const formatAccess = (items: readonly Omit<AccessItem, "grant">[]): string =>
  items.map((item) => `  ${describeAccess(item).join(" ")}`).join("\n");
