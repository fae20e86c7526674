"use client";

import type { RecordFormat } from "@dekuper/client";
import type { TemplateName } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import { browserStore } from "../storage/browser-store.ts";
import { keepRecord, readKeptRecord } from "../storage/kept-record.ts";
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
const TYPED = "dekuper.draft.2";
const TYPED_DRAFT: RecordFormat<Omit<Draft, "files">> = {
  name: "draft",
  version: 1,
  fields: { template: "string", forms: "object" },
};
const drafts = browserStore<Draft>("drafts");

/** The draft of the next run: it stays over a reload, with its files. Undefined while it is read. */
export function useDraft(): [draft: Draft | undefined, setDraft: (draft: Draft) => void] {
  const [draft, setDraft] = useState<Draft>();
  useEffect(() => {
    void drafts
      .get(NEXT)
      .then((kept) => setDraft(completed({ ...(kept ?? FIRST), ...readKeptRecord(TYPED_DRAFT, TYPED) })));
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
  keepRecord(TYPED_DRAFT, TYPED, { template: draft.template, forms: draft.forms });
  await drafts.put(NEXT, draft);
}

/** Fills in the templates and fields that the app which stored the draft did not have. */
function completed(draft: Draft): Draft {
  const forms = Object.entries(starts).map(([name, start]) => [
    name,
    { ...start, ...draft.forms[name as TemplateName] },
  ]);
  const template = Object.hasOwn(starts, draft.template) ? draft.template : FIRST.template;
  return { ...draft, template, forms: { ...draft.forms, ...Object.fromEntries(forms) } };
}
