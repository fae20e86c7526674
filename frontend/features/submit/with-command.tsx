import { shellQuote } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import { downloadZip } from "client-zip";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { allFilesOf, type Draft, sweepsOf, TASK_FILE } from "../draft/draft.ts";
import { withoutSecrets } from "../draft/secrets.ts";

/** Explains how to run the draft with the CLI, and offers its files as a download. */
export function CliInstructions({ draft }: { draft: Draft }) {
  const open = withoutSecrets(draft);
  const { yaml, duration, resume, managed } = open;
  const flags = [
    ...sweepsOf(open).flatMap((sweep) => ["--sweep", sweep]),
    ...(open.sweep && open.onlyFailed ? ["--only-failed"] : []),
    ...(duration ? ["--duration", duration] : []),
    ...(resume ? ["--resume"] : []),
    ...(managed ? ["--managed"] : []),
    ...(managed?.controller ? ["--controller", managed.controller] : []),
    ...(managed?.disk ? ["--controller-disk", managed.disk] : []),
  ];
  const download = async (): Promise<void> => {
    const files = allFilesOf({ ...open, texts: { ...open.texts, [TASK_FILE]: yaml } })
      .filter(({ path }) => !path.endsWith("/"))
      .map(({ path, blob }) => ({ name: path, input: blob }));
    saveAs("task.zip", await downloadZip(files).blob());
  };
  const { mutate, isPending, error } = useMutation({ mutationFn: download, networkMode: "always" });
  return (
    <div className="stack">
      <Button busy={isPending} onClick={() => mutate()}>
        Download the task's folder
      </Button>
      {error !== null && <ErrorNotice error={error} />}
      <p className="muted">Unpack it, and export the secrets in your shell. Then:</p>
      <Snippet text={["dekuper", "run", TASK_FILE, ...flags].map(shellQuote).join(" ")} />
    </div>
  );
}
