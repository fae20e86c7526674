import type { Dekuper } from "@dekuper/client";
import { filesFromSources, type RunCopies } from "@dekuper/client/internal/results";
import { layOutPicked } from "@dekuper/client/internal/tasks";
import type { Hex } from "viem";
import { allFilesOf, taskFileOf } from "../draft/draft.ts";
import { loadDraft } from "../draft/load.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { withSecretsExtracted } from "../draft/secrets.ts";
import { deleteDraftsOf } from "../draft/stored-copies.ts";
import { deleteEntry } from "../watch/entries.ts";
import { orderKey, summaries } from "../watch/summaries.ts";
import { deleteUsage } from "../watch/usage.ts";

/**
 * The supervisor's file storage in a browser. A run's inputs come from its encrypted draft, which is retained for "Run
 * again". The files that the run saves are backed up by `copiesOf`.
 */
export const browserFiles = (
  copiesOf: (id: Hex) => RunCopies,
  account: () => Dekuper["account"],
  deleteCopies: (id: Hex) => Promise<void>,
) =>
  filesFromSources(copiesOf, {
    erase: async (runs) => {
      for (const { id, launched } of runs) {
        const leases = launched ? [...(launched.former ?? []), ...launched.leases] : [];
        await Promise.all([deleteCopies(id), deleteEntry(id), deleteUsage(id)]);
        await Promise.all([id, ...leases.map(orderKey)].map(summaries.delete));
      }
      await deleteDraftsOf(runs);
    },
    inputsOf: async (run) => {
      const written = await draftOfRun(account().access(), run);
      if (written === undefined || run.submitted === undefined) return undefined;
      const draft = withSecretsExtracted(written);
      const { env, remoteInputs = [], runInputs = [] } = run.submitted.spec;
      const elsewhere = [...remoteInputs, ...runInputs].map(({ to }) => to);
      return layOutPicked({ ...taskFileOf(draft, run.trial?.position), env }, allFilesOf(draft), elsewhere);
    },
    taskOf: async (run, consumer, signal) => {
      const { launched, trial } = run;
      const access = account().access(consumer);
      const draft = await draftOfRun(access, run);
      // An unfinished order that was stored without its task lacks the salt of the run that it resumes.
      if (draft === undefined || (draft.resume !== undefined && launched === undefined)) return undefined;
      return loadDraft(access, draft, { trial: trial?.position, salt: launched?.spec.salt, signal });
    },
  });
