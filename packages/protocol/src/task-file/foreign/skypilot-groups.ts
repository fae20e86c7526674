/** Translates a job group of SkyPilot. Each task becomes a role, and the primary task leads. */

import { nameParts, type Part, type TranslatedMember } from "./members.ts";
import { fromSkyPilot } from "./skypilot.ts";
import { isYamlFields, quoteShellPath, type Translation, toArray, type YamlFields } from "./translation.ts";

const HEADER_FIELD_SUPPORT = { read: "name execution primary_tasks termination_delay", ignored: "" };
const GROUP_VARIABLE = String.raw`\$SKYPILOT_JOBGROUP_NAME\b|\$\{SKYPILOT_JOBGROUP_NAME\}`;
/** A number, a shell variable, or arithmetic. */
const NODE_INDEX = String.raw`\d{1,9}|\$\w{1,64}|\$\{\w{1,64}\}|\$\(\([^()\n]{1,64}\)\)`;

/** `tasks` has each document after the header, with Dekuper's own settings apart. `local` is as for `fromSkyPilot`. */
export function fromJobGroup(
  header: YamlFields,
  tasks: readonly { readonly task: YamlFields; readonly ours: YamlFields }[],
  to: Translation,
  local: (path: string) => string,
): TranslatedMember[] {
  if (header.execution !== "parallel")
    to.refuse("execution", "runs a file's tasks only in parallel; its own task files have `after`");
  to.check(header, HEADER_FIELD_SUPPORT);
  if (header.name == null || tasks.some(({ task }) => task.name == null))
    to.refuse("name", "needs one for the job group, and for each of its tasks");
  const group = String(header.name);
  const written = tasks.map(({ task }) => ({ name: String(task.name), nodes: task.num_nodes }));
  const parts = nameParts(written, "task", to);
  const lead = leadOf(header, parts, to);
  const notes = notesOn(header, parts, lead);
  const members = tasks.map(({ task, ours }, at): TranslatedMember => {
    const { name, role } = parts[at] as Part;
    const own = to.forMember(name);
    own.notes.push(...notes);
    if (parts.length > 1 && toArray(header.primary_tasks).length === 0)
      own.deviations.push(
        `The run would end with ${lead.name}, even if the other tasks are still working. Name the task that ends it in primary_tasks.`,
      );
    const exports = ` SKYPILOT_JOBGROUP_NAME=${quoteShellPath(group)}`;
    const fields = fromSkyPilot(withHostnames(task, group, parts, own), own, local, exports);
    return { role, fields, ours, to: own };
  });
  return members.toSorted((one, other) => Number(other.role === lead.role) - Number(one.role === lead.role));
}

function leadOf({ primary_tasks }: YamlFields, parts: readonly Part[], to: Translation): Part {
  const [primary = parts[0]?.name, second] = new Set(toArray(primary_tasks));
  if (second !== undefined)
    to.refuse("primary_tasks", "ends a run with one of its tasks: name only that one");
  return parts.find(({ name }) => name === primary) ?? to.refuse("primary_tasks", `finds no task ${primary}`);
}

function notesOn(header: YamlFields, parts: readonly Part[], lead: Part): string[] {
  const examples = parts.flatMap(({ name, hosts }) =>
    hosts.slice(0, 2).map((host, node) => `${host} for ${name}-${node}.${header.name}`),
  );
  const notes = [
    `Host names are translated in run, setup and envs. In your own programs, write ${examples.join(", ")}.`,
  ];
  if (parts.length > 1 && header.termination_delay != null)
    notes.push(
      `termination_delay: the other tasks get their signal to stop as soon as ${lead.name} has ended.`,
    );
  return notes;
}

const escapeRegExp = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

/** Replaces SkyPilot's host names, such as `trainer-0.my-group`, because a task cannot add any to its `/etc/hosts`. */
function withHostnames(task: YamlFields, group: string, parts: readonly Part[], to: Translation): YamlFields {
  const names = parts.map(({ name }) => escapeRegExp(name)).join("|");
  const domain = String.raw`${GROUP_VARIABLE}|${escapeRegExp(group)}(?![\w-])`;
  const pattern = new RegExp(String.raw`(?<![\w.])(?<!\w-)(${names})-(${NODE_INDEX})\.(?:${domain})`, "g");
  const translate = (field: string, text: unknown): unknown => {
    if (typeof text !== "string") return text;
    const translated = text.replace(pattern, (whole, name: string, node: string) => {
      const { role, hosts } = parts.find((part) => part.name === name) as Part;
      if (!node.startsWith("$")) return hosts[Number(node)] ?? to.refuse(field, `finds no node ${whole}`);
      if (parts.length === 1) return `worker-${node}`;
      // Only a shell can tell whether this is the first node, which has no number.
      return field === "envs" ? whole : `${role}$(test ${node} = 0 || printf %s -w${node})`;
    });
    if (new RegExp(String.raw`\.(?:${GROUP_VARIABLE}):`).test(translated))
      to.refuse(field, "translates a host name only if it is written as TASK-NUMBER.GROUP");
    return translated;
  };
  const { setup, run, envs } = task;
  const script = (field: string, lines: unknown) =>
    lines == null ? lines : toArray(lines).map((line) => translate(field, line));
  return {
    ...task,
    setup: script("setup", setup),
    run: script("run", run),
    envs: isYamlFields(envs)
      ? Object.fromEntries(Object.entries(envs).map(([name, value]) => [name, translate("envs", value)]))
      : script("envs", envs),
  };
}
