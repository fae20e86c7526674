import { interactiveKindOf } from "@dekuper/client/internal/tasks";
import type { RunNote } from "@dekuper/protocol";
import { formatBytes, formatSeconds } from "@dekuper/protocol";
import { HexText } from "../../ui/address.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { counted } from "../../ui/count.ts";
import { Facts } from "../../ui/facts.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Card, Cards } from "../../ui/page.tsx";
import { Time } from "../../ui/time.tsx";
import { ExplorerLink } from "../explorer/links.tsx";
import { isolationNames } from "../gpus/isolation-names.ts";
import { formatMbOrGb } from "../gpus/models.ts";
import { useRunNote } from "../supervisor/use-lineage.ts";
import type { RunSectionProps, RunView } from "../watch/run-view.ts";
import { Goodput } from "./goodput.tsx";
import { ProvenanceCard } from "./provenance.tsx";
import styles from "./run.module.css";
import { describeMachine } from "./use-spec.ts";

/** Maximum number of recent events to show. */
const MAX_SHOWN_EVENTS = 5;

/** The Details tab: the run's task settings and its order on the chain. */
export function Details({ run, view }: RunSectionProps) {
  const note = useRunNote(run);
  const { result, traffic } = view.status ?? {};
  const hexes = (label: string, values: readonly (string | undefined)[]) => {
    const shown = values.flatMap((value) =>
      value ? (
        <div key={value} className={styles.hex}>
          <HexText value={value} label={label} />
        </div>
      ) : (
        []
      ),
    );
    return shown.length > 0 ? [[label, shown] as const] : [];
  };
  return (
    <Cards>
      {note && (
        <Card className="stack">
          <h2>Task</h2>
          {interactiveKindOf(note.command) === "shell" ? (
            <p>An interactive shell</p>
          ) : (
            <Snippet text={note.command} />
          )}
          <Facts
            facts={[
              [
                "Machine",
                `${describeMachine(note, view.usage?.gpu?.name, run.leases.length)} in ${counted(note.workers, "worker")}`,
              ],
              [
                "Each worker",
                `${counted(note.resources.vCpus, "vCPU")}, ${formatMbOrGb(note.resources.memoryMiB)} of memory, ${formatMbOrGb(note.resources.storageMiB)} of disk`,
              ],
              ["Image", note.image],
              ["Install", note.setup ?? "Nothing"],
              [
                "Internet",
                `${note.network?.join(", ") ?? "Nothing"}${traffic ? ` (${formatBytes(traffic.sent + traffic.received)} used)` : ""}`,
              ],
              ["Minimum isolation", isolationNames[note.resources.isolation]],
            ]}
          />
          {note.env.length > 0 && <EnvVariables {...note} />}
        </Card>
      )}
      <ProvenanceCard run={run} />
      <Card className="stack">
        <h2>Order</h2>
        <Facts
          facts={[
            ...hexes(
              "Task",
              run.tasks.map(({ taskId }) => taskId),
            ),
            ...hexes(
              "Provider's address",
              run.leases.map(({ node }) => node),
            ),
            [
              "Timeline and bill",
              run.tasks.map(({ taskId }) => (
                <div key={taskId} className={styles.hex}>
                  <ExplorerLink kind="task" id={taskId} />
                </div>
              )),
            ],
            ["Ordered", formatTime(run.orderedAt)],
            ["Maximum billed time", formatSeconds(run.order.duration + run.extendedSeconds)],
            ["Prepaid time", formatSeconds(run.order.prepaid)],
            ...hexes("Image's digest", [result?.statement.image]),
            ...hexes("Files and logs", [result?.statement.delivery]),
            ...hexes(
              "Result on chain",
              run.leases.map((lease) => lease.result),
            ),
          ]}
        />
        <Goodput run={run} view={view} />
      </Card>
    </Cards>
  );
}

function EnvVariables({ env, moreEnv = 0 }: RunNote) {
  const shown = (value: string | null) =>
    value === null ? <span className="muted">hidden</span> : <code className={styles.value}>{value}</code>;
  return (
    <>
      <h3>Variables</h3>
      <Facts facts={env.map(([name, value]) => [name, shown(value)])} />
      {moreEnv > 0 && <p className="muted">Only the machine that ordered the run has {moreEnv} more.</p>}
    </>
  );
}

/** Lists the run's latest events, such as lost workers and restarts. */
export function RunEventList({ moments }: Pick<RunView, "moments">) {
  if (moments.length === 0) return null;
  return (
    <ol className={styles.moments} aria-label="What happened">
      {moments.slice(-MAX_SHOWN_EVENTS).map(({ time, words }) => (
        <li key={`${time} ${words}`}>
          <Time at={time} precision="second" />
          {words}
        </li>
      ))}
    </ol>
  );
}
