import type { Dekuper } from "@dekuper/client";
import type { RunCopies } from "@dekuper/client/internal/results";
import { filesInMemory, type Host } from "@dekuper/client/internal/storage";
import { layOutPicked } from "@dekuper/client/internal/tasks";
import type { Hex } from "viem";
import { allFilesOf, taskFileOf } from "../draft/draft.ts";
import { loadDraft } from "../draft/load.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { withSecretsExtracted } from "../draft/secrets.ts";

type Files = Host["files"];

const doNothing = async (): Promise<void> => undefined;

/**
 * The supervisor's file storage in a browser. A run's inputs come from its encrypted draft, which is retained for "Run
 * again". The files that the run saves are backed up by `copiesOf`.
 */
export function browserFiles(copiesOf: (id: Hex) => RunCopies, account: () => Dekuper["account"]): Files {
  return {
    ...filesInMemory(copiesOf),
    saveInputs: doNothing,
    dropInputs: doNothing,
    loadInputs: async (record) => {
      const written = await draftOfRun(account().access(), record);
      if (written === undefined || record.task === undefined) return undefined;
      const draft = withSecretsExtracted(written);
      const { env, remoteInputs = [], runInputs = [] } = record.task.spec;
      const elsewhere = [...remoteInputs, ...runInputs].map(({ to }) => to);
      return layOutPicked(
        { ...taskFileOf(draft, record.trial?.position ?? record.trial?.number), env },
        allFilesOf(draft),
        elsewhere,
      );
    },
    formerTask: async (record, _, signal) => {
      const { run, trial, consumer } = record;
      const access = account().access(consumer);
      const draft = await draftOfRun(access, record);
      // Release 0.2.0 did not record the salt of the resumed run in an unfinished order, so that task cannot be rebuilt.
      if (draft === undefined || (draft.resume !== undefined && run === undefined)) return undefined;
      return loadDraft(access, draft, {
        trial: trial?.position ?? trial?.number,
        salt: run?.spec.salt,
        signal,
      });
    },
  };
}
