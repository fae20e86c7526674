import { shellQuoted } from "@dekuper/client/internal";
import { downloadZip } from "client-zip";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { Notice } from "../../ui/notice.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { type Draft, sweepsOf, TASK_FILE } from "../draft/draft.ts";
import { withoutSecrets } from "../draft/secrets.ts";

/** Explains how to run the draft with the CLI, and offers its files as a download. */
export function CliInstructions({ draft }: { draft: Draft }) {
  const open = withoutSecrets(draft);
  const { yaml, texts, duration, resume, managed } = open;
  const flags = [
    ...sweepsOf(open).flatMap((sweep) => ["--sweep", sweep]),
    ...(duration ? ["--duration", duration] : []),
    ...(resume ? ["--resume"] : []),
    ...(managed ? ["--managed"] : []),
    ...(managed?.controller ? ["--controller", managed.controller] : []),
    ...(managed?.disk ? ["--controller-disk", managed.disk] : []),
  ];
  const files = Object.entries({ ...texts, [TASK_FILE]: yaml }).map(([name, input]) => ({ name, input }));
  return (
    <div className="stack">
      <Button onClick={async () => saveAs("task.zip", await downloadZip(files).blob())}>
        Download task.yaml and the scripts
      </Button>
      <p className="muted">
        Unpack them beside your other files, and export the secrets in your shell. Then:
      </p>
      <Snippet text={["dekuper", "run", TASK_FILE, ...flags].map(shellQuoted).join(" ")} />
      {draft.isPreselected && (
        <Notice tone="warning">
          <p>
            The command trusts the nodes that task.yaml names under <code>only</code>. Check them first.
          </p>
        </Notice>
      )}
    </div>
  );
}
