import { describeCommand, interactiveKindOf, sizedSpec } from "@dekuper/client/internal";
import {
  costOf,
  formatCost,
  formatSeconds,
  leaseSeconds,
  type TaskSpec,
  type Token,
} from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { isFormEditable, lacksScript, withFields } from "../draft/edit.ts";
import { formatMbOrGb } from "../gpus/models.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { warningsOfPlan } from "./plan-warnings.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";

type Props = DraftEditorProps & { plan: Plan };

const INTERACTIVE_RUN_LABELS = {
  shell: "A terminal, until you stop the run",
  notebook: "JupyterLab, until you stop the run",
} as const;
const MINUTE_SECONDS = 60;

/** Summarizes what clicking Run will order: the hardware, the command and the price. */
export function OrderSummary(props: Props) {
  const token = usePaymentToken();
  const { task, found, controller, error, logins } = props.plan;
  if (task === undefined || found === undefined || token === undefined || error !== null) {
    const isStuck = error !== null || logins.length > 0;
    const words = lacksScript(props.draft)
      ? "Choose a script to see the price."
      : isStuck
        ? "There is no price yet."
        : "Asking providers for their price.";
    return (
      <p className={`muted ${styles.summary}`} role="status">
        {words}
      </p>
    );
  }
  const hired = found.offers.slice(0, found.hires);
  const kind = interactiveKindOf(task.spec.command);
  const warnings = warningsOfPlan(props.plan).length;
  return (
    <div className={styles.summary}>
      <figure>
        <figcaption className="muted">{describeMachine(sizedSpec(task, hired), found.hires)}</figcaption>
        {kind ? (
          <p>{INTERACTIVE_RUN_LABELS[kind]}</p>
        ) : (
          <pre className={styles.command}>{describeCommand(task)}</pre>
        )}
      </figure>
      <div className="row spread" role="status">
        <Price {...props} token={token} />
        {warnings > 0 && <span className={styles.warnings}>{counted(warnings, "warning")}</span>}
      </div>
      {controller && (
        <p className="muted">
          Your budget, plus a controller at {formatCost(controller.ratePerHour, token)} an hour.
        </p>
      )}
      {task.budget === undefined && hired.length > 0 && (
        <p className="muted">Without a limit, replacing a lost provider can cost more.</p>
      )}
    </div>
  );
}

function describeMachine({ workers, resources }: TaskSpec, providers: number): string {
  const { gpus, gpuModel, vCpus, memoryMiB, storageMiB } = resources;
  const gpu = gpus === 0 ? "No GPU" : gpuModel === "" ? counted(gpus, "GPU") : `${gpus} × ${gpuModel}`;
  const one = `${gpu}, ${counted(vCpus, "vCPU")}, ${formatMbOrGb(memoryMiB)} memory, ${formatMbOrGb(storageMiB)} disk`;
  return workers === 1
    ? one
    : `${workers} workers${providers > 1 ? ` at ${providers} providers` : ""}. Each: ${one}`;
}

function Price({ plan, draft, onChange, token }: Props & { token: Token }) {
  const { task, found, ratePerHour, overBudget, runs, controller } = plan;
  if (task === undefined || found === undefined) return null;
  const isBusy = found.declined.some(({ isForNow }) => isForNow);
  const isDistrusted = found.declined.some(({ distrust }) => distrust);
  if (ratePerHour !== undefined)
    return (
      <p className={styles.cost}>
        At most{" "}
        {formatCost(controller?.total ?? costOf(ratePerHour, task.order.duration) * BigInt(runs), token)}
        {runs > 1 && ` for ${runs} runs`}
        {found.hires === 0 && <small className="muted"> Nobody has this free</small>}
      </p>
    );
  if (overBudget === undefined || task.budget === undefined)
    return (
      <p className={styles.cost}>
        {isBusy ? "Nobody has this free" : `No ${isDistrusted ? "trusted " : ""}provider fits`}
      </p>
    );
  const minutes = Math.floor(overBudget.seconds / MINUTE_SECONDS);
  if (minutes < 1) {
    const least = costOf(overBudget.ratePerHour, leaseSeconds({ ...task.spec, duration: MINUTE_SECONDS }));
    return (
      <p>Even one minute needs a limit of {formatCost(least, token)}, with the time to save the result.</p>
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
    </>
  );
}
