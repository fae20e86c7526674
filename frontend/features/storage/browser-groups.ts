import { type GroupRecord, groupText, type Host, isOpenGroup } from "@dekuper/client/internal/run-records";
import { isUnreadableRecord } from "@dekuper/client/internal/storage";
import type { Address } from "viem";
import { browserStore } from "./browser-store.ts";
import { reportProblem, withBrowserHint } from "./storage-problems.ts";

const texts = browserStore<string>("records");

/** The keys of the groups that have templates begin with this, in every market. */
export const OPEN_GROUP_PREFIX = "open group ";

/** Returns the store for one market's group records. Finished groups have other keys, so that a list of the open ones reads none. */
export function browserGroupStore(registry: Address): Host["store"]["groups"] {
  const [open, finished] = [`${OPEN_GROUP_PREFIX}${registry} `, `group ${registry} `];
  const decoded = new Map<string, { readonly text: string; readonly group: GroupRecord }>();
  const decode = (text: string | undefined, isStrict: boolean): GroupRecord | undefined => {
    if (text === undefined) return undefined;
    const known = [...decoded.values()].find((one) => one.text === text);
    try {
      const group = known?.group ?? groupText.decode(text);
      decoded.set(group.id, { text, group });
      return group;
    } catch (error) {
      if (!isUnreadableRecord(error)) throw error;
      reportProblem(`run ${error.code}`, withBrowserHint(error));
      if (isStrict && error.code === "VERSION_UNSUPPORTED") throw withBrowserHint(error);
      return undefined;
    }
  };
  const read = async (id: string) => (await texts.get(open + id)) ?? (await texts.get(finished + id));
  return {
    load: async (id) => decode(await read(id), false),
    save: async (group) => {
      const text = groupText.encode(group, await read(group.id));
      await texts.put((isOpenGroup(group) ? open : finished) + group.id, text);
      if (!isOpenGroup(group)) await texts.delete(open + group.id);
    },
    open: async (isStrict) =>
      (await texts.startingWith(open)).flatMap((text) => decode(text, isStrict) ?? []),
  };
}
