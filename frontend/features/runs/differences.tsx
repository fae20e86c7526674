import type { Provenance, RunOverview } from "@dekuper/client";
import { type Difference, differencesOf } from "@dekuper/client/internal/runs";
import { counted } from "../../ui/count.ts";
import { Table, usePages } from "../../ui/table.tsx";
import { useProvenances } from "../run/use-provenance.ts";

type Comparable = Parameters<typeof differencesOf>[0];

/** Adds the digests of a run's files, if this browser has ordered it. A comparison reads nothing else of the task. */
function withDigests(provenance: Provenance, run: RunOverview | undefined): Comparable {
  const digests = Object.fromEntries(run?.local?.launched?.inputs?.files?.digests ?? []);
  return { ...provenance, task: { digests } as Comparable["task"] };
}

/** What differs between two runs, as `dekuper show ONE OTHER` lists it. */
export function Differences({ runs, labels }: { runs: readonly RunOverview[]; labels: readonly string[] }) {
  const [one, other] = useProvenances(runs).map((found, at) => found && withDigests(found, runs[at]));
  const differences = one && other ? differencesOf(one, other) : [];
  const { shown, pager } = usePages(differences);
  if (differences.length === 0) return null;
  const columns = [
    {
      title: "Differs in",
      cell: ({ kind, name }: Difference) => (
        <>
          {name}
          <small>{kind}</small>
        </>
      ),
    },
    ...labels.map((title, at) => ({ title, cell: ({ values }: Difference) => values[at] ?? "-" })),
  ];
  return (
    <details>
      <summary>{counted(differences.length, "difference")}</summary>
      <Table
        label="Differences"
        columns={columns}
        rows={shown}
        keyOf={({ kind, name }) => `${kind} ${name}`}
        footer={pager}
      />
    </details>
  );
}
