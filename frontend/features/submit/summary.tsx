import { sizedSpec } from "@dekuper/client/internal/offers";
import { describeCommand, interactiveKindOf } from "@dekuper/client/internal/tasks";
import { costOf, formatCost, formatSeconds, leaseSeconds, type Token } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { isFormEditable, lacksScript, withFields } from "../draft/edit.ts";
import { describeUncheckedData } from "../draft/recipe.ts";
import { describeGpus, formatMbOrGb } from "../gpus/models.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { formatCandidates } from "../order/price-question.tsx";
import { suggestBudget } from "./amounts.ts";
import { CostEstimate } from "./forecast.tsx";
import { warningsOfPlan } from "./plan-notices.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";

type Props = DraftEditorProps & { plan: Plan };

const INTERACTIVE_RUN_LABELS = {
  shell: "A terminal, until you stop the run",
  notebook: "JupyterLab, until you stop the run",
} as const;
const ALL_BUSY = "All matching machines are busy";
const MINUTE_SECONDS = 60;

/** Summarizes what clicking Run will order, and what it can cost. */
export function OrderSummary({ onShowNotices, ...props }: Props & { onShowNotices(): void }) {
  const token = usePaymentToken();
  const { plan, draft } = props;
  const { task, found, error, logins } = plan;
  const toNotices = (label: string) => (
    <Button size="small" variant="ghost" className={styles.toNotices} onClick={onShowNotices}>
      <span className={styles.warnings}>{label}</span>
    </Button>
  );
  if (task === undefined || found === undefined || token === undefined || error !== null) {
    const missing = lacksScript(draft) ? "Choose a script to see the price." : describeUncheckedData(draft);
    const isStuck = missing === undefined && (error !== null || logins.length > 0);
    return (
      <div className={`row spread ${styles.summary}`}>
        <p className="muted" role="status">
          {missing ?? (isStuck ? "There is no price yet." : "Asking providers for their price.")}
        </p>
        {isStuck && toNotices("Show why")}
      </div>
    );
  }
  const kind = interactiveKindOf(task.spec.command);
  const work = draft.recipe
    ? `Fine-tunes a model on ${draft.recipe.data?.name}`
    : kind && INTERACTIVE_RUN_LABELS[kind];
  const warnings = warningsOfPlan(plan, draft).length;
  return (
    <div className={styles.summary}>
      <figure>
        {work ? (
          <p className={styles.command}>{work}</p>
        ) : (
          <pre className={styles.command}>{describeCommand(task)}</pre>
        )}
      </figure>
      <CostEstimate draft={draft} plan={plan} token={token} />
      <div className="row spread" role="status">
        <Price {...props} token={token} />
        {warnings > 0
          ? toNotices(counted(warnings, "warning"))
          : found.hires === 0 && !plan.overBudget && toNotices("Show why")}
      </div>
      <p className="muted">{explainPrice(plan, token)}</p>
    </div>
  );
}

/** Says why the total is more than the hourly price times the time limit. */
function explainPrice(plan: Plan, token: Token): string | undefined {
  const { task, found, price, candidates = [], runs, controller } = plan;
  if (task === undefined || price === undefined) return undefined;
  if (controller)
    return `Your budget, plus a controller at ${formatCost(controller.ratePerHour, token)} an hour.`;
  const { duration } = task.spec;
  const time = `${formatSeconds(duration)}, plus up to ${formatSeconds(task.order.duration - duration)} to save the result.`;
  const margin = price.margin * BigInt(runs);
  return [
    found?.hires === 0 && `${ALL_BUSY}.`,
    time,
    candidates.length > (found?.hires ?? 0) && `The runs may go to ${formatCandidates(candidates)}.`,
    margin > 0n && `${formatCost(margin, token)} is only for replacing a lost provider.`,
  ]
    .filter(Boolean)
    .join(" ");
}

export function describeMachine({ task, found, error }: Plan): string | undefined {
  if (task === undefined || found === undefined || error !== null) return undefined;
  const providers = found.hires;
  const { workers, resources } = sizedSpec(task, found.offers.slice(0, providers));
  const { gpus, gpuModel, vCpus, memoryMiB, storageMiB } = resources;
  const gpu = gpus === 0 ? "No GPU" : describeGpus(gpus, gpuModel);
  const one = `${gpu}, ${counted(vCpus, "vCPU")}, ${formatMbOrGb(memoryMiB)} memory, ${formatMbOrGb(storageMiB)} disk`;
  return workers === 1
    ? one
    : `${workers} workers${providers > 1 ? ` at ${providers} providers` : ""}. Each: ${one}`;
}

function Price({ plan, draft, onChange, token }: Props & { token: Token }) {
  const { task, found, price, overBudget, runs, controller } = plan;
  if (task === undefined || found === undefined) return null;
  const isBusy = found.declined.some(({ isForNow }) => isForNow);
  const isDistrusted = found.declined.some(({ distrust }) => distrust);
  if (price !== undefined)
    return (
      <p className={styles.cost}>
        At most {formatCost(controller?.total ?? price.atMost * BigInt(runs), token)}
        {runs > 1 && ` for ${runs} runs`}
      </p>
    );
  if (overBudget === undefined || task.budget === undefined)
    return (
      <p className={styles.cost}>{isBusy ? ALL_BUSY : `No ${isDistrusted ? "trusted " : ""}provider fits`}</p>
    );
  const minutes = Math.floor(overBudget.seconds / MINUTE_SECONDS);
  const budget = suggestBudget(task.spec, overBudget.ratePerHour, token);
  const raise = isFormEditable(draft) && (
    <Button size="small" onClick={() => onChange(withFields(draft, { budget }))}>
      Raise the budget to {budget}
    </Button>
  );
  if (minutes < 1) {
    const least = costOf(overBudget.ratePerHour, leaseSeconds({ ...task.spec, duration: MINUTE_SECONDS }));
    return (
      <>
        <p>Even one minute needs a budget of {formatCost(least, token)}, with the time to save the result.</p>
        {raise}
      </>
    );
  }
  const time = formatSeconds(minutes * MINUTE_SECONDS);
  const duration = `${minutes}m`;
  return (
    <>
      <p>
        {formatCost(task.budget, token)} pays for {time}.
      </p>
      <Button
        size="small"
        onClick={() =>
          onChange(
            isFormEditable(draft) && !draft.duration
              ? withFields(draft, { "resources.duration": duration })
              : { ...draft, duration },
          )
        }
      >
        Stop after {time}
      </Button>
      {raise}
    </>
  );
}
