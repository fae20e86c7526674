import { formatPathList } from "@dekuper/client/internal/runs";
import { Notice } from "../../ui/notice.tsx";
import { usePendingDeletions } from "../supervisor/run-queries.ts";

/** Names the providers that have not confirmed a deletion. */
export function PendingDeletions() {
  return usePendingDeletions().data?.map(({ node, provider, runs, reason }) => (
    <Notice key={node} tone="warning">
      {provider} has not confirmed the deletion of{" "}
      {formatPathList([...new Set(runs.map(({ name }) => name))])}. {reason} This browser keeps asking
      whenever the app is open.
    </Notice>
  ));
}
