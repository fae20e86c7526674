/** The options of sbatch, and a parser that reads them as getopt_long does. */

/** A program's options. A name that ends with = takes a value, and `short` has pairs such as `n:ntasks`. */
export interface OptionTable {
  readonly long: readonly string[];
  readonly short: readonly string[];
}

const list = (text: string): string[] => text.trim().split(/\s+/);

/** The options of sbatch that have their effect here. */
export const APPLIED_SBATCH_OPTIONS: readonly string[] = list(`
  array= chdir= cpus-per-gpu= cpus-per-task= export= gpu-bind= gpus= gpus-per-node= gpus-per-task= gres= job-name=
  mem= mem-per-cpu= mem-per-gpu= mincpus= nodes= ntasks= ntasks-per-gpu= ntasks-per-node= requeue signal= tasks=
  tasks-per-node= time= tmp= wait-all-nodes=`);

export const SBATCH_OPTIONS: OptionTable = {
  long: [
    ...APPLIED_SBATCH_OPTIONS,
    ...list(`account= begin= constraint= dependency= error= exclude= exclusive hold mail-type= mail-user= no-kill
      nodelist= output= overcommit oversubscribe partition= qos= quiet time-min= verbose wait`),
  ],
  short:
    list(`A:account C:constraint D:chdir G:gpus H:hold J:job-name N:nodes O:overcommit Q:quiet W:wait a:array
    b:begin c:cpus-per-task d:dependency e:error k:no-kill n:ntasks o:output p:partition q:qos s:oversubscribe t:time
    v:verbose w:nodelist x:exclude`),
};

export interface ParsedOptions {
  /** The last value of each option, by its long name. */
  readonly values: ReadonlyMap<string, string>;
  /** The options that the table lacks, as typed but without their values. */
  readonly unknown: readonly string[];
  /** The words from the first one that is not an option. */
  readonly rest: readonly string[];
}

export function parseOptions(words: readonly string[], table: OptionTable): ParsedOptions {
  const [values, rest] = [new Map<string, string>(), [...words]];
  const unknown: string[] = [];
  while (/^-./.test(rest[0] ?? "")) {
    const word = rest.shift() ?? "";
    if (word === "--") break;
    const [, typed = "", attached] = /^(--[^=]*)(?:=(.*))?$/s.exec(word) ?? /^(-.)(.+)?$/s.exec(word) ?? [];
    const entry = findOption(typed, table);
    if (entry === undefined) {
      unknown.push(typed);
      if (attached === undefined && !rest[0]?.startsWith("-")) rest.shift();
      continue;
    }
    const takesValue = entry.endsWith("=");
    if (!takesValue && attached !== undefined && /^-[^-IKk]$/.test(typed)) rest.unshift(`-${attached}`);
    const name = entry.replace("=", "").replace(/^tasks/, "ntasks");
    values.set(name, takesValue ? (attached ?? rest.shift() ?? "") : "");
  }
  return { values, unknown, rest };
}

/** A long option may be abbreviated, as long as only one name fits. */
function findOption(typed: string, { long, short }: OptionTable): string | undefined {
  const name = (typed.startsWith("--") ? typed : short.find((pair) => pair[0] === typed[1]))?.slice(2);
  const matches = long.filter((entry) => name && entry.startsWith(name));
  return matches.length === 1 ? matches[0] : matches.find((entry) => entry.replace("=", "") === name);
}
