/**
 * Readers ignore fields that they do not know, so a node could run a later release's task without honouring all of it. Such a
 * task names what it adds in the spec's `needs`, and a node declines a name that it does not know. The names only refuse:
 * nothing may change its behaviour by one. This release has none.
 */
import { z } from "zod";
import { DekuperError } from "../base/errors.ts";

export const needsSchema = z
  .array(z.string().regex(/^[a-z][a-z0-9-]{0,39}$/))
  .min(1)
  .max(128);

/** Throws `VERSION_UNSUPPORTED` if a spec or an envelope has needs. The rest of it may be invalid. */
export function requireKnownNeeds(task: unknown): void {
  const unknown = z.object({ needs: needsSchema }).safeParse(task).data?.needs;
  if (unknown === undefined) return;
  throw new DekuperError(
    "VERSION_UNSUPPORTED",
    `The provider must upgrade: its node does not support ${new Intl.ListFormat("en").format(unknown)}.`,
    {
      details: { upgrade: "provider" },
      hint: "Choose another provider, or ask this one to upgrade Dekuper.",
    },
  );
}
