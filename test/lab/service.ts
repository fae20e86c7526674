/** Stands in for systemd on a machine of a `Lan`. test/guest has the real one. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { shellQuote } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { parseUnit } from "../../lab/src/service/unit.ts";
import { serviceLockOf } from "../../lab/src/workstation/unit.ts";
import type { Program } from "../kit/program.ts";
import type { Machine } from "./lan.ts";

export const unitsOf = ({ unitDir }: Machine): string[] => globSync(join(unitDir, "*.service"));

/** Starts the command of a machine's only unit in `/`, with only the variables that systemd would give it. */
export function startUnit(machine: Machine): Program {
  const [file = "", ...others] = unitsOf(machine);
  assert.deepEqual(others, []);
  const { command, env } = parseUnit(readFileSync(file, "utf8"));
  const variables = Object.entries({ PATH: "/usr/sbin:/usr/bin", ...env }).map((pair) => pair.join("="));
  return machine.start(`exec env -i ${[...variables, ...command].map(shellQuote).join(" ")}`, { cwd: "/" });
}

/** Signals the main process of a workstation's unit. */
export function signalDaemon({ env }: Machine, signal: NodeJS.Signals): void {
  process.kill(lockHolder(serviceLockOf(workstationFiles(env)))?.pid ?? assert.fail(), signal);
}
