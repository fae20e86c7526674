import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { plural } from "../../output/format.ts";
import { printPendingDeletions } from "../../runs/deletions.ts";
import { findRunOrGroup, shortRunId } from "../../runs/find-run.ts";

/** `dekuper delete [RUN...]`: deletes runs here and at their providers. Without a name, it repeats unconfirmed deletions. */
export const deleteRuns: Handler = async (context, texts) => {
  const { signal, progress } = context;
  const dekuper = await context.dekuper();
  progress.step(texts.length === 0 ? "asking the providers again" : "deleting");
  const { deleted, pending } =
    texts.length === 0
      ? { deleted: [], pending: await dekuper.retryDeletions({ signal }) }
      : await dekuper.delete(texts, {
          signal,
          find: async (text, runs) => findRunOrGroup(await context.session(), text, runs),
          confirm: async (loss) => {
            if (context.options.yes !== true && !context.out.isInteractive)
              throw new DekuperError("USAGE", `${loss} Nothing was deleted.`, {
                hint: `Fetch what you need first. To delete anyway, ${context.out.caller.isPython ? "pass `force=True`" : "add --yes"}.`,
              });
            progress.clear();
            context.out.warn(loss);
            await context.confirm("Delete anyway? This cannot be undone.");
            progress.step("deleting");
          },
        });
  return {
    json: { deleted, pending },
    exitCode: pending.length > 0 ? 1 : 0,
    print: (out) => {
      const [first, second] = deleted;
      if (first !== undefined) {
        const what = second ? plural(deleted.length, "run") : `${first.name} (${shortRunId(first)})`;
        const where = pending.length > 0 ? "on this machine" : "here and at the providers";
        out.paragraph(`Deleted ${what} ${where}. Result folders and volumes stay.`);
      } else if (pending.length === 0) out.line("No deletion is waiting for a provider.");
      printPendingDeletions(out, pending);
      if (pending.length > 0) out.next("dekuper delete");
      else if (first === undefined) out.next("dekuper delete RUN");
    },
  };
};
