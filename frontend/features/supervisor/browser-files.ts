import type { Dekuper } from "@dekuper/client";
import { filesFromSources, type RunCopies } from "@dekuper/client/internal/results";
import { layOutPicked } from "@dekuper/client/internal/tasks";
import type { Hex } from "viem";
import { allFilesOf, taskFileOf } from "../draft/draft.ts";
import { loadDraft } from "../draft/load.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { withSecretsExtracted } from "../draft/secrets.ts";
import { deleteDraftsOf } from "../draft/stored-copies.ts";
import { eraseCached } from "../storage/run-cache.ts";
import { orderKey } from "../watch/summaries.ts";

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
      const leases = runs.flatMap(({ launched }) => [
        ...(launched?.former ?? []),
        ...(launched?.leases ?? []),
      ]);
      await eraseCached([
        ...runs.map(({ id }) => id),
        ...leases.map((lease) => `summary ${orderKey(lease)}`),
      ]);
      for (const { id } of runs) await deleteCopies(id);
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
