import { globSync, statSync } from "node:fs";
import { basename, join } from "node:path";

/** Returns the file into which Hardhat compiles a source, such as `contracts/TaskRegistry.sol`, of the checkout at `root`. */
export function artifactOf(root: string, source: string): string {
  return join(root, "artifacts", source, `${basename(source, ".sol")}.json`);
}

/** Tells whether each contract that a market needs was compiled after its last change. */
export function areContractsCompiled(root: string): boolean {
  const changedAt = (path: string) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return globSync("contracts/{*,test/DemoDollar}.sol", { cwd: root }).every(
    (source) => changedAt(artifactOf(root, source)) > changedAt(join(root, source)),
  );
}
