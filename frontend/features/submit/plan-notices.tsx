import { warningsOf } from "@dekuper/client";
import type { TaskWarning } from "@dekuper/protocol";
import { formatCost } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { describeError, wordForApp } from "../../ui/describe-error.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { AddGasButton } from "../account/short-gas.tsx";
import { type Draft, TASK_FILE } from "../draft/draft.ts";
import { isFormEditable, lacksScript, withFields, withGpu } from "../draft/edit.ts";
import { ExplorerLink } from "../explorer/links.tsx";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { formatRoundedUp, listRatesOf } from "./amounts.ts";
import { BackupForecast } from "./forecast.tsx";
import { goTo, type Remedy, remediesOfError, remediesOfWarning, usableRemedies } from "./remedies.ts";
import { Strangers } from "./strangers.tsx";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";
import { CliInstructions } from "./with-command.tsx";

const MAX_DECLINED_PROVIDERS = 20;
/** The controls that show their own error, so that no notice has to repeat it. */
const SELF_REPORTING_FIELDS = ["resources.duration", "budget"];

interface Props extends DraftEditorProps {
  readonly plan: Plan;
  readonly onRemedy: (remedy: Remedy) => void;
}

interface PlanWarning {
  readonly message: string;
  readonly remedies: readonly Remedy[];
  readonly wantedGas?: bigint | undefined;
}

function taskWarningsOf({ task, found, error }: Plan): readonly TaskWarning[] {
  if (task === undefined || error !== null) return [];
  return warningsOf(task, found?.offers.slice(0, found.hires) ?? []);
}

/** A recipe sizes its own worker, so a price above the list price is nothing that the user should fix. */
const isMereNote = ({ kind }: TaskWarning, { recipe }: Draft): boolean =>
  kind === "raised-price" && recipe !== undefined;

const textOf = ({ parts, message }: TaskWarning): string => wordForApp(parts ?? message);

export function warningsOfPlan(plan: Plan, draft: Draft): PlanWarning[] {
  const { task, controller, error } = plan;
  if (task === undefined || error !== null) return [];
  return [
    ...taskWarningsOf(plan)
      .filter((warning) => !isMereNote(warning, draft))
      .map((warning) => ({ message: textOf(warning), remedies: remediesOfWarning(warning) })),
    ...(controller?.advice ?? []).map(({ about, message, wantedGas }) => ({
      message,
      wantedGas,
      remedies: wantedGas === undefined ? [goTo(about)] : [],
    })),
  ];
}

/** Everything that stands between a draft and a good run, each with the buttons that resolve it. */
export function PlanNotices(props: Props) {
  const { plan, draft } = props;
  const isLab = useNetwork().lab !== undefined;
  const notes = taskWarningsOf(plan)
    .filter((warning) => isMereNote(warning, draft))
    .map(textOf);
  return (
    <>
      <PlanError {...props} />
      <NoOffer {...props} />
      {warningsOfPlan(plan, draft).map(({ message, remedies, wantedGas }) => (
        <Notice key={message} tone="warning">
          <p>
            <InlineCode text={message} />
          </p>
          <RemedyButtons {...props} remedies={remedies} />
          {wantedGas !== undefined && <AddGasButton atLeast={wantedGas} />}
        </Notice>
      ))}
      {notes.map((note) => (
        <p key={note} className="muted">
          <InlineCode text={note} />
        </p>
      ))}
      <BackupForecast draft={draft} plan={plan}>
        {!isLab && <RemedyButtons {...props} remedies={[goTo("managed")]} />}
      </BackupForecast>
      <Strangers plan={plan} />
    </>
  );
}

function RemedyButtons({ remedies, draft, onRemedy }: Props & { remedies: readonly Remedy[] }) {
  if (remedies.length === 0) return null;
  return (
    <div className="row">
      {usableRemedies(remedies, draft).map((remedy) => (
        <Button key={remedy.label} size="small" onClick={() => onRemedy(remedy)}>
          {remedy.label}
        </Button>
      ))}
    </div>
  );
}

function PlanError(props: Props) {
  const { plan, draft, problems } = props;
  const { error, logins } = plan;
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
  const fields = Object.keys(problems);
  const isReported =
    isFormEditable(draft) &&
    fields.length > 0 &&
    fields.every((path) => SELF_REPORTING_FIELDS.includes(path));
  if (error === null || isReported) return null;
  const remedies = remediesOfError(error);
  const { message, hint, code, isAboutTrust } = describeError(error);
  if (remedies.length === 0 || isAboutTrust)
    return (
      <ErrorNotice error={error} onRetry={plan.file && code !== "ENV_MISSING" ? plan.retry : undefined} />
    );
  // A choice that is still open is no mistake.
  if (fields.includes("controller") && !draft.managed?.controller)
    return (
      <Notice tone="info">
        <p>
          <InlineCode text={message} />
        </p>
        <RemedyButtons {...props} remedies={remedies} />
      </Notice>
    );
  const isMistake = ["TASK_FILE_INVALID", "USAGE", "ENV_MISSING"].includes(code);
  const actions = (
    <>
      {!isMistake && (
        <p>
          <InlineCode text={hint} />
        </p>
      )}
      <RemedyButtons {...props} remedies={remedies} />
    </>
  );
  return (
    <ErrorNotice error={error} actions={actions} onRetry={plan.file && !isMistake ? plan.retry : undefined} />
  );
}

/** Says why nobody takes the run, and offers the changes that could find a provider. */
function NoOffer(props: Props) {
  const { task, found, ratePerHour, overBudget, error } = props.plan;
  const token = usePaymentToken();
  const nodes = useNodes().data ?? [];
  if (!task || !token || found?.hires !== 0 || overBudget !== undefined || error !== null) return null;
  const { gpus, gpuModel } = task.spec.resources;
  const remedies: Remedy[] = [];
  const canBorrow = found.declined.some(({ isInterruptible }) => isInterruptible);
  if (canBorrow)
    remedies.push({
      label: "Accept interruption",
      change: (draft) => withFields(draft, { interruptible: true }),
    });
  const [listed] = nodes
    .filter(({ address }) => found.declined.some(({ node, isForNow }) => node === address && isForNow))
    .flatMap(({ offer }) => listRatesOf(offer, task.spec))
    .sort((one, other) => Number(one - other));
  if (ratePerHour === undefined && listed !== undefined) {
    const rate = listed * BigInt(task.spec.workers);
    remedies.push({
      label: `Queue at up to ${formatCost(rate, token)} an hour`,
      change: (draft) => withFields(draft, { rate: formatRoundedUp(rate, token) }),
    });
  }
  const isTooMany =
    gpus > 1 && !nodes.some(({ offer }) => offer?.machines.some((machine) => machine.gpus >= gpus));
  if (isTooMany) remedies.push(goTo("gpuCount"));
  // A recipe asks for the memory that its model needs.
  if (!isTooMany && ratePerHour === undefined && gpuModel !== "")
    remedies.push(
      props.draft.recipe
        ? goTo("resources.gpu")
        : { label: "Allow any GPU", change: (draft) => withGpu(draft, { count: gpus, model: "" }) },
    );
  return (
    <Notice>
      {found.declined.length === 0 && <p>This market has too few providers for the run.</p>}
      <DeclinedProviders declined={found.declined} isOpen />
      {canBorrow && (
        <p>Some owners lend their GPUs until they need them back. A run then saves, and resumes later.</p>
      )}
      <RemedyButtons {...props} remedies={remedies.length > 0 ? remedies : [goTo(TASK_FILE)]} />
    </Notice>
  );
}

export function DeclinedProviders({
  declined,
  isOpen = false,
}: Pick<NonNullable<Plan["found"]>, "declined"> & { isOpen?: boolean }) {
  if (declined.length === 0) return null;
  return (
    <details open={isOpen}>
      <summary>{counted(declined.length, "provider")} cannot take it</summary>
      {declined.slice(0, MAX_DECLINED_PROVIDERS).map(({ node, provider, words }) => (
        <p key={node}>
          <ExplorerLink kind="node" id={node} name={provider} />: <InlineCode text={words} />
        </p>
      ))}
    </details>
  );
}

export function ResumeNotice({ draft, onChange, plan }: DraftEditorProps & { plan: Plan }) {
  const resumed = plan.task?.resumed;
  if (!draft.resume) return null;
  return (
    <Notice tone="info">
      <p>
        It resumes from{" "}
        {resumed ? counted(resumed.files + resumed.checkpointFiles, "saved file") : "the saved files"} of the
        earlier run.{" "}
        {resumed?.changedInputs.length
          ? `It uses your changes to ${resumed.changedInputs.slice(0, 5).join(", ")}. `
          : ""}
        {resumed?.replacedFiles?.length ? `They replace the saved ${resumed.replacedFiles.join(", ")}. ` : ""}
        {(resumed?.noteParts ?? resumed?.notes)?.map(wordForApp).join(" ")}
      </p>
      <div>
        <Button size="small" onClick={() => onChange({ ...draft, resume: undefined })}>
          Start from the beginning
        </Button>
      </div>
    </Notice>
  );
}
