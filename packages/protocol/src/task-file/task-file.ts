import { z } from "zod";
import { DekuperError, isDekuperError } from "../base/errors.ts";
import { msg, subject } from "../base/message.ts";
import { ADDRESS_PATTERN, BAD_CHECKSUM_MESSAGE, hasWrongChecksum } from "../base/typed-address.ts";
import {
  AMOUNT,
  formatSeconds,
  parseBytes,
  parseMiB,
  parseProviders,
  parseSeconds,
  parseVCpus,
  parseWorkers,
} from "../base/units.ts";
import { findingRuleOf } from "../findings/kinds.ts";
import { parseCapability } from "../task/capability.ts";
import { DESTINATIONS, destinationSchema, destinationsSchema } from "../task/destinations.ts";
import { exclusionsSchema } from "../task/exclusions.ts";
import { parseGpu } from "../task/gpu.ts";
import { ROLE_NAME_PATTERN, type TaskGroup } from "../task/group.ts";
import { arePathsDisjoint, MAX_VOLUMES, mountProblem } from "../task/mounts.ts";
import { isolationClasses } from "../task/resources.ts";
import { MAX_PER_GPU } from "../task/shared-gpu.ts";
import {
  MAX_KEEP_SECONDS,
  MAX_LONG_GRACE_SECONDS,
  MAX_RETRIES,
  MAX_RUN_SECONDS,
  MIN_HANG_SECONDS,
} from "../task/spec.ts";
import { parseStopSignal } from "../task/stop-signal.ts";
import { templateNames } from "../task/templates.ts";
import { inputSchema } from "./input.ts";
import { parseReplicas } from "./replicas.ts";

export { isVariableName, MAX_TASK_FILE_BYTES, tooLargeError } from "./limits.ts";
export { isListOfLines } from "./lines.ts";

/**
 * Restricts a schema to values that `parse` accepts, and reports what `parse` expected otherwise. Editors suggest the
 * `examples`.
 */
const refineWithParser = <Schema extends z.ZodType>(
  schema: Schema,
  parse: (value: z.output<Schema>) => unknown,
  ...examples: (string | number)[]
) =>
  schema
    .superRefine((value, context) => {
      try {
        parse(value);
      } catch (error) {
        const expected = isDekuperError(error) ? error.details.expected : undefined;
        context.addIssue({ code: "custom", message: `expected ${expected ?? examples[0]}` });
      }
    })
    .meta({ examples });

const memorySchema = (...examples: string[]) =>
  refineWithParser(z.string("expected memory such as 64Gi"), parseMiB, ...examples);
const countSchema = (message: string) => z.union([z.int(message), z.string()], message);
const durationSchema = (most: number, ...examples: string[]) =>
  refineWithParser(
    z.string(`expected a duration such as ${examples[0]}`),
    (text) => {
      if (parseSeconds(text) <= most) return;
      throw new DekuperError("UNIT_INVALID", "It is too long.", {
        details: { expected: `at most ${formatSeconds(most)}, such as ${examples[0]}` },
      });
    },
    ...examples,
  );
const moneyAmountSchema = z
  .union([z.string(), z.number()], "expected an amount such as 40 USDC")
  .refine((value) => AMOUNT.test(`${value}`.trim()), "expected an amount such as 40 USDC")
  .optional();

const NAME_PATTERN = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;
const INVALID_VOLUMES_MESSAGE =
  "expected lower-case names with their folders, such as { data: /data }; files of your machine go under inputs";
const INVALID_PER_GPU_MESSAGE = `expected a number of jobs from 1 to ${MAX_PER_GPU}`;
const INVALID_HANG_MESSAGE = "expected a time of at least 1m, such as 30m, or report";
const INVALID_RETRIES_MESSAGE = `expected a number of restarts from 0 to ${MAX_RETRIES}`;
const INVALID_PERCENT_MESSAGE = "expected a percentage from 1 to 100, such as 10";
const INVALID_NODE_MESSAGE = "expected a node's address, as `dekuper plan` shows it: 0x and 40 hex digits";
const nodeAddressesSchema = z
  .array(
    z
      .string(INVALID_NODE_MESSAGE)
      .regex(ADDRESS_PATTERN, INVALID_NODE_MESSAGE)
      .refine((text) => !hasWrongChecksum(text), BAD_CHECKSUM_MESSAGE),
  )
  .min(1, INVALID_NODE_MESSAGE)
  .max(256)
  .optional();

const fieldsSchema = z.strictObject({
  name: z
    .string("expected a name such as my-training")
    .regex(NAME_PATTERN, "expected lower-case letters, digits and -, at most 63")
    .describe("Name of the run, in lower-case letters, digits and -. Default: the name of the file."),
  template: z.enum(templateNames).optional().describe("A predefined environment. Default: container."),
  image: z
    .string("expected an image such as python:3.15")
    .optional()
    .meta({ examples: ["python:3.15", "ghcr.io/org/app:v1"] })
    .describe("Any image for linux/amd64, or a name that the network knows."),
  command: z
    .union(
      [z.string().min(1), z.array(z.string()).min(1)],
      "expected a command such as python3 /input/train.py",
    )
    .optional()
    .meta({ examples: ["torchrun train.py", ["python3", "train.py"]] })
    .describe(
      "A string is a shell script. A list of arguments runs as it is, and a list of lines runs as a script that ends at the first failure.",
    ),
  onRestart: z
    .union([z.string().min(1), z.array(z.string()).min(1)], "expected arguments such as --resume last.pt")
    .optional()
    .meta({ examples: ["--resume last.pt"] })
    .describe(
      "Arguments that the command gets only if it starts with saved files. They go to its end, or to the place of `$ON_RESTART`.",
    ),
  setup: z
    .union([z.string().min(1), z.array(z.string()).min(1)], "expected lines such as pip install peft")
    .optional()
    .describe("Shell lines that run once in each worker before the command, and end at the first failure."),
  env: z
    .union(
      [z.record(z.string(), z.union([z.string(), z.number(), z.boolean(), z.null()])), z.array(z.string())],
      "expected lines such as EPOCHS: 3",
    )
    .optional()
    .meta({ examples: [{ EPOCHS: 3 }, ["HF_TOKEN"]] })
    .describe("Environment variables. A name without a value takes the value from your own shell."),
  envFile: z
    .union(
      [
        z
          .string()
          .min(1)
          .transform((one) => [one]),
        z.array(z.string().min(1)),
      ],
      "expected a file such as .env",
    )
    .optional()
    .describe(
      "Files with environment variables, such as .env, as python-dotenv reads them. Values under `env` take precedence.",
    ),
  sendHubToken: z
    .boolean()
    .optional()
    .describe(
      "With false, providers never get HF_TOKEN: one in `envFile` stays on your machine, and one under `env` is an error. Default: they get it if `env` has it, or if `envFile` has it and the task can use it.",
    ),
  login: z
    .boolean("expected true or nothing")
    .optional()
    .describe(
      "For a private image: gives the run's provider your Docker login for the image's registry. Use a read-only token.",
    ),
  resources: z
    .strictObject(
      {
        gpu: refineWithParser(
          z.union(
            [z.int().min(0), z.string(), z.array(z.string()).min(1)],
            "expected GPUs such as 1, H100, 8x H100 or 24GB+",
          ),
          parseGpu,
          ...[1, "H100", 4090, "8x H100", "24GB+", "H100 or A100 80GB"],
        )
          .optional()
          .describe("Number, model or memory of the GPUs. A number above 1024 is a model. Default: none."),
        cpu: refineWithParser(
          z.union([z.number(), z.string()], "expected a number of vCPUs such as 4"),
          parseVCpus,
          4,
        )
          .optional()
          .describe("vCPUs, rounded up to whole ones. Default: 1, or up to 8 for each GPU."),
        memory: memorySchema("64Gi").optional().describe("Default: 1Gi, or up to 32Gi for each GPU."),
        storage: memorySchema("10Gi")
          .optional()
          .describe(
            "Disk space for inputs and everything that the task writes. Default: 2Gi, or the inputs and up to 100Gi for each GPU.",
          ),
        shm: memorySchema("8Gi")
          .optional()
          .describe("Size of /dev/shm, which counts as memory. Default: half of the memory."),
        isolation: z
          .enum(isolationClasses)
          .optional()
          .describe("Minimum isolation from the provider's machine. Default: container."),
        cuda: z
          .string("expected a version such as 12.4")
          .regex(/^\d{1,3}(\.\d{1,3}){0,2}\+?$/, "expected a version such as 12.4")
          .optional()
          .meta({ examples: ["12.4"] })
          .describe(
            "The machine's driver must run at least this CUDA. Default: any, but providers whose driver is too old for the image come last.",
          ),
        capability: refineWithParser(
          z.union([z.number(), z.string()], "expected a compute capability such as 7.5"),
          parseCapability,
          ...[7.5, "5.0-9.0"],
        )
          .optional()
          .describe("The GPUs' least compute capability, or a range of them. Default: any."),
        interconnect: z
          .enum(["rdma"])
          .optional()
          .describe(
            "With rdma, the workers of a provider share an InfiniBand or RoCE fabric. Each must take all GPUs of a machine. Default: TCP.",
          ),
        duration: durationSchema(MAX_RUN_SECONDS, "6h").describe("Time limit of the command."),
      },
      "expected fields such as { gpu: H100, duration: 6h }",
    )
    .describe("What each worker needs."),
  workers: refineWithParser(
    countSchema("expected a number such as 4, or a range such as 2-8"),
    parseWorkers,
    4,
    "2-8",
  )
    .optional()
    .describe(
      "Number of pods that run the command together. For a range, as many as are free. Default: 1, or 1 for each provider.",
    ),
  providers: refineWithParser(
    countSchema("expected a number such as 2, a range such as 2-8, or any"),
    parseProviders,
    ...[2, "2-8", "any"],
  )
    .optional()
    .describe(
      "Number of providers that share the workers evenly. For a range, as many as are free, each with the same share. For any, as few as have room for all workers. Default: 1.",
    ),
  perGpu: z
    .int(INVALID_PER_GPU_MESSAGE)
    .min(1, INVALID_PER_GPU_MESSAGE)
    .max(MAX_PER_GPU, INVALID_PER_GPU_MESSAGE)
    .optional()
    .meta({ examples: [4] })
    .describe(
      "Runs up to this many of your jobs on one GPU, which is paid for once. They divide its default CPUs, memory and disk. Default: 1.",
    ),
  only: nodeAddressesSchema.describe(
    "Addresses of the only nodes that may run the task. They count as trusted once you approve the file. Default: all that your trust policy admits.",
  ),
  never: nodeAddressesSchema.describe("Addresses of nodes that must not run the task."),
  region: z
    .array(z.string().trim().min(1, "expected a region such as DE"))
    .min(1, "expected a region such as DE")
    .optional()
    .meta({ examples: [["DE", "Paris"]] })
    .describe(
      "Use only nodes in these regions. DE and Berlin both match `Berlin, DE`. Nobody verifies a node's region.",
    ),
  interruptible: z
    .boolean("expected true or false")
    .optional()
    .describe(
      "Also accepts providers whose owners may take their GPUs back. A preempted run saves, stops paying, and resumes when a provider is free. Default: false.",
    ),
  grace: durationSchema(MAX_LONG_GRACE_SECONDS, "30s")
    .optional()
    .describe(
      "Time that the command has to save and end after its signal, 6h at most. A save that is still being written gets up to 10m, and one that writes nothing for 2m is killed. Above 2m, the copy of the save gets as long again. Default: 30s, or the time in `signal` up to 2m.",
    ),
  signal: refineWithParser(z.string("expected a signal such as USR1@5m"), parseStopSignal, "USR1@5m", "INT")
    .optional()
    .describe(
      "The signal on which the command saves at a stop, a move or its time limit. With `@5m`, it comes that long before the limit. Default: SIGTERM, or SIGINT for a process that handles only that.",
    ),
  inputs: z
    .array(inputSchema)
    .max(1024)
    .optional()
    .describe(
      "Files and folders beside the task file, such as [train.py, data/train], and others such as hf://org/model, s3://bucket/data, run://earlier-run/model or git+https://host/repository@v1. Each arrives at its own path in the folder where the task starts; { from: data/v2, to: data } gives another. With { from: data, split: true }, each worker gets only its share of the files. hf:// takes a file, a folder or a pattern after the name, and `include` and `exclude` beside `from`. A named path is uploaded even if git ignores it; `.` excludes what git ignores.",
    ),
  volumes: z
    .record(
      z.string().regex(NAME_PATTERN),
      z.string(INVALID_VOLUMES_MESSAGE).superRefine((path, context) => {
        const problem = mountProblem(path);
        if (problem !== undefined) context.addIssue({ code: "custom", message: `expected ${problem}` });
      }),
      INVALID_VOLUMES_MESSAGE,
    )
    .refine((all) => Object.keys(all).length <= MAX_VOLUMES, `expected at most ${MAX_VOLUMES} volumes`)
    .refine((all) => arePathsDisjoint(Object.values(all)), "expected folders of which none lies in another")
    .optional()
    .meta({ examples: [{ data: "/data" }] })
    .describe(
      "Named folders that outlive the run, each with its path in the task. The project's next run finds them as this one left them.",
    ),
  project: z
    .string("expected a name such as my-model")
    .min(1)
    .max(63)
    .optional()
    .describe("Tasks of one project share volumes and caches. Default: one for each repository."),
  cache: z
    .boolean("expected true or false")
    .optional()
    .describe(
      "The provider caches the inputs, the installed environment and the downloads of pip, uv and Hugging Face for the project's next run, encrypted. Default: true.",
    ),
  after: z
    .string("expected the name or id of a run")
    .regex(/^[a-z0-9][a-z0-9-]{0,79}$/, "expected the name or id of a run")
    .optional()
    .describe(
      "The name or id of a run. The task waits unbilled until that run has succeeded, and starts with its files in the working folder and /output.",
    ),
  keep: durationSchema(MAX_KEEP_SECONDS, "15m")
    .optional()
    .describe(
      "Keeps the machine this long after the command's end, at the same price, so that the project's next run starts there. Default: not at all.",
    ),
  network: z
    .union([destinationsSchema, destinationSchema.transform((one) => [one])], DESTINATIONS)
    .optional()
    .describe(
      'Hosts on the Internet that the task may connect to: names, sets such as huggingface, or "*". Default: none.',
    ),
  output: z
    .strictObject(
      {
        maxSize: refineWithParser(z.string("expected a size such as 1Gi"), parseBytes, "1Gi")
          .optional()
          .describe("Maximum size of the output of each worker. Default: as much as `storage`."),
        exclude: exclusionsSchema
          .optional()
          .meta({ examples: [["data/", "/tmp/shards"]] })
          .describe(
            "Paths that snapshots and the result leave out, as in .gitignore. A pattern applies in the working folder, /output, ~ and /tmp, unless it begins with /input or one of the others.",
          ),
        to: z
          .string()
          .regex(/^(s3|hf):\/\/[a-z0-9]/i, "expected s3://bucket/results or hf://org/name")
          .optional()
          .meta({ examples: ["s3://bucket/results", "hf://org/name"] })
          .describe(
            "Folder in your bucket, or repository of Hugging Face, that gets a copy of the result, with your own login.",
          ),
        folder: z
          .string()
          .regex(/^\w[\w.-]*(\/\w[\w.-]*)*$/, "expected a folder below /output, such as model")
          .optional()
          .meta({ examples: ["model"] })
          .describe(
            "Copies only the files in this folder below /output, straight into `output.to`, and only after a success.",
          ),
        publicLog: z
          .boolean("expected true or false")
          .optional()
          .describe("Copies the log to `output.to` even if everyone can read it there. Default: false."),
      },
      "expected { maxSize: 1Gi, to: s3://bucket/results }; `dekuper run --to` names a folder of this machine",
    )
    .optional()
    .describe("You get back what the task writes to /output."),
  checkpoints: z
    .string("expected s3://bucket/folder")
    .regex(/^s3:\/\/\S.{0,800}$/, "expected s3://bucket/folder")
    .optional()
    .meta({ examples: ["s3://bucket/checkpoints"] })
    .describe("Providers send encrypted snapshots straight to this bucket, and not to your machine."),
  shards: z
    .enum(["all", "own"])
    .optional()
    .describe(
      "With own, a worker that starts again gets only its own shards of `CHECKPOINT_DIR`, and the files that only one worker has. Default: all.",
    ),
  finalCheckpoint: z
    .enum(["copy", "skip"])
    .optional()
    .describe(
      "With skip, you do not pay for a copy of `CHECKPOINT_DIR` after a success, and `--resume` starts from the snapshot before. Default: copy.",
    ),
  notify: z
    .string("expected a URL, or $NAME for a variable of yours that holds one")
    .regex(
      /^(https?:\/\/\S+|\$[A-Za-z_]\w*)$/,
      "expected a URL, or $NAME for a variable of yours that holds one",
    )
    .optional()
    .meta({ examples: ["https://example.org/hook", "$SLACK_WEBHOOK"] })
    .describe(
      "A webhook that the supervisor calls when the run ends, fails or is short of money. No provider sees it, except that of a managed run's controller.",
    ),
  budget: moneyAmountSchema
    .meta({ examples: ["40 USDC"] })
    .describe(
      "Maximum price of the whole run. Default: twice the price of its time limit, and more if that is short.",
    ),
  prepaid: durationSchema(MAX_RUN_SECONDS, "1h")
    .optional()
    .describe("Time that is always paid in advance. Default: 1h, or the whole run if that is shorter."),
  rate: moneyAmountSchema
    .meta({ examples: ["2 USDC"] })
    .describe("Maximum price per hour. Default: no limit."),
  idle: durationSchema(MAX_RUN_SECONDS, "30m")
    .optional()
    .describe(
      "Stops the task if its log is silent for this long, also while your machine is off. With several providers, all logs must be silent. Default: never.",
    ),
  hang: z
    .union(
      [
        z.literal("report"),
        durationSchema(MAX_RUN_SECONDS, "30m").refine((time) => parseSeconds(time) >= MIN_HANG_SECONDS, {
          error: INVALID_HANG_MESSAGE,
          when: ({ issues }) => issues.length === 0,
        }),
      ],
      INVALID_HANG_MESSAGE,
    )
    .optional()
    .meta({ examples: ["30m"] })
    .describe(
      "How long a [stuck run](../guides/stuck-runs.md) waits before it restarts from its snapshot, or else saves and stops. With `report`, it keeps running. Default: 10m.",
    ),
  retries: z
    .int(INVALID_RETRIES_MESSAGE)
    .min(0, INVALID_RETRIES_MESSAGE)
    .max(MAX_RETRIES, INVALID_RETRIES_MESSAGE)
    .optional()
    .meta({ examples: [2] })
    .describe(
      "Restarts a failed command this many times, with the files that it has saved, wherever they are. A restart after a new save in `CHECKPOINT_DIR` needs none. Default: 0.",
    ),
  minUtilization: z
    .strictObject(
      {
        percent: z
          .int(INVALID_PERCENT_MESSAGE)
          .min(1, INVALID_PERCENT_MESSAGE)
          .max(100, INVALID_PERCENT_MESSAGE)
          .meta({ examples: [10] })
          .describe("The load that each GPU must reach."),
        window: durationSchema(MAX_RUN_SECONDS, "30m").describe("How long a GPU may stay below it."),
      },
      "expected { percent: 10, window: 30m }",
    )
    .optional()
    .describe("Saves and stops the run if one of its GPUs stays below a load. Default: no minimum."),
  allow: z
    .array(
      z
        .string("expected the kind of a finding")
        .refine(
          (kind) => findingRuleOf(kind)?.about !== "access",
          "expected a finding about the task; only the user can allow one about access, with --allow",
        ),
      "expected a list such as [sweep-not-read]",
    )
    .optional()
    .meta({ examples: [["sweep-not-read"]] })
    .describe("The kinds of [finding](findings.md) that do not stop this task."),
});

const roleSchema = z.strictObject(
  {
    replicas: refineWithParser(
      countSchema("expected a number such as 4, or a range such as 2-8"),
      parseReplicas,
      4,
      "2-8",
    )
      .optional()
      .describe(
        "Number of copies of the role, named ROLE-0, ROLE-1 and so on. For a range, the run starts with the minimum, and more join when there is room. Default: one, named as the role.",
      ),
    ...fieldsSchema.omit({
      name: true,
      budget: true,
      notify: true,
      after: true,
      providers: true,
      keep: true,
      perGpu: true,
    }).shape,
    resources: fieldsSchema.shape.resources.partial().optional().describe("What each worker needs."),
  },
  "expected fields such as { command: python3 serve.py }",
);

/** The schema of `task.yaml`, with units such as `64Gi` and `6h`. */
export const taskFileSchema = fieldsSchema
  .extend({
    roles: z
      .record(
        z.string().regex(ROLE_NAME_PATTERN),
        roleSchema,
        "expected names with their fields, such as { trainer: { command: python3 train.py }, ... }",
      )
      .optional()
      .describe(
        "Parts of one run that differ, such as a trainer and its rollout servers. Each overrides the top-level fields, and may have `replicas`. The first role leads: the run ends with it.",
      ),
  })
  .describe("A Dekuper task.");

export type TaskFile = z.infer<typeof taskFileSchema> & {
  /**
   * Set if the task was translated from a SkyPilot or dstack file. It holds the original command and notes on what differs
   * in Dekuper.
   */
  translated?: {
    readonly tool: string;
    readonly commandText: string;
    readonly notes: readonly string[];
    /** @internal The differences that change what runs, and therefore stop a launch. */
    readonly deviations?: readonly string[];
    /** @internal The clouds' regions and zones to which the original file confines the task. */
    readonly regions?: readonly string[];
    /** The defaults used for `resources` that the original file does not specify. */
    readonly defaults?: Readonly<Record<string, string>>;
    /** The names of the variables that were substituted into a path or the image name. */
    readonly expanded?: readonly string[];
    /** @internal The names of the variables that the file declares as secrets. */
    readonly secrets?: readonly string[];
    /** @internal The same for each role, if the file has several. */
    readonly roles?: Readonly<Record<string, NonNullable<TaskFile["translated"]>>>;
  };
  /** @internal For one trial of a parameter sweep, the names of the variables that vary between trials. */
  swept?: readonly string[];
  /** @internal Set if the command is one job of a list. */
  isListed?: true;
  /** @internal Set if the task is one replica of a role. */
  group?: TaskGroup;
  /** @internal For a replica, what each seat of its group takes from this machine. It has no scripts and no variable's value. */
  seatFiles?: readonly TaskFile[];
  /** @internal For a replica, the inputs that the file names outside its roles, which belong to none of them. */
  topLevelInputs?: TaskFile["inputs"];
  /** Details of how the task was inferred. Set only if `inferTask` generated it. */
  inferred?: {
    /** Whether the inferred task is stored in a task file. */
    readonly hasFile: boolean;
    readonly warnings: readonly { readonly kind: string; readonly message: string }[];
    /** The text to display instead of the generated command. */
    readonly commandText?: string;
    /** The command line that runs the same task again. */
    readonly again?: string;
    /** @internal The name that Dekuper has derived. It belongs to the project, unlike one that the user has chosen. */
    readonly name?: string;
    /** @internal True if the setup already installs what `--with` and `--extra` ask for. */
    readonly hasRequestedPackages?: boolean;
  };
  /** @internal Warnings about what flags have added to the task. */
  flagWarnings?: readonly { readonly kind: string; readonly message: string }[];
};

/** The published JSON Schema of `task.yaml`, for editors. */
export function taskFileJsonSchema(): Record<string, unknown> {
  const schema = z.toJSONSchema(taskFileSchema, { io: "input" });
  // `name` is not required, because it defaults to the file name. With roles, the lead may have the time limit.
  const { required: _, ...resources } = (schema.properties?.resources ?? {}) as z.core.JSONSchema.BaseSchema;
  const { required: __, ...optional } = schema;
  return {
    ...optional,
    properties: { ...schema.properties, resources },
    if: { required: ["roles"] },
    else: { required: ["resources"], properties: { resources: { required: ["duration"] } } },
    title: "Dekuper task.yaml",
  };
}

/**
 * Returns the task file's environment variables. A name without a value takes its value from `own`, the submitting user's
 * environment. If it is unset there, a list entry throws `ENV_MISSING`, and a map entry (`NAME:`) becomes empty.
 */
export function environmentOf(
  file: Pick<TaskFile, "env">,
  own: Readonly<Record<string, string | undefined>> = {},
): Record<string, string> {
  const ownValue = (name: string) => (Object.hasOwn(own, name) ? own[name] : undefined);
  if (!Array.isArray(file.env))
    return Object.fromEntries(
      Object.entries(file.env ?? {}).map(([name, value]) => [name, String(value ?? ownValue(name) ?? "")]),
    );
  return Object.fromEntries(
    file.env.map((item) => {
      const at = item.indexOf("=");
      if (at >= 0) return [item.slice(0, at), item.slice(at + 1)] as const;
      const value = ownValue(item);
      if (value !== undefined) return [item, value] as const;
      throw new DekuperError(
        "ENV_MISSING",
        msg`${subject(`env.${item}`)}got a bare name, expected ${item} to be set in your environment.`,
        { details: { field: `env.${item}` } },
      );
    }),
  );
}
