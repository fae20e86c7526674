"use client";

import type { TemplateName } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import { browserStore, VERSION } from "../storage/browser-store.ts";
import { keepText, readText } from "../storage/kept-text.ts";
import { starts, type TaskForm } from "./form.ts";

/** What the user has typed and chosen. Each template keeps its own form. */
export interface Draft {
  readonly template: TemplateName;
  readonly forms: Readonly<Record<TemplateName, TaskForm>>;
  readonly files: readonly File[];
}

const FIRST: Draft = { template: "batch", forms: starts, files: [] };
/** Where the next run's draft is kept; those of earlier runs are kept by task id. */
const NEXT = "next";
/** Where its text is kept at each keystroke. A reload cancels unfinished writes to `drafts`. */
const TYPED = `dekuper.draft.${VERSION}`;
const drafts = browserStore<Draft>("drafts");

/** The draft of the next run: it stays over a reload, with its files. Undefined while it is read. */
export function useDraft(): [draft: Draft | undefined, setDraft: (draft: Draft) => void] {
  const [draft, setDraft] = useState<Draft>();
  useEffect(() => {
    void drafts.get(NEXT).then((kept) => setDraft({ ...(kept ?? FIRST), ...readTyped() }));
  }, []);
  const keep = (next: Draft) => {
    setDraft(next);
    void keepNextDraft(next);
  };
  return [draft, keep];
}

/** Saves the draft from which a run was ordered. */
export async function keepDraftOf(taskId: string, draft: Draft): Promise<void> {
  await drafts.put(taskId, draft);
}

/** Returns the draft of an earlier run, or undefined if another browser ordered it. */
export function draftOf(taskId: string): Promise<Draft | undefined> {
  return drafts.get(taskId);
}

/** Saves a draft for the next run. */
export async function keepNextDraft(draft: Draft): Promise<void> {
  keepText(TYPED, JSON.stringify({ template: draft.template, forms: draft.forms }));
  await drafts.put(NEXT, draft);
}

const readTyped = (): Partial<Draft> => JSON.parse(readText(TYPED) ?? "{}");
