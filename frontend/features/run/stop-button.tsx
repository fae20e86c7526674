import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Notice } from "../../ui/notice.tsx";
import { hasOpenNotebook, saveNotebook } from "../notebook/open-notebooks.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { idOf } from "../watch/run-states.ts";
import type { RunSectionProps } from "../watch/run-view.ts";

/**
 * Stops a run after a confirmation, giving the provider time to save. If the run is already stopping or the provider is
 * unresponsive, it offers to end the billing on the chain, without a save.
 */
export function StopButton({
  run,
  view,
  size = "medium",
  label = "Stop",
}: Omit<RunSectionProps, "spec"> & { size?: "small" | "medium"; label?: string }) {
  const supervision = useSupervision();
  // The question is fixed at the click, so that a change of the run's state never swaps the button under the pointer.
  const [question, setQuestion] = useState<"save" | "now">();
  const [sent, setSent] = useState<{ now: boolean }>();
  const stop = (now: boolean): void => {
    supervision?.stop({ consumer: run.consumer, id: idOf(run), now });
    setQuestion(undefined);
    setSent({ now });
  };
  const [notebook, setNotebook] = useState<"saving" | "unsaved">();
  const saveAndStop = async (): Promise<void> => {
    if (!hasOpenNotebook(run.id)) return stop(false);
    // The user has confirmed the stop, so it must not be lost if the tab closes during the save.
    const saving = new AbortController();
    addEventListener("beforeunload", (leaving) => leaving.preventDefault(), { signal: saving.signal });
    addEventListener("pagehide", () => stop(false), { signal: saving.signal });
    setNotebook("saving");
    const isSaved = await saveNotebook(run.id);
    saving.abort();
    setNotebook(isSaved ? undefined : "unsaved");
    if (isSaved) stop(false);
    else setQuestion("save");
  };
  const isUrgent = view.silentSince !== undefined || sent !== undefined || run.phase === "stopping";
  return (
    <>
      <Button
        variant="danger"
        size={size}
        busy={sent?.now === true}
        onClick={() => setQuestion(isUrgent ? "now" : "save")}
      >
        {isUrgent && run.state === "running" ? "Stop paying now" : label}
      </Button>
      <Dialog
        open={question !== undefined}
        title={`Stop ${run.name}${question === "now" ? " without saving" : ""}?`}
        onClose={() => setQuestion(undefined)}
      >
        {question === "now" ? (
          <div className="stack">
            <p>
              Billing ends at once, and does not wait for a last save. You may lose all work since the last
              snapshot, or since the last backup if the provider never answers.
            </p>
            <Button variant="danger" onClick={() => stop(true)}>
              Stop without saving
            </Button>
          </div>
        ) : (
          <div className="stack">
            <p>You keep what it has written, and can resume it. You pay until the provider has saved that.</p>
            {notebook === "unsaved" && (
              <Notice tone="warning" alert>
                JupyterLab could not save your changes, so the run has not been stopped. Billing continues.
              </Notice>
            )}
            <Button variant="danger" busy={notebook === "saving"} onClick={() => void saveAndStop()}>
              Stop and save
            </Button>
            {notebook === "unsaved" && (
              <Button onClick={() => stop(false)}>Stop without these changes</Button>
            )}
          </div>
        )}
      </Dialog>
    </>
  );
}
