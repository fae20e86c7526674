/**
 * Writes the files that follow from the code. With `--check` it fails if one of them is stale, and names it:
 * `npm run generate [-- --check] [-- FILE...]`.
 */

import { execFileSync } from "node:child_process";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import { abis } from "./generate-abis.ts";
import { chartRights } from "./generators/chart-rights.ts";
import { chartSchema } from "./generators/chart-schema.ts";
import { cliPage } from "./generators/cli-page.ts";
import { currentRevision } from "./generators/current-revision.ts";
import { errorsPage } from "./generators/errors-page.ts";
import { findingsPage } from "./generators/findings-page.ts";
import { type GeneratedFile, pathOf } from "./generators/generated-file.ts";
import { installerSource } from "./generators/installer-source.ts";
import { localBytecode } from "./generators/local-bytecode.ts";
import { oracleConfigPage } from "./generators/oracle-config-page.ts";
import { recipeSources } from "./generators/recipe-sources.ts";
import { taskFilePage } from "./generators/task-file-page.ts";
import { taskSchema } from "./generators/task-schema.ts";
import { whatATaskFindsPage } from "./generators/what-a-task-finds-page.ts";

const ofContracts = [...abis, currentRevision, localBytecode];
const files: readonly GeneratedFile[] = [
  ...ofContracts,
  installerSource,
  recipeSources,
  errorsPage,
  findingsPage,
  cliPage,
  chartRights,
  chartSchema,
  oracleConfigPage,
  taskFilePage,
  taskSchema,
  whatATaskFindsPage,
];

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { check: { type: "boolean", default: false } },
});
const unknown = positionals.find((named) => !files.some(({ path }) => path === named));
if (unknown !== undefined) {
  console.error(`${unknown} is not generated. These are:\n${files.map(({ path }) => path).join("\n")}`);
  process.exit(2);
}

const wanted = files.filter(({ path }) => positionals.length === 0 || positionals.includes(path));
// The test run has compiled the contracts before it checks.
if (!values.check && wanted.some((file) => ofContracts.includes(file)))
  execFileSync(pathOf("node_modules/.bin/hardhat"), ["compile"], { cwd: pathOf("."), stdio: "inherit" });

for (const { path, render } of wanted) {
  const present = await readFile(pathOf(path), "utf8").catch(() => "");
  const fresh = await render();
  if (fresh === present) continue;
  if (values.check) {
    console.error(`${path} is stale. Write it again: npm run generate -- ${path}`);
    process.exitCode = 1;
  } else {
    await mkdir(dirname(pathOf(path)), { recursive: true });
    await writeFile(pathOf(path), fresh);
    console.log(`wrote ${path}`);
  }
}
