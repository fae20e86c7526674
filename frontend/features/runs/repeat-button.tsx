import type { RunOverview } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { withListItems } from "../draft/edit.ts";
import { saveImportedDraft } from "../draft/kept-drafts.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import type { Sweep } from "./listing.ts";

/** Opens an ended sweep in the form, with its newest code. Only the browser that ordered it has that. */
export function RepeatButton({ sweep: { runs, tally, hasRoles } }: { sweep: Sweep }) {
  const access = useSupervision()?.dekuper.account.access();
  const newest = runs.reduce<RunOverview | undefined>(
    (best, run) => (run.local?.origin.draft && run.startedAt >= (best?.startedAt ?? 0) ? run : best),
    undefined,
  );
  const { mutate, isPending, error, reset } = useMutation({
    mutationFn: async (launchesAll: boolean) => {
      const draft = access && newest?.local && (await draftOfRun(access, newest.local));
      if (draft === undefined)
        throw new DekuperError("INPUT_MISSING", "This browser has deleted its copy of the sweep.", {
          hint: "Add its files again under New run.",
        });
      const allowed = launchesAll ? withListItems(draft, "allow", ["failing-alike"]) : draft;
      await saveImportedDraft({ ...allowed, resume: undefined, onlyFailed: Boolean(tally.failed) });
      await Router.push("/submit");
    },
  });
  if (hasRoles || newest === undefined || tally.running || tally.waiting) return null;
  return (
    <>
      <Button size="small" busy={isPending} onClick={() => mutate(false)}>
        {tally.failed ? "Fix" : "Repeat"}
      </Button>
      {runs.some(({ end }) => end?.kind === "not-launched") && (
        <Button size="small" busy={isPending} onClick={() => mutate(true)}>
          Launch all
        </Button>
      )}
      <Dialog open={error !== null} title="The sweep cannot be opened" onClose={reset}>
        <ErrorNotice error={error} />
      </Dialog>
    </>
  );
}
