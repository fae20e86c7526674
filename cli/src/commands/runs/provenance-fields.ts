/** The part of `dekuper show` that says what a run ran. */

import {
  describeCommit,
  describeImage,
  describePackage,
  describePackageCounts,
  describeUploads,
  machineFactsOf,
  type Provenance,
  SECRET_VALUE,
} from "@dekuper/client/internal/runs";
import { escapeControls } from "@dekuper/client/internal/trust";
import { shellQuote } from "@dekuper/protocol";
import { type Field, printFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";

/** Without `--verbose`, a field has at most this many lines. */
const MAX_LINES = 6;

export function printProvenance(out: Terminal, record: Provenance | undefined): void {
  if (record === undefined) return;
  const { command, setup, env, moreEnv, git, uploads, downloads = [], packages = [], launchedWith } = record;
  const listed = (lines: readonly string[]): string | undefined => {
    const shown = (out.isVerbose || lines.length <= MAX_LINES ? lines : lines.slice(0, MAX_LINES - 1)).map(
      escapeControls,
    );
    const more =
      lines.length > shown.length ? [out.dim(`and ${lines.length - shown.length} more with --verbose`)] : [];
    return [...shown, ...more].join("\n") || undefined;
  };
  const verbose = (text: string | undefined): string | undefined => (out.isVerbose ? text : undefined);
  const versionsOf = (isAdded: true | undefined): string | undefined =>
    listed(
      packages.filter((one) => one.isAdded === isAdded).map((one) => `${one.name} ${describePackage(one)}`),
    );
  const variables = Object.entries(env).map(
    ([name, value]) => `${name}=${value === null ? SECRET_VALUE : shellQuote(value)}`,
  );
  const { vCPUs, memory, cpu, driver } = machineFactsOf(record);
  const machine = [
    `${vCPUs} vCPU${vCPUs === "1" ? "" : "s"} and ${memory}`,
    cpu,
    driver && `NVIDIA driver ${driver}`,
  ];
  const fields: Field[] = [
    ["command", listed(command.split("\n"))],
    ["launched with", verbose(listed(launchedWith?.split("\n") ?? []))],
    ["setup", verbose(listed(setup?.split("\n") ?? []))],
    [
      "variables",
      listed([...variables, ...(moreEnv ? [`${moreEnv} more on the machine that launched it`] : [])]),
    ],
    ["commit", git && escapeControls(describeCommit(git))],
    ["changes", listed(git?.changes.map(({ path, kind }) => `${path} (${kind})`) ?? [])],
    ["uploads", uploads && describeUploads(uploads)],
    ["downloads", listed(downloads.map(({ from }) => from))],
    ["image", escapeControls(describeImage(record))],
    ["packages", describePackageCounts(record)],
    ["installed", versionsOf(true)],
    ["in the image", verbose(versionsOf(undefined))],
    ["each worker", machine.filter(Boolean).join(", ")],
  ];
  out.line();
  printFields(out, fields);
}
