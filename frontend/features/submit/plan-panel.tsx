import { credentialsOf, describePassedOver, type FoundOffer, sizedSpec } from "@dekuper/client/internal";
import { formatCost, formatSeconds, handOverSeconds, isDekuperError, type Token } from "@dekuper/protocol";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { isFormEditable, lacksScript, listFieldOf, withFields, withGpu } from "../draft/edit.ts";
import { withPreselected } from "../draft/preselection.ts";
import { ExplorerLink } from "../explorer/links.tsx";
import { TrackRecordLine } from "../explorer/track-record.tsx";
import { formatMbOrGb } from "../gpus/models.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { TrustLine } from "../trust/verdict.tsx";
import { Strangers } from "./strangers.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";
import { CliInstructions } from "./with-command.tsx";

/** Number of alternative offers to show in addition to those that the run would use. */
const MAX_ALTERNATIVE_OFFERS = 4;

type Props = DraftEditorProps & { plan: Plan };

/** Shows what a draft resumes from, and the providers that would run it. */
export function PlanPanel(props: Props) {
  const { draft, onChange, plan } = props;
  const resumed = plan.task?.resumed;
  return (
    <>
      {draft.resume && (
        <Notice tone="info">
          <p>
            It resumes from{" "}
            {resumed ? counted(resumed.files + resumed.checkpointFiles, "saved file") : "the saved files"} of
            the earlier run.{" "}
            {resumed?.changedInputs.length
              ? `Your changes win: ${resumed.changedInputs.slice(0, 5).join(", ")}. `
              : ""}
            {resumed?.replacedFiles?.length
              ? `They replace the saved ${resumed.replacedFiles.join(", ")}. `
              : ""}
            {resumed?.notes.join(" ")}
          </p>
          <Button size="small" onClick={() => onChange({ ...draft, resume: undefined })}>
            Start from the beginning
          </Button>
        </Notice>
      )}
      <Strangers plan={plan} />
      <Offers {...props} />
      {listFieldOf(draft, "only").length > 0 && (
        <Button size="small" onClick={() => onChange(withPreselected(draft, undefined))}>
          Allow other providers
        </Button>
      )}
    </>
  );
}

function Offers({ plan, draft, onChange }: Props) {
  const token = usePaymentToken();
  const { task, found, ratePerHour, logins, error } = plan;
  if (lacksScript(draft)) return null;
  if (logins.length > 0)
    return (
      <>
        <Notice tone="info">
          This needs your login for {logins.join(" and ")}, which only the command has.
        </Notice>
        <CliInstructions draft={draft} />
      </>
    );
  if (error !== null)
    return (
      <ErrorNotice
        error={error}
        onRetry={plan.file && !isDekuperError(error, "ENV_MISSING") ? plan.retry : undefined}
      />
    );
  if (task === undefined || found === undefined || token === undefined) return null;
  const { offers, hires, declined } = found;
  const secrets = credentialsOf(task);
  const { output } = sizedSpec(task, offers.slice(0, hires));
  const { network } = task.spec;
  const { gpus, gpuModel } = task.spec.resources;
  const listed = offers.slice(0, hires + MAX_ALTERNATIVE_OFFERS);
  const canChoose = hires === 1 && offers.length > 1 && isFormEditable(draft);
  // Narrowing the user's own list keeps the trust that it gives.
  const choose = ({ node, trust }: FoundOffer) =>
    trust?.reason === "only" ? withFields(draft, { only: [node] }) : withPreselected(draft, node);
  return (
    <>
      {offers.length === 0 &&
        declined.some(({ isInterruptible }) => isInterruptible) &&
        isFormEditable(draft) && (
          <Notice tone="info">
            <p>Some owners lend their GPUs until they need them back. A run then saves, and resumes later.</p>
            <Button size="small" onClick={() => onChange(withFields(draft, { interruptible: true }))}>
              Accept interruption
            </Button>
          </Notice>
        )}
      <div className="muted">
        <ul className={styles.offers}>
          {listed.map((offer, at) => (
            <li key={offer.node}>
              <OfferSummary
                {...offer}
                among={listed.map(({ node }) => node)}
                token={token}
                gets={at >= hires ? "" : ["your files", ...secrets].join(", ")}
              />
              {canChoose && (
                <Button
                  size="small"
                  aria-label={`Only this: ${offer.provider}`}
                  onClick={() => onChange(choose(offer))}
                >
                  Only this
                </Button>
              )}
            </li>
          ))}
        </ul>
        {describePassedOver(found, task.spec.duration).map((clause) => (
          <p key={clause}>{clause}.</p>
        ))}
        {listed.length > 0 && <p>A node can rent itself to improve its record.</p>}
        {declined.length > 0 && (
          <details open={hires === 0 && plan.overBudget === undefined}>
            <summary>{counted(declined.length, "provider")} cannot take it</summary>
            {declined.slice(0, 20).map(({ node, provider, words }) => (
              <p key={node}>
                <strong>
                  <ExplorerLink kind="node" id={node} name={provider} />
                </strong>
                : {words}
              </p>
            ))}
          </details>
        )}
      </div>
      {ratePerHour === undefined &&
        plan.overBudget === undefined &&
        gpuModel !== "" &&
        isFormEditable(draft) && (
          <Button size="small" onClick={() => onChange(withGpu(draft, { count: gpus, model: "" }))}>
            Allow any GPU
          </Button>
        )}
      {hires > 1 && found.ways.length === 0 && (
        <p className="muted">The link between these providers is measured once you have a balance.</p>
      )}
      <p className="muted">
        {network && `It can reach ${network.includes("*") ? "all of the Internet" : network.join(", ")}. `}
        Each worker returns up to {formatMbOrGb(output.maxBytes / 2 ** 20)}.
        {ratePerHour !== undefined &&
          ` The price includes up to ${Math.ceil(handOverSeconds(task.spec) / 60)} min to save that. You pay by the second, at least 1 minute, plus gas.`}
      </p>
    </>
  );
}

function OfferSummary({
  node,
  provider,
  region,
  ratePerHour,
  gpu,
  workers,
  hasImage,
  interruptible,
  trust,
  record,
  among,
  token,
  gets,
}: FoundOffer & { token: Token; gets: string; among: readonly Address[] }) {
  return (
    <p title={node}>
      <strong>{[provider, region].filter(Boolean).join(", ")}</strong>
      {gpu && `${gpu}${workers > 1 ? " per worker" : ""}, `}
      {formatCost(ratePerHour, token)} an hour. {!hasImage && "Downloads the image first. "}
      {interruptible && `Interruptible, with ${formatSeconds(interruptible.noticeSeconds)} of notice. `}
      {gets && `Gets ${gets}.`}
      <TrustLine node={node} verdict={trust} />
      {record &&
        record.runs > 0 &&
        `Your runs there: ${record.runs - record.failed} delivered, ${record.failed} failed.`}
      <TrackRecordLine node={node} among={among} />
    </p>
  );
}
