/** The worker that checks data. It posts each new percentage, and then the outcome. */
import { type CheckRequest, checkFiles } from "./check-files.ts";

addEventListener("message", async ({ data }: MessageEvent<CheckRequest>) => {
  let percent = 0;
  const outcome = await checkFiles(data, (share) => {
    if (Math.floor(100 * share) === percent) return;
    percent = Math.floor(100 * share);
    postMessage(percent);
  });
  postMessage(outcome);
});
