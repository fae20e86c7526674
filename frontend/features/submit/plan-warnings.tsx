import { type TaskWarning, warningsOf } from "@dekuper/client/internal";
import { Button } from "../../ui/button.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { withListItems } from "../draft/edit.ts";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";

interface PlanWarning extends Pick<TaskWarning, "message"> {
  /** The hosts to allow, if that resolves the warning. */
  readonly hosts?: readonly string[] | undefined;
}

export function warningsOfPlan({ task, found, controller, error }: Plan): PlanWarning[] {
  if (task === undefined || found === undefined || error !== null) return [];
  const { missingNetwork: missing } = task;
  return [
    ...(missing ? [{ message: `\`${missing.sign}\` needs the Internet.`, hosts: missing.add }] : []),
    ...warningsOf(task, found.offers.slice(0, found.hires)).map(({ kind, message }) => ({
      message,
      hosts: kind === "network-closed" ? ["*"] : undefined,
    })),
    ...(controller?.warnings ?? []).map((message) => ({ message })),
  ];
}

export function PlanWarnings({ plan, draft, onChange }: DraftEditorProps & { plan: Plan }) {
  return warningsOfPlan(plan).map(({ message, hosts }) => (
    <Notice key={message} tone="warning">
      <p>
        <InlineCode text={message} />
      </p>
      {hosts && (
        <Button size="small" onClick={() => onChange(withListItems(draft, "network", hosts))}>
          Allow {hosts.join(", ").replace(/^\*$/, "all hosts")}
        </Button>
      )}
    </Notice>
  ));
}
