"use client";

import { type FoundOffer, prepareTask, providersOf, type StartProgress, startRun } from "@dekuper/client";
import { DekuperError, formatBytes, type TaskFile } from "@dekuper/protocol";
import { useState } from "react";
import type { Hex } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useLinks } from "../peers/links-provider.tsx";
import { useRunStore } from "../watch/run-store.ts";
import { inputsOf } from "./inputs.ts";
import { type Draft, keepDraftOf } from "./use-draft.ts";

/** A provider asks for more than the user agreed to. The run waits for the user's decision. */
export interface RateQuestion {
  readonly offer: FoundOffer;
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  answer(agrees: boolean): void;
}

/** Prepares a provider, sends it the files, orders by one transaction of the spending key, and hands over the task's key. */
export function useStart(onOrdered: (taskId: Hex) => void) {
  const market = useMarket();
  const links = useLinks();
  const store = useRunStore();
  const { key } = useKey();
  const [doing, setDoing] = useState("");
  const [question, setQuestion] = useState<RateQuestion>();
  const action = useAction(
    async ({ draft, file, offers }: { draft: Draft; file: TaskFile; offers: readonly FoundOffer[] }) => {
      if (key === undefined) throw new DekuperError("NOT_ALLOWED", "Sign in to run this.");
      setDoing("Preparing the task");
      const inputs = inputsOf(draft.forms[draft.template], draft.files);
      const task = await prepareTask({
        file,
        network: market.network,
        token: await market.token(),
        key,
        inputs,
      });
      let ordered: Hex | undefined;
      const onProgress = (progress: StartProgress) => {
        if (progress.step === "ordered") ordered = progress.taskId;
        setDoing(wordsOf(progress));
      };
      const confirmRate = async (offer: FoundOffer, ratePerHour: bigint) => {
        const { promise, resolve } = Promise.withResolvers<boolean>();
        setQuestion({ offer, ratePerHour, answer: resolve });
        return promise.finally(() => setQuestion(undefined));
      };
      const run = await startRun({ market, links, key, store, task, offers, onProgress, confirmRate }).catch(
        (error: unknown) => {
          if (ordered === undefined) throw error;
          return { taskId: ordered }; // the run's own page follows it from here
        },
      );
      await keepDraftOf(run.taskId, draft);
      return run.taskId;
    },
    onOrdered,
  );
  return { ...action, doing, question };
}

function wordsOf(progress: StartProgress): string {
  switch (progress.step) {
    case "preparing":
      return `${progress.provider}: ${progress.doing}`;
    case "sending":
      return `Sending your files to ${progress.provider}: ${formatBytes(progress.sent)} of ${formatBytes(progress.total)}`;
    case "failed":
      return `${progress.provider} failed: ${progress.words}. Trying the next one`;
    case "ordering":
      return `Ordering at ${providersOf(progress)}`;
    case "ordered":
    case "started":
      return "Starting";
  }
}
