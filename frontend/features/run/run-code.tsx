import type { RunOverview } from "@dekuper/client";
import { skipToken, useQuery } from "@tanstack/react-query";
import { Snippet } from "../../ui/copy.tsx";
import { TASK_FILE } from "../draft/draft.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { withoutSecrets } from "../draft/secrets.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { idOf } from "../watch/run-states.ts";

/** The task file and the editor's files of a run that this browser ordered, without their secrets. */
export function RunCode({ run }: { run: RunOverview }) {
  const access = useSupervision()?.dekuper.account.access();
  const { local } = run;
  const { data: files = [] } = useQuery({
    queryKey: ["code", idOf(run), access !== undefined],
    queryFn:
      access && local
        ? async () => {
            const draft = await draftOfRun(access, local);
            if (draft === undefined) return [];
            const { texts, yaml, recipe } = withoutSecrets(draft);
            return Object.entries({ ...(!recipe && texts), [TASK_FILE]: yaml });
          }
        : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    networkMode: "always",
  });
  return files.map(([path, text]) => (
    <details key={path}>
      <summary>{path}</summary>
      <Snippet text={text} />
    </details>
  ));
}
