"use client";

import { findOffers, newSpendingKey, prepareTask } from "@dekuper/client";
import type { TaskFile } from "@dekuper/protocol";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useSettled } from "../../ui/use-settled.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useLinksOfPage } from "../peers/links-provider.tsx";
import type { TaskForm } from "./form.ts";
import { inputsOf } from "./inputs.ts";

/** Time without typing before providers are asked, in milliseconds, because they limit the requests of one host. */
const SETTLE_MS = 500;
/** Interval between price requests while the page is visible, in milliseconds. */
const AGAIN_MS = 20_000;
/** The same while no provider has made an offer. */
const SOON_MS = 5_000;

export type LiveOffers = ReturnType<typeof useOffers>;

/** Asks suitable providers for the price of the form's run. They sign and reserve nothing. */
export function useOffers(form: TaskForm | undefined, file: TaskFile | undefined, files: readonly File[]) {
  const market = useMarket();
  const { links, number } = useLinksOfPage();
  const question = form === undefined || file === undefined ? "" : questionOf(form, file, files);
  const isSettled = useSettled(question, SETTLE_MS) === question;
  const query = useQuery({
    queryKey: ["offers", question, number],
    queryFn: async ({ signal }) => {
      if (form === undefined || file === undefined) throw new Error("There is no request.");
      const { network } = market;
      const inputs = inputsOf(form, files);
      // Nothing is sent yet, so any key will do.
      const settings = { file, network, inputs, token: await market.token(), key: newSpendingKey() };
      const task = await prepareTask(settings);
      return { question, ...(await findOffers({ market, links, task, signal })) };
    },
    enabled: question !== "" && isSettled,
    staleTime: AGAIN_MS,
    refetchInterval: ({ state }) => (state.data?.offers.length === 0 ? SOON_MS : AGAIN_MS),
    retry: false,
    placeholderData: keepPreviousData, // keeps the offers visible during sign-in
  });
  const found = query.data?.question === question ? query.data : undefined;
  return {
    found,
    error: isSettled && found === undefined ? query.error : null,
    askAgain: () => void query.refetch(),
  };
}

/** All that the answers depend on: script, name and environment do not matter. */
function questionOf(form: TaskForm, file: TaskFile, files: readonly File[]): string {
  const { template, image, resources, workers, output, budget, network } = file;
  return JSON.stringify([template, image, resources, workers, output, budget, network, sizeOf(form, files)]);
}

/** Bytes of all inputs. */
function sizeOf(form: TaskForm, files: readonly File[]): number {
  return inputsOf(form, files).files.reduce((sum, { size }) => sum + size, 0);
}
