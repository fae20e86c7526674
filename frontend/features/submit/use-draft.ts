import { type Machine, parseGpu } from "@dekuper/protocol";
import Router from "next/router";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { useSettled } from "../../ui/use-settled.ts";
import type { Draft } from "../draft/draft.ts";
import { gpuOf, hasForm, unlessWrong, withFields, withGpu } from "../draft/edit.ts";
import { EXAMPLES } from "../draft/examples.ts";
import { withInferred } from "../draft/inferred.ts";
import {
  type DraftName,
  forgetDraft,
  isExample,
  keepDraft,
  keepOpened,
  keepSecrets,
  openDraft,
} from "../draft/kept-drafts.ts";
import { draftInLink } from "../draft/link.ts";
import { reread, withEditsNoted } from "../draft/sources.ts";
import { deleteUnneededCopies } from "../draft/stored-copies.ts";
import { useKey } from "../key/key-provider.tsx";
import { useNodes } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";

/** What the parts of the form share. */
export interface Editing {
  readonly draft: Draft;
  readonly onChange: (draft: Draft) => void;
  /** The mistakes, by field. */
  readonly problems: Readonly<Record<string, string>>;
}

/** A change that reads files. */
export type FilesChange = (draft: Draft) => Draft | Promise<Draft>;

interface Open {
  readonly name: DraftName;
  readonly draft: Draft;
  /** Counts the drafts that the page has opened. It stays when a draft gets a name of its own. */
  readonly number: number;
}

/** Time without typing before the task follows a change, in milliseconds. It is shorter than the plan's. */
const SETTLE_MS = 200;

/** Takes the link out of the address, so that a reload does not undo later changes. */
const forgetLink = (): Promise<unknown> =>
  Router.replace("/submit", undefined, { shallow: true }).catch((error: { cancelled?: boolean }) => {
    if (!error.cancelled) throw error; // else the user has gone on
  });

/** All machines of the market. Undefined while they are read. */
export function useMachines(): readonly Machine[] | undefined {
  const { data, error } = useNodes();
  return data?.flatMap(({ offer }) => offer?.machines ?? []) ?? (error ? [] : undefined);
}

/** The open draft, with what the page's address asks for: a draft of its own, or a GPU and a provider. Undefined while it is read. */
export function useDraft() {
  const { key } = useKey();
  const images = Object.keys(useNetwork().images);
  const [open, setOpen] = useState<Open>();
  const latest = useRef<Open>(undefined);
  const openings = useRef(0);
  const show = (next: Open): void => {
    latest.current = next;
    setOpen(next);
  };
  const keep = (draft: Draft): void => {
    const { name, number } = latest.current as Open;
    show({ name: keepDraft(name, draft), draft, number });
  };
  /** Shows a draft with its files as they are now, unless another has been opened meanwhile. */
  const begin = async (opening: Promise<readonly [DraftName, Draft]>): Promise<void> => {
    const number = ++openings.current;
    const [name, stored] = await opening;
    // Run reads the files again, and shows the error.
    const draft = await withInferred(await reread(stored).catch(() => stored), images).catch(() => stored);
    if (number === openings.current) show({ name, draft, number });
  };
  /** Begins again if the user has typed meanwhile. What merely follows from the files is not stored. */
  const apply = async (change: FilesChange, isEdit = false): Promise<Draft | undefined> => {
    const number = latest.current?.number;
    for (
      let before = latest.current;
      before !== undefined && before.number === number;
      before = latest.current
    ) {
      const draft = await withInferred(await change(before.draft), images);
      if (latest.current !== before) continue;
      if (isEdit) keep({ ...draft, isEdited: true });
      else if (draft !== before.draft) show({ ...before, draft });
      return draft;
    }
    return undefined;
  };

  const follow = useEffectEvent(async (left: AbortSignal) => {
    const { gpu, only } = Object.fromEntries(new URLSearchParams(location.search));
    const linked = draftInLink(location.hash);
    const wish = gpu === undefined ? undefined : unlessWrong(() => parseGpu(gpu));
    const asked = async (): Promise<readonly [DraftName, Draft]> => {
      if (linked) return [await keepOpened(linked), linked];
      const last = await openDraft(undefined, key);
      if (wish === undefined) return last;
      const [name, before] = hasForm(last[1]) ? last : await openDraft("Script", key);
      const draft = withEditsNoted(before, withFields(withGpu(before, wish), { only: only && [only] }));
      return [keepDraft(name, draft), draft];
    };
    await begin(asked());
    if ((linked || wish) && !left.aborted) await forgetLink();
  });
  const refresh = useEffectEvent((change: FilesChange) => void apply(change).catch(() => undefined)); // Run shows the error
  useEffect(() => {
    const left = new AbortController();
    void follow(left.signal).then(() => deleteUnneededCopies());
    addEventListener("hashchange", () => void follow(left.signal), left);
    addEventListener("focus", () => refresh(reread), left); // the user comes back from their editor
    return () => left.abort();
  }, []);
  const settled = useSettled(open?.draft, SETTLE_MS);
  useEffect(() => void (settled && refresh((draft) => draft)), [settled]);
  useEffect(() => void (open && key && keepSecrets(open.name, key)), [open, key]);

  if (open === undefined) return undefined;
  const { name, draft } = open;
  const choose = (other: DraftName): Promise<void> =>
    begin(
      openDraft(other, key).then(([name, next]) => {
        // An example takes over the GPUs that the user has chosen.
        if (gpuOf(draft).model === "" || !Object.values(EXAMPLES).includes(next)) return [name, next];
        const fitted = withGpu(next, gpuOf(draft));
        return [keepDraft(name, fitted), fitted];
      }),
    );
  return {
    ...open,
    onChange: (next: Draft): void => keep(withEditsNoted(draft, next)),
    changeFiles: (change: FilesChange): Promise<unknown> => apply(change, true),
    /** Returns the draft with its files as they are now. Undefined if another one is open by then. */
    readFiles: (): Promise<Draft | undefined> => apply(reread),
    choose,
    discard: async (): Promise<void> => {
      await forgetDraft(name);
      if (!isExample(name)) return choose("Script");
      const example = gpuOf(draft).model === "" ? EXAMPLES[name] : withGpu(EXAMPLES[name], gpuOf(draft));
      return begin(Promise.resolve([keepDraft(name, example), example]));
    },
  };
}
