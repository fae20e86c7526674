/**
 * The worker thread that handles the listings and indexes of remote inputs. One may have 200,000 files, which would stall
 * the daemon's main thread. The store process downloads the files themselves.
 */

import { parentPort } from "node:worker_threads";
import { connectRemoteCalls } from "../chunks/calls.ts";
import type { DownloadCall } from "../chunks/download-calls.ts";
import { PermanentDownloadError } from "./failures.ts";
import {
  type FetchedTree,
  type FetchInputRequest,
  InputDownload,
  type MainThreadApi,
} from "./input-download.ts";

/** The functions that the main thread can call on this thread. */
export type DownloadThreadApi = {
  /** Downloads an input. On a permanent failure, it returns the reason in `unfit`. */
  fetch(order: FetchInputRequest, signal: AbortSignal): Promise<FetchedTree | { readonly unfit: string }>;
  /** Answers a call from the store. */
  answer(call: DownloadCall & { readonly id: number; readonly name: keyof InputDownload }): Promise<unknown>;
};

const running = new Map<number, InputDownload>();
const mainThread: MainThreadApi = connectRemoteCalls<MainThreadApi>(
  parentPort as NonNullable<typeof parentPort>,
  {
    fetch: async (order, signal) => {
      const ended = new AbortController();
      const download = new InputDownload(order, mainThread, AbortSignal.any([signal, ended.signal]));
      running.set(order.id, download);
      try {
        return await download.run();
      } catch (error) {
        if (error instanceof PermanentDownloadError) return { unfit: error.message };
        throw error;
      } finally {
        running.delete(order.id);
        ended.abort(); // withdraws its requests for links
      }
    },
    answer: async ({ id, name, request }) => running.get(id)?.[name](request as never),
  } satisfies DownloadThreadApi,
);
