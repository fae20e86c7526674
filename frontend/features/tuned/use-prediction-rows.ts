/** Reads the file that a tuned model is to label or answer, and starts over whenever the user changes a choice. */
import type { PickedFile } from "@dekuper/client";
import { isDekuperError } from "@dekuper/protocol";
import { type Choices as Candidates, choicesIn, type DataOptions, quotedList } from "@dekuper/tune/data";
import { predictTaskOf, type TunedRun, writePredictionRows } from "@dekuper/tune/recipes";
import { useMutation } from "@tanstack/react-query";
import { useRef, useState } from "react";
import { type PickedItem, topLevelEntriesOf } from "../draft/picked.ts";
import { deleteUnreservedFolders, RowFiles, reserveFolder } from "../recipe/row-files.ts";
import { draftOfFollowUp } from "./use-follow-up.ts";

export interface PredictChoices extends Pick<DataOptions, "columns" | "sheet" | "encoding" | "format"> {
  readonly picked: Promise<PickedItem[]>;
  readonly skipBadRows?: boolean | undefined;
}

/** What the form can offer for the file. It outlasts a reading that fails, so that a wrong choice can be undone. */
interface Offered extends Candidates {
  readonly isText?: boolean;
}

async function filesOf(item: PickedItem, folder = ""): Promise<PickedFile[]> {
  const path = folder + item.name;
  if (typeof item.content === "function") return [{ path, blob: await item.content() }];
  const entries = await topLevelEntriesOf(item);
  return (await Promise.all(entries.map(([name, content]) => filesOf({ name, content }, `${path}/`)))).flat();
}

/** The rows stay on disk until `signal` aborts, because an order may use them for as long as the tab is open. */
async function prepare(tuned: TunedRun, { picked, ...options }: PredictChoices, signal: AbortSignal) {
  const items = await picked;
  const files = (await Promise.all(items.map((item) => filesOf(item)))).flat();
  const [only] = files;
  const source =
    only && files.length === 1
      ? { name: only.path, content: only.blob }
      : { files: files.map(({ path, blob }) => ({ path, open: () => blob })) };
  await deleteUnreservedFolders();
  const { folder, release } = await reserveFolder();
  try {
    const written = new RowFiles(folder);
    const append = (path: string, content: string | Uint8Array) => written.append(path, content);
    const rows = await writePredictionRows(source, tuned, { ...options, append, signal });
    const draft = draftOfFollowUp(await predictTaskOf(tuned, { rows }), await written.finish());
    signal.throwIfAborted();
    signal.addEventListener("abort", release);
    const names = items.map(({ name }) => name);
    return { name: quotedList(names, 3), rows, draft };
  } catch (error) {
    release();
    throw error;
  }
}

export function usePredictionRows(tuned: TunedRun) {
  const [offered, setOffered] = useState<Offered>({});
  const reading = useRef<AbortController>(undefined);
  const { mutate, data, error, variables, isPending } = useMutation({
    mutationFn: (choices: PredictChoices) => {
      reading.current?.abort();
      reading.current = new AbortController();
      return prepare(tuned, choices, reading.current.signal);
    },
    networkMode: "always",
  });
  // Only an error shows each sheet's first row.
  const offer = ({ sheets, ...more }: Offered): void =>
    setOffered((known) => ({ ...known, ...more, sheets: known.sheets ?? sheets }));
  const read = (choices: PredictChoices): void => {
    if (choices.picked !== variables?.picked) setOffered({});
    mutate(choices, {
      onSuccess: ({ rows: { candidates, sheets, encoding } }) =>
        offer({
          columns: candidates,
          sheets: sheets?.map((name) => ({ name, values: [] })),
          isText: encoding !== undefined,
        }),
      onError: (problem) => {
        if (isDekuperError(problem)) offer(choicesIn(problem));
      },
    });
  };
  return { read, choices: variables, offered, data, error, isPending };
}
