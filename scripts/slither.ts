/**
 * Analyses the contracts with Slither and fails if it finds something: `node scripts/slither.ts`.
 *
 * Needs the Python of `.python-version`. Installs Slither from `scripts/slither.requirements.txt` into the user's cache, once.
 * Its dependency ckzg has no wheel for that Python, so pip builds it, with `make` and a C compiler.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { evmVersion, readSources, root, standardInput } from "./mutation/compiler.ts";
import { pythonPrograms } from "./python-programs.ts";

/** Slither's checks that give false positives here, with the reason. */
const answered = {
  timestamp: "Pay follows the blocks' timestamps. A block producer can move them by seconds only.",
  "calls-loop":
    "An order calls the node registry once for each of its nodes, at most 64 times. Readers of endorsements choose their page size.",
  "reentrancy-events":
    "The events follow calls to our own contracts, and deposits hold the reentrancy guard.",
  "reentrancy-no-eth": "A claim pays and then prepays. It calls only our own contracts, which call nobody.",
  "low-level-calls": "Only such a call can pass coin on to any account.",
};

/** The contracts as the compiler's standard JSON. Slither expects each source to be a file at its name. */
function input(): string {
  const files = [...readSources()].map(([name, text]): [string, string] => [
    name.startsWith("@") ? `node_modules/${name}` : name,
    text,
  ]);
  const settings = { evmVersion, remappings: ["@=node_modules/@"] };
  const output = ["abi", "evm.bytecode", "evm.deployedBytecode", "userdoc", "devdoc"];
  return standardInput(new Map(files), settings, { "*": output, "": ["ast"] });
}

const folder = mkdtempSync(join(tmpdir(), "dekuper-slither-"));
try {
  const source = join(folder, "input.json");
  writeFileSync(source, input());
  const compiler = [
    "--compile-force-framework",
    "solc-json",
    "--solc",
    join(root, "scripts/slither.solc.mjs"),
  ];
  const checks = ["--filter-paths", "node_modules", "--exclude", Object.keys(answered).join()];
  const slither = join(pythonPrograms("slither", join(root, "scripts/slither.requirements.txt")), "slither");
  const { status, error } = spawnSync(slither, [source, ...compiler, ...checks], {
    cwd: root,
    stdio: "inherit",
  });
  if (error) throw new Error(`Slither did not run: ${error.message}`);
  process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
