import type { DekuperError } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { describeError } from "../../ui/describe-error.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";

interface Props {
  /** A `LAUNCH_REFUSED` error. */
  readonly error: DekuperError;
  readonly onAllow: (kinds: readonly string[]) => void;
  readonly onClose: () => void;
}

/** Shows the findings that have stopped an order, and lets the user overrule them. */
export function FindingsDialog({ error, onAllow, onClose }: Props) {
  return (
    <Dialog open title="Check this before you pay" onClose={onClose}>
      <div className="stack">
        {describeError(error)
          .message.split("\n")
          .map((finding) => (
            <Notice key={finding} tone="warning">
              <p>
                <InlineCode text={finding} />
              </p>
            </Notice>
          ))}
        <Button variant="primary" onClick={onClose}>
          Go back
        </Button>
        <Button onClick={() => onAllow(String(error.details.kinds).split(","))}>Run anyway</Button>
      </div>
    </Dialog>
  );
}
