/**
 * Holds the draft that is open on the New run page. Edits are saved immediately, settings are inferred again when typing
 * pauses, and files are reread when the window regains focus. Reading files is asynchronous, so a result is applied only
 * if the draft has not changed in the meantime.
 */

import { type Machine, parseGpu } from "@dekuper/protocol";
import Router from "next/router";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { useLeaveWarning } from "../../ui/use-leave-warning.ts";
import { useSettled } from "../../ui/use-settled.ts";
import type { Draft, DraftUpdate } from "../draft/draft.ts";
import { gpuOf, isFormEditable, undefinedIfInvalid, withGpu } from "../draft/edit.ts";
import { EXAMPLES, isStart, STARTS } from "../draft/examples.ts";
import { withInferredSettings } from "../draft/inferred.ts";
import {
  type DraftName,
  deleteDraft,
  openDraft,
  saveDraft,
  saveImportedDraft,
  saveSecrets,
} from "../draft/kept-drafts.ts";
import { parseDraftLink } from "../draft/link.ts";
import { asPreselected, withPreselected } from "../draft/preselection.ts";
import { rereadSources, withEditsTracked } from "../draft/sources.ts";
import { deleteUnneededCopies } from "../draft/stored-copies.ts";
import { useKey } from "../key/key-provider.tsx";
import { useNodes } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";

/** The props shared by all components that edit a draft. */
export interface DraftEditorProps {
  readonly draft: Draft;
  readonly onChange: (draft: Draft) => void;
  /** Validation messages, keyed by field path. */
  readonly problems: Readonly<Record<string, string>>;
}

interface OpenDraftState {
  readonly name: DraftName;
  readonly draft: Draft;
  /** A counter that increases whenever the page opens a draft. It does not change when a draft is saved under a new name. */
  readonly number: number;
}

/** How long typing must pause before settings are inferred again, in milliseconds. It is shorter than the pricing delay. */
const INFERENCE_DEBOUNCE_MS = 200;

/** Removes the query and fragment from the URL, so that a reload does not apply them again over later edits. */
const clearUrlParams = (): Promise<unknown> =>
  Router.replace("/submit", undefined, { shallow: true }).catch((error: { cancelled?: boolean }) => {
    if (!error.cancelled) throw error; // a cancellation means that the user navigated away
  });

/** Returns all machines offered on the market, or undefined while loading. */
export function useMachines(): readonly Machine[] | undefined {
  const { data, error } = useNodes();
  return data?.flatMap(({ offer }) => offer?.machines ?? []) ?? (error ? [] : undefined);
}

/** Returns the open draft and its actions, or undefined while loading. The URL may supply a draft, or a start, a GPU and a provider. */
export function useDraft() {
  const { key } = useKey();
  const images = Object.keys(useNetwork().images);
  const [open, setOpen] = useState<OpenDraftState>();
  const latest = useRef<OpenDraftState>(undefined);
  const openings = useRef(0);
  /** The added files that are still being read. Until then, the draft is saved without them. */
  const [additions, setAdditions] = useState<readonly Promise<unknown>[]>([]);
  useLeaveWarning(additions.length > 0);
  /** Sets the GPU and the provider that the URL named. They follow the user through the choices, until the first edit. */
  const fromUrl = useRef<(draft: Draft) => Draft>(undefined);
  const show = (next: OpenDraftState): void => {
    latest.current = next;
    setOpen(next);
  };
  const keep = (draft: Draft): void => {
    const { name, number } = latest.current as OpenDraftState;
    show({ name: saveDraft(name, draft), draft, number });
  };
  /** Rereads a draft's files and shows it, unless another draft has been opened in the meantime. */
  const begin = async (opening: Promise<readonly [DraftName, Draft]>): Promise<void> => {
    const number = ++openings.current;
    const [name, stored] = await opening;
    // Errors can be ignored here: clicking Run reads the files again and reports them.
    const draft = await withInferredSettings(await rereadSources(stored).catch(() => stored), images).catch(
      () => stored,
    );
    if (number === openings.current) show({ name, draft, number });
  };
  /** Applies a change, and retries if the user typed in the meantime. The result is saved only if `isEdit` is true. */
  const apply = async (change: DraftUpdate, isEdit = false): Promise<Draft | undefined> => {
    const number = latest.current?.number;
    for (
      let before = latest.current;
      before !== undefined && before.number === number;
      before = latest.current
    ) {
      const draft = await withInferredSettings(await change(before.draft), images);
      if (latest.current !== before) continue;
      if (isEdit) keep({ ...draft, isEdited: true });
      else if (draft !== before.draft) show({ ...before, draft });
      return draft;
    }
    return undefined;
  };

  const follow = useEffectEvent(async (left: AbortSignal) => {
    const { gpu, only, start } = Object.fromEntries(new URLSearchParams(location.search));
    const linked = parseDraftLink(location.hash);
    const request = gpu === undefined ? undefined : undefinedIfInvalid(() => parseGpu(gpu));
    const asked = async (): Promise<readonly [DraftName, Draft]> => {
      if (linked) return [await saveImportedDraft(linked), linked];
      const last = await openDraft(
        Object.keys(STARTS).find((name) => name.toLowerCase() === start),
        key,
      );
      if (request === undefined) return last;
      const [name, before] = isFormEditable(last[1]) ? last : await openDraft("Script", key);
      fromUrl.current = (draft) =>
        isFormEditable(draft) ? withPreselected(withGpu(draft, request), only) : draft;
      const draft = withEditsTracked(before, fromUrl.current(before));
      return [saveDraft(name, draft), draft];
    };
    await begin(asked());
    if ((linked || request || start) && !left.aborted) await clearUrlParams();
  });
  const refresh = useEffectEvent((change: DraftUpdate) => void apply(change).catch(() => undefined)); // clicking Run reports the error
  useEffect(() => {
    const left = new AbortController();
    void follow(left.signal).then(() => deleteUnneededCopies());
    addEventListener("hashchange", () => void follow(left.signal), left);
    addEventListener("focus", () => refresh(rereadSources), left); // the user may have edited files in another window
    return () => left.abort();
  }, []);
  const settled = useSettled(open?.draft, INFERENCE_DEBOUNCE_MS);
  useEffect(() => void (settled && refresh((draft) => draft)), [settled]);
  useEffect(() => void (open && key && saveSecrets(open.name, key)), [open, key]);

  if (open === undefined) return undefined;
  const { name, draft } = open;
  /** Carries the GPU model that the user has picked over to a new draft. */
  const withPickedMachine = (next: Draft): Draft => {
    const generated = draft.recipe?.generated;
    const request = gpuOf(draft);
    const isPicked =
      request.model !== "" && !(generated && gpuOf({ ...draft, yaml: generated }).model === request.model);
    return isPicked ? withGpu(next, request) : next;
  };
  /** Opens another draft, after applying `change` to it. */
  const choose = (other: DraftName, change?: DraftUpdate): Promise<void> =>
    begin(
      openDraft(other, key).then(async ([name, stored]) => {
        const fitted = Object.values(EXAMPLES).includes(stored) ? withPickedMachine(stored) : stored;
        const requested = (isStart(name) && fromUrl.current?.(fitted)) || fitted;
        const next = (await change?.(requested)) ?? requested;
        return [next === stored ? name : saveDraft(name, next), next];
      }),
    );
  return {
    ...open,
    onChange: (next: Draft): void => {
      fromUrl.current = undefined;
      keep(withEditsTracked(draft, next.isPreselected ? asPreselected(next) : next));
    },
    changeFiles: (change: DraftUpdate): Promise<unknown> => {
      const adding = apply(change, true);
      setAdditions((before) => [...before, adding]);
      return adding.finally(() => setAdditions((before) => before.filter((one) => one !== adding)));
    },
    /** Rereads the files and returns the updated draft, or undefined if another draft was opened in the meantime. */
    readFiles: (): Promise<Draft | undefined> =>
      Promise.allSettled(additions).then(() => apply(rereadSources)),
    choose,
    /** Opens a new draft, and leaves the current one as it is. */
    openCopy: (copy: Draft): Promise<void> => begin(saveImportedDraft(copy).then((name) => [name, copy])),
    discard: async (): Promise<void> => {
      await deleteDraft(name);
      if (!isStart(name)) return choose("Script");
      const example = withPickedMachine(STARTS[name].draft);
      return begin(Promise.resolve([saveDraft(name, example), example]));
    },
  };
}
