import { existsSync } from "node:fs";
import { join } from "node:path";
import type { RunOverview } from "@dekuper/client";
import { memorySink } from "@dekuper/client";
import { fetchSpec } from "@dekuper/client/internal/results";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import {
  MAX_TUNED_FILE_BYTES,
  RECIPE_RESULT,
  TUNED_FILES,
  type TunedRun,
  tunedRunOf,
} from "@dekuper/tune/recipes";
import type { CommandContext } from "../../../context/context.ts";
import { findRun, unambiguousRunName } from "../../../runs/find-run.ts";
import { readResultText } from "./result.ts";

/** Returns undefined if the provider has no result that succeeded. */
async function fetchTexts(
  context: CommandContext,
  run: RunOverview,
): Promise<Map<string, string> | undefined> {
  const reader = (await context.dekuper()).read(run, context.signal);
  const status = run.isSuperseded ? undefined : await reader.status();
  if (status?.result?.statement.outcome !== "Success") return undefined;
  const texts = new Map<string, string>();
  await reader.preview(status, {
    ...memorySink(),
    takesPrivate: true,
    has: async ({ path, size = 0 }) => !TUNED_FILES.includes(path) || size > MAX_TUNED_FILE_BYTES,
    file: async ({ path }) => {
      const chunks: Buffer[] = [];
      return {
        write: async (bytes) => void chunks.push(Buffer.from(bytes)),
        close: async () => void texts.set(path, Buffer.concat(chunks).toString()),
        abort: async () => undefined,
      };
    },
  });
  return texts;
}

/** Reads the user's copy of the result, or else the provider's. */
async function readTexts(
  context: CommandContext,
  run: RunOverview,
): Promise<Map<string, string> | undefined> {
  const folder = await (await context.dekuper()).read(run).resultFolder();
  if (folder !== undefined && existsSync(join(folder, RECIPE_RESULT.report))) {
    const texts = TUNED_FILES.map(async (path) => [path, await readResultText(folder, path)] as const);
    return new Map(await Promise.all(texts));
  }
  return fetchTexts(context, run).catch((error: unknown) => {
    if (!isDekuperError(error)) throw error;
    return undefined;
  });
}

/** `typed` is what the user calls the run. Throws `WRONG_STATE`. */
export function requireSuccess({ end, isActive }: RunOverview, typed: string): void {
  if (end ? end.kind !== "succeeded" : isActive)
    throw new DekuperError("WRONG_STATE", end ? `${typed} did not succeed.` : `${typed} has not finished.`, {
      hint: end ? `\`dekuper show ${typed}\` says why.` : `\`dekuper attach ${typed}\` waits for it.`,
    });
}

/** Finds the run that has tuned a model. `typed` selects it in a later command. Throws `WRONG_STATE`, `USAGE` or `INPUT_MISSING`. */
export async function findTunedRun(
  context: CommandContext,
  text: string,
  systemMessage: string | undefined,
): Promise<TunedRun & { readonly typed: string }> {
  const session = await context.session();
  const run = await findRun(session, text);
  const typed = await unambiguousRunName(session, run);
  const { local, order, leases, consumer } = run;
  requireSuccess(run, typed);
  const texts = await readTexts(context, run);
  if (texts === undefined)
    throw new DekuperError(
      "INPUT_MISSING",
      `The result of ${typed} is not available: this machine has no copy, and its provider does not give one.`,
      {
        hint: local?.folder
          ? `Put it back into ${local.folder}, or repeat that run.`
          : "Try again later, or repeat that run.",
      },
    );
  const [lease] = leases;
  const access = session.dekuper.account.access(consumer);
  const spec =
    local?.launched?.spec ??
    (lease && (await fetchSpec({ ...access, lease, order, signal: context.signal })));
  const tuned = tunedRunOf(run, spec, texts);
  if (systemMessage !== undefined && tuned.kind !== "chat")
    throw new DekuperError("USAGE", `--system-message goes with a chat model, and ${typed} is none.`);
  if (tuned.kind === "chat" && systemMessage === undefined && !texts.get(RECIPE_RESULT.heldOut))
    context.out.warn(
      `The result of ${typed} does not say whether its rows had a system message. If they did, add --system-message.`,
    );
  return { ...tuned, system: systemMessage ?? tuned.system, typed };
}
