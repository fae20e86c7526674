import { type ErrorCode, isDekuperError } from "@dekuper/protocol";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice, type Tone } from "../../ui/notice.tsx";

/** A cause, and what the owner can do about it. */
export function Finding(props: { tone: Tone; cause: string; remedy?: string | undefined; alert?: boolean }) {
  return (
    <Notice tone={props.tone} alert={props.alert ?? false}>
      <strong>{props.cause}</strong>
      {props.remedy && (
        <p>
          <InlineCode text={props.remedy} />
        </p>
      )}
    </Notice>
  );
}

const OWN_EXPLANATIONS: Partial<Record<ErrorCode, { cause: string; remedy: string }>> = {
  PEER_UNREACHABLE: {
    cause: "This browser cannot reach the daemon.",
    remedy:
      "Read its log with `kubectl logs -n dekuper-system deploy/dekuper`. If it is running, `dekuper node doctor` tests its ports.",
  },
};

/** Explains a failed request to a daemon. The errors' usual hints are written for consumers. */
export function ConsoleError({ error }: { error: Error | null }) {
  if (error === null) return null;
  if (!isDekuperError(error)) return <ErrorNotice error={error} />;
  if (error.code === "VERSION_UNSUPPORTED") {
    const fix = error.details.upgrade === "this" ? "Open the app of the node's release" : "Upgrade the node";
    const remedy = `${fix}. Until then, use \`dekuper node status\` on its cluster.`;
    return <Finding alert tone="bad" cause={error.message} remedy={remedy} />;
  }
  return <Finding alert tone="bad" {...(OWN_EXPLANATIONS[error.code] ?? { cause: error.message })} />;
}
