import { describeExposure, type Exposure } from "@dekuper/client/internal/trust";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useQuestion } from "../../ui/use-question.ts";

/** Returns the SDK's `confirmSecrets` callback, which throws an `AbortError` if the user declines, and its dialog. */
export function useSecretConsent() {
  const { asked, ask, dismiss } = useQuestion<Exposure, true>();
  const words = asked && describeExposure(asked.question);
  // The dialog is removed instead of closed, because its close event would dismiss the next question.
  const dialog = asked && words && (
    <Dialog key={words.warning} open title="Expose your secrets?" onClose={dismiss}>
      <div className="stack">
        <Notice tone="warning">{words.warning}</Notice>
        <p>{words.question}</p>
        <p className="muted">
          Your answer holds only for this run.
          {!asked.question.files && " If this node fails, another stranger may get them in its place."}
        </p>
        <Button variant="danger" onClick={() => asked.answer(true)}>
          {asked.question.files ? "Load the files" : "Send the secrets"}
        </Button>
      </div>
    </Dialog>
  );
  return { confirmSecrets: ask, dialog };
}
