/**
 * Runs each folder beside this file that has a `task.yaml`, and compares what happens with its `expected.yaml`. Other folders with
 * cases: `node test/cases/cases.slow.test.ts FOLDER...`
 */
import { testByCommand } from "./by-command.ts";
import { describeCases } from "./cases.ts";

const given = process.argv.slice(2);
await (given.length > 0 ? describeCases(given) : describeCases([import.meta.dirname], testByCommand));
