/** What tests need of the machine, and a probe for each. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { devNull } from "node:os";
import { delimiter, join } from "node:path";
import { hasUserNamespaces, kubernetesBlockers } from "../../packages/machine/check.mjs";
import { canInstallPythonPrograms, PYTHON_VERSION } from "../../scripts/python-programs.ts";

/** Debian's Chromium; `DEKUPER_CHROMIUM` names another. */
export const CHROMIUM = process.env.DEKUPER_CHROMIUM ?? "/usr/bin/chromium";

/** Returns what is missing, in words that follow "needs", or undefined. */
type Probe = () => string | undefined;

const isOnPath = (program: string): boolean =>
  (process.env.PATH ?? "").split(delimiter).some((folder) => existsSync(join(folder, program)));

const runs =
  (what: string, [program, ...args]: readonly [string, ...string[]], input = ""): Probe =>
  () =>
    spawnSync(program, args, { input }).status === 0 ? undefined : what;

const probes = {
  chromium: runs(`Chromium at ${CHROMIUM}, or DEKUPER_CHROMIUM`, [CHROMIUM, "--version"]),
  gcc: runs("gcc with the C library", ["gcc", "-xc", "-o", devNull, "-"], "int main(void) { return 0; }"),
  "gcc-c23": runs("a gcc with C23, such as GCC 16", ["gcc", "-std=gnu23", "-E", "-xc", "-"]),
  go: runs("Go", ["go", "version"]),
  kubernetes() {
    const blockers = kubernetesBlockers();
    return blockers.length === 0 ? undefined : `${blockers.join(", ")} for the embedded Kubernetes`;
  },
  pip: runs("Python 3 with pip", ["python3", "-c", "import pip"]),
  python: runs("Python 3", ["python3", "-c", ""]),
  "python-venv": () =>
    canInstallPythonPrograms() ? undefined : `Python ${PYTHON_VERSION} or newer with venv`,
  // Root in an ordinary container may not mount.
  root: runs("root with the right to mount", ["unshare", "--mount", "--net", "true"]),
  "user-namespaces": () => (hasUserNamespaces() ? undefined : "user namespaces"),
} satisfies Record<string, Probe>;

/** Something that a machine has or lacks. `program:rsync` is a program on the PATH. */
export type MachineNeed = keyof typeof probes | `program:${string}`;

export const isMachineNeed = (need: string): need is MachineNeed =>
  need in probes || need.startsWith("program:");

const probed = new Map<MachineNeed, string | undefined>();

function probe(need: MachineNeed): string | undefined {
  const [, program] = need.split(":");
  if (program !== undefined) return isOnPath(program) ? undefined : program;
  if (!probed.has(need)) probed.set(need, probes[need as keyof typeof probes]());
  return probed.get(need);
}

/** Whether this machine still lacks what a skipped test needed. False for a reason that no probe here gives. */
export function stillHolds(reason: string): boolean {
  const missing = (Object.keys(probes) as MachineNeed[]).map(probe);
  return reason
    .replace(/^needs /, "")
    .split(", and ")
    .some((what) => missing.includes(what) || (/^[a-z][\w.-]*$/.test(what) && !isOnPath(what)));
}

/**
 * Returns why a test cannot run here, or false if it can. `.ci/run` fails a test whose reason begins with "needs".
 * @example it("compiles", { skip: unless("gcc") }, ...)
 */
export function unless(...needs: readonly MachineNeed[]): string | false {
  const missing = needs.flatMap((need) => probe(need) ?? []);
  return missing.length > 0 && `needs ${missing.join(", and ")}`;
}
