import { describePeriod } from "@dekuper/client/internal/explorer";
import { describePassedOver, type FoundOffer, sizedSpec } from "@dekuper/client/internal/offers";
import { describeCopy, estimateCopy } from "@dekuper/client/internal/runs";
import { credentialsOf } from "@dekuper/client/internal/tasks";
import { formatCost, formatSeconds } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { type Column, Table } from "../../ui/table.tsx";
import { isFormEditable, withFields } from "../draft/edit.ts";
import { withPreselected } from "../draft/preselection.ts";
import { useTrackRecords } from "../explorer/explorer-queries.ts";
import { ExplorerLink } from "../explorer/links.tsx";
import { formatMbOrGb } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { TrustLine } from "../trust/verdict.tsx";
import { listRatesOf } from "./amounts.ts";
import { DeclinedProviders } from "./plan-notices.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";

/** Number of alternative offers to show in addition to those that the run would use. */
const MAX_ALTERNATIVE_OFFERS = 4;

type Props = DraftEditorProps & { [Part in "task" | "found"]: NonNullable<Plan[Part]> };

/** Compares the providers that would take the run. Those that it would use come first. */
export function Offers({ task, found, draft, onChange }: Props) {
  const token = usePaymentToken();
  const { offers, hires, declined } = found;
  const listed = offers.slice(0, hires + MAX_ALTERNATIVE_OFFERS);
  const nodes = listed.map(({ node }) => node).toSorted();
  const market = useNodes().data ?? [];
  const records = useTrackRecords(nodes);
  if (token === undefined) return null;
  const history = records.data?.coverage.extent === "none" ? undefined : records.data;
  const { output, network } = sizedSpec(task, offers.slice(0, hires));
  const canChoose = hires === 1 && offers.length > 1 && isFormEditable(draft);
  // Narrowing the user's own list keeps the trust that it gives.
  const choose = ({ node, trust }: FoundOffer) =>
    onChange(trust?.reason === "only" ? withFields(draft, { only: [node] }) : withPreselected(draft, node));

  const providerOf = (offer: FoundOffer) => (
    <>
      <strong>
        <ExplorerLink kind="node" id={offer.node} name={offer.provider} />
      </strong>
      <small>{offer.region}</small>
    </>
  );
  const trustOf = (offer: FoundOffer) => (
    <>
      <small>
        {listed.indexOf(offer) < hires && (
          <span data-hired>Gets {["your files", ...credentialsOf(task)].join(", ")}. </span>
        )}
        <TrustLine node={offer.node} verdict={offer.trust} />
      </small>
      {canChoose && (
        <Button size="small" aria-label={`Only this: ${offer.provider}`} onClick={() => choose(offer)}>
          Only this
        </Button>
      )}
    </>
  );
  const machineOf = (offer: FoundOffer) => {
    const { gpu = "No GPU", workers, hasImage, interruptible } = offer;
    const { vCpus, memoryMiB } = offer.fit?.size ?? task.spec.resources;
    const copy = estimateCopy([offer], task.resumed?.bytes);
    return (
      <>
        {gpu}
        <small>
          {counted(vCpus, "vCPU")}, {formatMbOrGb(memoryMiB)}
          {workers > 1 && `, for each of ${workers} workers`}
        </small>
        {!hasImage && <small>Downloads the image first.</small>}
        {copy && <small>The last copy takes {describeCopy(copy, token)}.</small>}
        {interruptible && (
          <small>Interruptible, with {formatSeconds(interruptible.noticeSeconds)} of notice.</small>
        )}
      </>
    );
  };
  const recordOf = ({ node, record: own }: FoundOffer) => {
    const record = history?.value[nodes.indexOf(node)];
    return (
      <>
        {record === undefined ? (
          <small>{records.data || records.error ? "Unknown" : "Reading…"}</small>
        ) : record.completed + record.stopped + record.abandoned === 0 ? (
          "None yet"
        ) : (
          <>
            {record.completed} completed
            <small>
              {record.stopped} stopped, {record.abandoned} abandoned
            </small>
          </>
        )}
        {own && own.runs > 0 && (
          <small>
            Your runs there: {own.runs - own.failed} delivered, {own.failed} failed.
          </small>
        )}
      </>
    );
  };
  const priceOf = (offer: FoundOffer) => {
    const gpus = offer.workers * task.spec.resources.gpus;
    const { offer: advertised } = market.find(({ address }) => address === offer.node) ?? {};
    const listRates = new Set(listRatesOf(advertised, task.spec).map((rate) => rate * BigInt(offer.workers)));
    const [listRate] = listRates.has(offer.ratePerHour)
      ? []
      : [...listRates].sort((one, other) => Number(one - other));
    return (
      <>
        <strong>{formatCost(offer.ratePerHour, token)}</strong>
        {gpus > 1 && <small>for {gpus} GPUs</small>}
        {listRate !== undefined && (
          <small>
            at this size, listed {listRates.size > 1 ? "from" : "at"} {formatCost(listRate, token)}
          </small>
        )}
      </>
    );
  };
  const columns: Column<FoundOffer>[] = [
    { title: "Provider", cell: providerOf },
    { title: "Machine", cell: machineOf },
    { title: "Track record", cell: recordOf },
    { title: "Per hour", cell: priceOf, isNumeric: true },
    { title: "Trust", cell: trustOf },
  ];
  return (
    <section className={styles.offers} aria-label="Offers">
      <h2>Offers</h2>
      <Table label="Offers" columns={columns} rows={listed} keyOf={({ node }) => node} />
      <div className="muted">
        <DeclinedProviders declined={declined} />
        {describePassedOver(found, task.spec.duration).map((clause) => (
          <p key={clause}>{clause}.</p>
        ))}
        {hires > 1 && found.ways.length === 0 && (
          <p>The link between these providers is measured once you have a balance.</p>
        )}
        <p>
          {history && `Track records cover ${describePeriod(history.coverage)}. `}A node can rent itself to
          improve its record.
        </p>
        <p>
          You pay by the second, at least 1 minute, plus gas. Each worker returns up to{" "}
          {formatMbOrGb(output.maxBytes / 2 ** 20)}.
          {network && ` It can reach ${network.includes("*") ? "all of the Internet" : network.join(", ")}.`}
        </p>
      </div>
    </section>
  );
}
