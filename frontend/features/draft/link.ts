import { type Draft, newDraft, TASK_FILE } from "./draft.ts";
import { asPreselected } from "./preselection.ts";
import { withoutSecrets } from "./secrets.ts";

const FILE_PARAM_PREFIX = "file:";

/** Returns a shareable URL path that opens the draft. The content is in the fragment, which is never sent to a server. */
export function shareLinkOf(draft: Draft): string {
  const { yaml, texts, sweep, duration } = withoutSecrets(draft);
  const parts = new URLSearchParams({
    [TASK_FILE]: yaml,
    ...(sweep && { sweep }),
    ...(duration && { duration }),
  });
  for (const [path, text] of Object.entries(texts)) parts.set(FILE_PARAM_PREFIX + path, text);
  return `/submit#${parts}`;
}

/** Parses the draft in a shared link's fragment. Returns undefined if there is none. */
export function parseDraftLink(hash: string): Draft | undefined {
  const {
    [TASK_FILE]: yaml,
    sweep,
    duration,
    ...rest
  } = Object.fromEntries(new URLSearchParams(hash.replace(/^#/, "")));
  if (yaml === undefined) return undefined;
  const texts = Object.entries(rest).flatMap(([name, text]) =>
    name.startsWith(FILE_PARAM_PREFIX) ? [[name.slice(FILE_PARAM_PREFIX.length), text]] : [],
  );
  const note = "This draft comes from a link. Read it before you run it, or give it a secret.";
  return asPreselected(newDraft({ yaml, texts: Object.fromEntries(texts), sweep, duration, note }));
}
