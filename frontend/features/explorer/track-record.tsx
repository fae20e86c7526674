import { describePeriod, TRACK_RECORD_CAVEAT, type TrackRecord } from "@dekuper/client/internal/explorer";
import type { Address } from "viem";
import { counted } from "../../ui/count.ts";
import { Card, Section } from "../../ui/page.tsx";
import styles from "./explorer.module.css";
import { useTrackRecords } from "./explorer-queries.ts";
import { FromLogs } from "./from-logs.tsx";

const OUTCOMES = [
  ["completed", "Completed", "with a signed result"],
  ["stopped", "Stopped", "by the payer"],
  ["abandoned", "Abandoned", "without a result"],
] as const;

/** Shows how a node's recent leases ended. */
export function TrackRecordSection({ node }: { node: Address }) {
  return (
    <Section title="Track record">
      <FromLogs query={useTrackRecords([node], true)}>
        {([record], coverage) => record && <Outcomes record={record} period={describePeriod(coverage)} />}
      </FromLogs>
    </Section>
  );
}

function Outcomes({ record, period }: { record: TrackRecord; period: string }) {
  const ended = record.completed + record.stopped + record.abandoned;
  return (
    <Card className="stack">
      <p>
        {ended === 0 ? "No lease" : counted(ended, "lease")} ended in {period}.{" "}
        {record.open > 0 && <span className="muted">Still open: {record.open}.</span>}
      </p>
      {ended > 0 && (
        <>
          <div className={styles.meter}>
            {OUTCOMES.filter(([outcome]) => record[outcome] > 0).map(([outcome]) => (
              <span key={outcome} data-outcome={outcome} style={{ flex: `${record[outcome]} 0 3px` }} />
            ))}
          </div>
          <dl className={styles.outcomes}>
            {OUTCOMES.map(([outcome, label, meaning]) => (
              <div key={outcome} data-outcome={outcome}>
                <dt>{label}</dt>
                <dd>
                  <strong>{record[outcome].toLocaleString("en")}</strong> {meaning}
                </dd>
              </div>
            ))}
          </dl>
        </>
      )}
      <p className="muted">{TRACK_RECORD_CAVEAT}</p>
    </Card>
  );
}
