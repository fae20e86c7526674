import { DekuperError } from "../../base/errors.ts";
import { type Message, msg, onCommandLine } from "../../base/message.ts";
import { singleQuoted } from "../../base/shell-quote.ts";
import { parseMiB } from "../../base/units.ts";
import { RESERVED_ENV } from "../../task/spec.ts";
import type { TaskFile } from "../task-file.ts";

/** A YAML map whose values are strings, lists, maps or null. */
export type YamlFields = Readonly<Record<string, unknown>>;

export const isYamlFields = (value: unknown): value is YamlFields =>
  typeof value === "object" && value !== null && !Array.isArray(value);
export const toArray = (value: unknown): readonly unknown[] => [value ?? []].flat();

/** One kind of GPU that a task accepts. An empty `model` matches any GPU. */
export interface Accelerator {
  readonly model: string;
  readonly count: number;
}

const NON_NVIDIA_PATTERN =
  /^(amd|intel|google|tenstorrent|tpu|tt-|v\d\w*-\d|mi\d|gaudi|inferentia|trainium)/i;
/** Default resources per GPU. SkyPilot and dstack give a task the whole machine, so their files often specify only GPUs. */
const DEFAULTS_PER_GPU = { cpu: 4, memoryGiB: 16 };

/** The fields that say where a task may run. `infra` does so only with a second part, as in `aws/eu-west-1`. */
const namesRegion = (field: string, value: unknown): boolean =>
  ["region", "zone", "regions", "availability_zones"].includes(field) ||
  (field === "infra" && /\/[^*/]/.test(String(value)));

/** Shell shims for `sudo`, `conda` and `uv`. Each is prepended to scripts that match its pattern. */
const SHELL_SHIMS: readonly (readonly [RegExp, string])[] = [
  [/\bsudo\b/, 'sudo() { while case $1 in -*) shift ;; *) false ;; esac; do :; done; env "$@"; }'],
  [/\bconda (de)?activate\b/, 'if command -v conda >/dev/null; then eval "$(conda shell.bash hook)"; fi'],
  [/\buvx? /, "command -v uv >/dev/null || python3 -m pip install --quiet uv"],
];

/** Accumulates the inputs, variables, setup commands and user notes while a SkyPilot or dstack task is translated. */
export class Translation {
  readonly inputs: { from: string; to: string }[] = [];
  readonly notes: string[] = [];
  /** The differences that change what runs. */
  readonly deviations: string[] = [];
  /** Defaults for the resources that the file does not specify. A GPU task gets more than these if the machine has more. */
  readonly defaults: Record<string, string> = {};
  /** The names of the variables that were substituted into a path or the image name. */
  readonly expanded = new Set<string>();
  /** The names of the variables that the file declares as secrets. */
  readonly secrets: string[] = [];
  private readonly flags: ReadonlyMap<string, string>;
  private readonly tool: string;
  private readonly fileName: string;
  private readonly env = new Map<string, string | undefined>();
  /** Shell lines that put files where the task expects them. */
  private readonly placing: string[] = [];
  private readonly ignored: string[] = [];
  private readonly regions: string[] = [];
  private savesCheckpoint = false;
  /** The script as the user wrote it. */
  commandText = "";

  /** `flags` holds the variables that the user passes with `--env`. */
  constructor(tool: string, fileName: string, flags: Readonly<Record<string, string>> = {}) {
    this.flags = new Map(Object.entries(flags));
    this.tool = tool;
    this.fileName = fileName;
  }

  /** Starts the translation of one task of a group, whose errors name it. */
  forMember(label: string): Translation {
    return new Translation(this.tool, `${this.fileName}: ${label}`, Object.fromEntries(this.flags));
  }

  /** Returns what the plan and the log need to know of the translation. */
  summary(): NonNullable<TaskFile["translated"]> {
    const { tool, commandText, notes, deviations, regions, defaults, secrets, expanded } = this;
    return {
      tool,
      commandText: commandText.trimEnd(),
      notes,
      ...(deviations.length > 0 && { deviations }),
      ...(regions.length > 0 && { regions }),
      defaults,
      ...(secrets.length > 0 && { secrets }),
      ...(expanded.size > 0 && { expanded: [...expanded] }),
    };
  }

  /** Throws `TASK_FILE_INVALID`. `why` completes the sentence "Dekuper ...". */
  refuse(field: string, why: Message): never {
    throw new DekuperError("TASK_FILE_INVALID", msg`${this.fileName}: ${field}: Dekuper ${why}.`, {
      details: { tool: this.tool, got: field },
      hint: `docs/guides/migrating.md says what Dekuper reads of ${this.tool}'s files.`,
    });
  }

  /** Rejects any field that is listed in neither `read` nor `ignored`. `refused` gives specific reasons for some fields. */
  check(
    fields: YamlFields,
    {
      read,
      ignored,
      refused = {},
    }: { read: string; ignored: string; refused?: Readonly<Record<string, string>> },
    prefix = "",
  ): void {
    for (const [name, value] of Object.entries(fields)) {
      if (value === null || value === "false" || read.split(" ").includes(name)) continue;
      if (!ignored.split(" ").includes(name))
        this.refuse(prefix + name, (Object.hasOwn(refused, name) && refused[name]) || "has nothing like it");
      this.ignored.push(name);
      if (namesRegion(name, value)) this.regions.push(...toArray(value).map(String));
    }
  }

  /** Adds environment variables from a map or a list of `NAME=VALUE`. The user must supply any value that is missing. */
  addVariables(given: unknown): void {
    const entries = isYamlFields(given)
      ? Object.entries(given)
      : toArray(given).map((item) => /^([^=]*)(?:=(.*))?$/s.exec(String(item))?.slice(1) ?? []);
    for (const [name, value] of entries)
      this.env.set(String(name), value == null ? undefined : String(value));
  }

  /** Substitutes the task's variables into a field's text. Unknown variables are left unchanged. */
  expand(field: string, text: string): string {
    return text.replace(/\$\{?(\w+)\}?/g, (whole, name: string) => {
      const value = this.flags.get(name) ?? this.env.get(name);
      if (value === undefined && this.env.has(name))
        this.refuse(field, msg`needs the value of ${name}${onCommandLine(`: give --env ${name}=VALUE`)}`);
      if (value !== undefined) this.expanded.add(name);
      return value ?? whole;
    });
  }

  /** Returns a field that must be a map. */
  fieldsAt(field: string, given: unknown): YamlFields {
    return isYamlFields(given)
      ? given
      : given == null
        ? {}
        : this.refuse(field, "expects a map of fields here");
  }

  /** Sends a file, a folder or a bucket's content to a path in the pod. */
  send(field: string, from: string, path: string): void {
    if (/^\w+:\/\//.test(from) && !/^(s3|hf|https?):/.test(from)) this.refuse(field, `cannot read ${from}`);
    const relative = path.replace(/^(~\/sky_workdir(\/|$)|\.(\/|$))/, "");
    const to = /^[~/]/.test(relative) ? `mounts/${this.inputs.length}` : relative;
    this.inputs.push({ from, to });
    if (to !== relative) this.link(`/input/${to}`, path);
  }

  /** Gives the task an empty folder at a path, which comes back with the result. */
  keep(field: string, path: string): void {
    const plain = path.replace(/\/+$/, "");
    const name = plain.replace(/^\W+/, "").replace(/\W+/g, "-");
    if (plain === "/checkpoint") this.savesCheckpoint = true;
    else if (!/^\/output(\/|$)/.test(plain)) this.link(`/output/${name}`, plain, true);
    this.notes.push(
      `${field}: ${path} begins empty, each worker has its own, and it comes back with the result.`,
    );
  }

  link(target: string, path: string, isFolder = false): void {
    const place = quoteShellPath(path);
    this.placing.push(
      `mkdir -p ${isFolder ? `${target} ` : ""}"$(dirname ${place})" && ln -sfnT ${target} ${place} || exit`,
    );
  }

  /**
   * Symlinks the inputs that have relative paths into another folder. If the image already has that folder, each input is
   * linked separately.
   */
  showInputsIn(path: string): void {
    if (this.inputs.every(({ to }) => to.startsWith("mounts/")) || /^\/input\/*$/.test(path)) return;
    const place = quoteShellPath(path);
    this.placing.push(
      `if [ -d ${place} ]; then for input in /input/* /input/.[!.]*; do [ ! -e "$input" ] || ln -sfnT "$input" ${place}/"\${input##*/}" || exit; done`,
      `else mkdir -p "$(dirname ${place})" && ln -sT /input ${place} || exit; fi`,
    );
  }

  /**
   * Builds the `resources` section. It keeps the first GPU type and any alternatives with the same count. Sizes without a
   * unit are in GB.
   */
  resources(
    field: string,
    kinds: readonly Accelerator[],
    sizes: Record<"cpu" | "memory" | "storage" | "shm", unknown>,
  ): YamlFields {
    const ours = kinds.filter(({ model }) => !NON_NVIDIA_PATTERN.test(model));
    if (ours.length === 0 && kinds.length > 0)
      this.refuse(field, `has only NVIDIA's GPUs, no ${kinds[0]?.model}`);
    const count = ours[0]?.count ?? 0;
    const gpu = ours
      .filter((kind) => kind.count === count)
      .map(({ model }) => (model ? `${count}x ${model}` : `${count}`));
    const [cpu, memory, storage, shm] = [sizes.cpu, sizes.memory, sizes.storage, sizes.shm].map(lowerBoundOf);
    const withUnit = (size?: string) => size?.replace(/^[\d.]+$/, "$&GB");
    const mib = (size?: string) => (size === undefined ? 0 : parseMiB(withUnit(size) ?? ""));
    // In Dekuper, shared memory counts towards the memory limit.
    const memoryMiB = Math.max(
      mib(memory ?? `${Math.max(8, count * DEFAULTS_PER_GPU.memoryGiB)}`),
      2 * mib(shm),
    );
    const amounts = {
      cpu: cpu ?? Math.max(2, count * DEFAULTS_PER_GPU.cpu),
      memory: `${memoryMiB}Mi`,
      storage: withUnit(storage) ?? "100Gi",
    };
    for (const name of ["cpu", "memory", "storage"] as const)
      if (sizes[name] == null) this.defaults[name] = `${amounts[name]}`;
    return { ...(count > 0 && { gpu: gpu.length === 1 ? gpu[0] : gpu }), ...amounts, shm: withUnit(shm) };
  }

  /** Returns the translated task file fields. `variables` is shell code that exports the other tool's built-in variables. */
  finish(task: {
    variables: string;
    setup?: string | undefined;
    run: string;
    image?: string | undefined;
  }): YamlFields {
    const { variables, setup = "", run, image } = task;
    // A task file's `env` may not override Dekuper's reserved variables, so those are exported in the script instead.
    const own = [...this.env].filter(([name]) => RESERVED_ENV.test(name));
    const env = [...this.env].filter(([name]) => !RESERVED_ENV.test(name));
    // SkyPilot and dstack provide an active Python environment for uv to install into. Use the system Python in its place.
    if (/\buv pip\b/.test(setup + run) && !/\buv (venv|sync)\b|\bactivate\b/.test(setup + run))
      env.push(["UV_SYSTEM_PYTHON", "1"]);
    const scriptOf = (text: string, first: readonly string[]) =>
      [
        "#!/bin/bash",
        variables,
        ...own.flatMap(([name, value]) =>
          value === undefined ? [] : `export ${name}=${singleQuoted(value)}`,
        ),
        ...first,
        ...SHELL_SHIMS.flatMap(([sign, line]) => (sign.test(text) ? [line] : [])),
        text,
      ].join("\n");
    const saving = this.savesCheckpoint ? ["trap 'cp -a /checkpoint /output/' EXIT"] : [];
    if (this.ignored.length > 0) this.notes.push(`Dekuper ignores ${[...new Set(this.ignored)].join(", ")}.`);
    return {
      ...(image === undefined ? { template: "pytorch" } : { image }),
      ...(setup + this.placing.join("") !== "" && { setup: scriptOf(setup, [...this.placing, "set +e"]) }),
      command: scriptOf(run, saving),
      env: env.map(([name, value]) => (value === undefined ? name : `${name}=${value}`)),
      inputs: this.inputs,
      network: "*",
    };
  }
}

/** Returns the `git+` input URL for a repository. It also accepts the `git@host:name` form. */
export const gitInputUrl = (url: unknown, version: unknown): string =>
  `git+${String(url).replace(/^([\w.-]+@[\w.-]+):/, "ssh://$1/")}${version ? `@${version}` : ""}`;

/** Quotes a path for a shell, except for the `~` at its beginning. */
export const quoteShellPath = (path: string): string =>
  path
    .replace(/(?<=[^/])\/+$/, "")
    .replace(/^(~(?:\/|$))?(.*)$/s, (_, home = "", rest) => home + (rest && singleQuoted(rest)));

/** Returns the lower bound of `4+`, `24GB..`, `1..8` or `{ min: 1 }`, or the upper bound if there is no other, as in `..8`. */
export function lowerBoundOf(range: unknown): string | undefined {
  if (isYamlFields(range)) return lowerBoundOf(range.min ?? range.max);
  return range == null ? undefined : String(range).replace(/\+$/, "").split("..").find(Boolean)?.trim();
}
