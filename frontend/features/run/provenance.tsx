import {
  describeCommit,
  describePackage,
  describePackageCounts,
  describeUploads,
  machineFactsOf,
} from "@dekuper/client/internal/runs";
import type { ReactNode } from "react";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Card } from "../../ui/page.tsx";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./run.module.css";
import { RunCode } from "./run-code.tsx";
import { useProvenances } from "./use-provenance.ts";

const lines = (texts: readonly string[]): ReactNode =>
  texts.length > 0 && <code className={styles.value}>{texts.join("\n")}</code>;

/** The code, inputs, packages and hardware that a run had. */
export function ProvenanceCard({ run }: Pick<RunSectionProps, "run">) {
  const [record] = useProvenances([run]);
  if (record === undefined) return null;
  const { git, uploads, downloads = [], packages = [], launchedWith } = record;
  const { cpu, driver } = machineFactsOf(record);
  const versionsOf = (isAdded: true | undefined): ReactNode =>
    lines(
      packages.filter((one) => one.isAdded === isAdded).map((one) => `${one.name} ${describePackage(one)}`),
    );
  const facts: Fact[] = [
    ["Launched with", lines(launchedWith ? [launchedWith] : [])],
    ["Commit", git && describeCommit(git)],
    ["Uncommitted", lines(git?.changes.map(({ path, kind }) => `${path} (${kind})`) ?? [])],
    ["Uploads", uploads && describeUploads(uploads)],
    ["Downloads", lines(downloads.map(({ from }) => from))],
    ["Packages", describePackageCounts(record) ?? (run.isActive && "Known once the run has ended")],
    ["Installed", versionsOf(true)],
    ["Processor", cpu],
    ["NVIDIA driver", driver],
  ];
  const inImage = versionsOf(undefined);
  return (
    <Card className="stack">
      <h2>Code and packages</h2>
      <Facts facts={facts.filter(([, value]) => value)} />
      <RunCode run={run} />
      {inImage && (
        <details>
          <summary>The image's packages</summary>
          {inImage}
        </details>
      )}
    </Card>
  );
}
