import assert from "node:assert/strict";
import { join } from "node:path";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import type { User } from "../kit/user.ts";
import { recipePython } from "./python.ts";

/** Where the tests' own Python keeps what it downloads from the Hub. */
export const HF_HOME: string = join(defaultCacheDir(), "models", "hub");

/** Returns the Python that a command has printed for the use of its model. */
export const printedLines = (output: string): string =>
  /^# pip install.*?^print.*?$/ms.exec(output)?.[0] ?? assert.fail(output);

/** Runs the user's own Python, which knows nothing of Dekuper. */
export const ownPython = async (user: User, ...args: string[]): Promise<string> =>
  user.program(await recipePython(), args, { env: { HF_HOME, OMP_NUM_THREADS: "1" } }).output();
