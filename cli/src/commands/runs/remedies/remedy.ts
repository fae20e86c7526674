/**
 * Finds what cures a failure. A wrong remedy costs the user another paid run, so each is checked against this machine and the
 * market, and one that the run already had is never offered again.
 */
import { existsSync } from "node:fs";
import { delimiter, isAbsolute, join } from "node:path";
import type { Advice } from "@dekuper/client";
import { observationsOf } from "@dekuper/client/internal/progress";
import { distributionOf, isStdlibModule, isWellKnownPackage } from "@dekuper/project/packages";
import { parseMiB, RESERVED_ENV } from "@dekuper/protocol";
import { formatUnits } from "viem";
import { durationArgument, hasFlag, plainCommandOf } from "../../../base/command-line.ts";
import { describeSetting } from "../../../output/caller-messages.ts";
import { formatAmount, formatMiB, formatSeconds } from "../../../output/format.ts";
import { REMEDY_SETTINGS, type Remedy } from "../advice.ts";
import type { Failure } from "./failure.ts";
import { excludedPathRemedy, fileRemedy, permissionRemedy, projectModuleRemedy } from "./files.ts";
import { closedHostRemedy, unreachableHostRemedy } from "./hosts.ts";
import { skippedLineRemedy } from "./skipped-lines.ts";

/** Shorter names of modules are often one letter apart. */
const MIN_MISSPELLED_LENGTH = 5;

export async function findRemedy(failure: Failure): Promise<Remedy | undefined> {
  const wasTried = ({ setting }: Remedy): boolean =>
    setting !== undefined && hasFlag(failure.again, REMEDY_SETTINGS[setting.name].flag, setting.value);
  const remedy = (await diagnosedRemedy(failure)) ?? (await remedyFromError(failure));
  if (remedy !== undefined && !wasTried(remedy)) return remedy;
  const guess = remedy === undefined ? excludedPathRemedy(failure) : undefined;
  return skippedLineRemedy(failure) ?? (guess && !wasTried(guess) ? guess : undefined);
}

async function diagnosedRemedy(failure: Failure): Promise<Remedy | undefined> {
  const { advice, token } = failure;
  switch (advice?.kind) {
    case undefined:
      return undefined;
    case "memory":
    case "storage":
      return sizeRemedy(advice, failure);
    case "shm":
      return sharedMemoryRemedy(advice, failure);
    case "duration":
      return {
        cause: `It needs more than ${formatSeconds(advice.had)}.`,
        setting: { name: "duration", value: durationArgument(advice.suggested) },
      };
    case "budget":
      return {
        cause: `Its budget of ${formatAmount(advice.had, token)} does not pay for another provider.`,
        setting: { name: "budget", value: formatUnits(advice.suggested, token.decimals) },
      };
    case "balance":
      return {
        cause: "Your balance was used up.",
        step: failure.isLab
          ? "ask the lab's founder for more credits"
          : "add money with `dekuper account deposit AMOUNT`",
      };
    case "host":
      return closedHostRemedy(advice, failure);
    case "unreachable-host":
      return unreachableHostRemedy("The command", advice, advice.isPrivate, failure.isLab);
    case "login":
      return passVariable(
        advice.variable,
        `${advice.service} asks for a login, and the task has no ${advice.variable}.`,
        failure,
      );
    case "gpu":
      return gpuRemedy(failure);
    case "gpu-memory":
      return {
        cause: "The GPU's memory is full.",
        step: `lower the batch size, or name a larger GPU in \`${describeSetting(failure, "gpu")}\``,
      };
    case "setup":
      return setupRemedy(failure);
    case "module":
      return moduleRemedy(advice.module, failure);
    case "file":
      return (await programRemedy(failure)) ?? fileRemedy(advice.words, failure);
  }
}

async function sizeRemedy(
  { kind, had, suggested }: Extract<Advice, { kind: "memory" | "storage" | "duration" }>,
  { machines }: Failure,
): Promise<Remedy> {
  const resource = kind === "memory" ? "memory" : "disk, with its packages and caches";
  const cause = `It needs more than ${formatMiB(had)} of ${resource}.`;
  const sizes = (await machines()).map((machine) =>
    kind === "memory" ? machine.memoryMiB : machine.storageMiB,
  );
  const largest = sizes.length === 0 ? suggested : Math.max(...sizes);
  const size = suggested <= largest ? suggested : largest - (largest % 1024);
  return size > had
    ? { cause, setting: { name: kind, value: formatMiB(size) } }
    : { cause: `${cause} No machine of this market has more.`, step: `make it use less ${kind}` };
}

async function sharedMemoryRemedy(
  { had, suggested, memory }: Extract<Advice, { kind: "shm" }>,
  failure: Failure,
): Promise<Remedy> {
  const { shmMiB, memoryMiB } = failure.spec.resources;
  const cause = `It needs more than ${formatMiB(had)} of shared memory (/dev/shm)${shmMiB ? "" : ", which is half of its memory"}.`;
  const { setting } =
    memory > memoryMiB
      ? await sizeRemedy({ kind: "memory", had: memoryMiB, suggested: memory }, failure)
      : {};
  if (memory > memoryMiB && setting === undefined)
    return {
      cause: `${cause} No machine of this market has more memory.`,
      step: "use fewer DataLoader workers or smaller batches, or raise `resources.shm` in a task file",
    };
  if (!shmMiB) return { cause, setting };
  // The largest machine may have less than was suggested.
  const size = suggested - (setting ? memory - parseMiB(setting.value) : 0);
  const step = `set \`resources.shm\` to ${formatMiB(size)} in ${failure.file ?? "the task file"}`;
  return { cause, step, setting, isStepEnough: true };
}

async function gpuRemedy({ spec, machines }: Failure): Promise<Remedy | undefined> {
  const all = await machines();
  if (all.length > 0 && all.every(({ gpus, isSimulated }) => gpus === 0 || isSimulated))
    return {
      cause: "The code needs a GPU, and this market has no real one.",
      step: "make the code use the CPU",
    };
  return spec.resources.gpus > 0
    ? undefined
    : { cause: "The code needs a GPU.", setting: { name: "gpu", value: "1" } };
}

const CONNECTION_FAILURE =
  /unable to access|resolve host|tunnel|dns error|timed out|Connection (refused|reset)/i;

async function setupRemedy(failure: Failure): Promise<Remedy> {
  const { again, file, spec, error, record } = failure;
  const cause = "The setup has failed, so the command did not start.";
  const found =
    (await programRemedy(failure)) ??
    (error && (await packageRemedy({ error: error.lines.join("\n") }, cause, failure)));
  // One more Python package does not help an installation that fails.
  if (found?.setting?.name === "apt") return found;
  const { refused } = observationsOf(failure.incidents, error?.lines.join("\n") ?? "");
  const privateHost = refused.find(({ reason }) => reason === "private");
  if (privateHost !== undefined) return unreachableHostRemedy("The setup", privateHost, true, failure.isLab);
  if (CONNECTION_FAILURE.test(error?.message ?? "") || refused.some(({ reason }) => reason !== "unlisted"))
    return {
      cause: "The setup could not reach a host, so the command did not start.",
      step: "look up the host in the log, and correct it or choose another provider",
    };
  if (record.run?.round !== undefined && /\b(already|File) exists\b/.test(error?.lines.join("\n") ?? ""))
    return {
      cause: "The setup ran again on the kept machine, and found its own earlier files there.",
      command: `dekuper stop ${record.run.taskId.slice(0, 10)}`,
    };
  const [listed] =
    /\b(requirements\S*\.txt|pyproject\.toml|environment\.ya?ml|setup\.py)\b/.exec(
      spec.setup?.match(/^# Installs .*/m)?.[0] ?? "",
    ) ?? [];
  const flags = ["--with", "--extra", "--apt", "--setup"].filter((flag) => hasFlag(again, flag));
  const places = [listed ?? (file && `\`setup\` in ${file}`) ?? [], flags].flat();
  return { cause, step: `correct ${places.join(" or ") || "the project's package files"}` };
}

async function moduleRemedy(module: string, failure: Failure): Promise<Remedy | undefined> {
  if (module === "dekuper")
    return {
      cause: "Python finds dekuper by PYTHONPATH, unless the provider must upgrade.",
      step: "end the command's PYTHONPATH with `:$PYTHONPATH`",
    };
  const cause = `Python lacks ${module}.`;
  const { flag, argument } = REMEDY_SETTINGS.with;
  const given = failure.isPython ? `${argument}=["PACKAGE"]` : `${flag} PACKAGE`;
  return (
    projectModuleRemedy(module, failure) ??
    misspellingRemedy(module, failure) ??
    (await packageRemedy({ module }, cause, failure)) ??
    // A library may name the package of its optional dependency.
    (await packageRemedy({ error: failure.error?.lines.join("\n") ?? "" }, cause, failure)) ??
    (isStdlibModule(module)
      ? { cause, step: "use a Python that has this module, or update the code" }
      : {
          cause,
          step: `name the package that provides it, in your requirements or with \`${given}\``,
          isStepEnough: true,
        })
  );
}

/** Notices swapped, doubled and dropped letters. On a public index, such a name is missing or a typosquatter's. */
function misspellingRemedy(module: string, { folder }: Failure): Remedy | undefined {
  if (module.length < MIN_MISSPELLED_LENGTH || isWellKnownPackage(module)) return undefined;
  const meant = [...module, ""]
    .flatMap((letter, at) => {
      const [before, after] = [module.slice(0, at), module.slice(at + 1)];
      return [
        before + after.slice(0, 1) + letter + after.slice(1),
        after[0] === letter ? before + after : module,
        ...[..."abcdefghijklmnopqrstuvwxyz"].map((dropped) => before + dropped + letter + after),
      ];
    })
    .find((name) => name !== module && (isWellKnownPackage(name) || existsSync(join(folder, `${name}.py`))));
  return meant === undefined
    ? undefined
    : {
        cause: `Python lacks ${module}, which looks like a misspelling of ${meant}.`,
        step: "correct the import",
      };
}

async function packageRemedy(
  lack: Parameters<Failure["findPackage"]>[0],
  cause: string,
  { findPackage }: Failure,
): Promise<Remedy | undefined> {
  const found = await findPackage(lack);
  return found && { cause, setting: { name: found.flag, value: found.value } };
}

const MISSING_PROGRAM = /(?:^|: )([\w.+-]+): (?:command )?not found$|"([\w.+-]+)": executable file not found/;

async function programRemedy(failure: Failure): Promise<Remedy | undefined> {
  const { error, incidents } = failure;
  const { message = "", lines = [] } = error ?? {};
  const isSpawned = lines.some((line) => line.endsWith("in _execute_child"));
  const logged = (isSpawned ? /No such file or directory: '([\w.+-]+)'$/ : MISSING_PROGRAM).exec(message);
  const observed = incidents.flatMap(
    (one) => (one.kind === "not-run" && one.reason === "not-found" && one.program) || [],
  );
  // A script that went on after a missing program may have failed for another reason.
  const program = logged?.slice(1).find(Boolean) ?? (error?.isRecognized ? undefined : observed[0]);
  if (program === undefined) return undefined;
  const { PATH = "", HOME } = failure.shell;
  const isInstalledHere = PATH.split(delimiter).some(
    (folder) => isAbsolute(folder) && !folder.startsWith(`${HOME}/`) && existsSync(join(folder, program)),
  );
  return packageRemedy({ program, isInstalledHere }, `The image has no \`${program}\`.`, failure);
}

const passVariable = (name: string, cause: string, { shell }: Failure): Remedy => ({
  cause,
  step: shell[name] === undefined ? `export ${name}` : undefined,
  setting: { name: "env", value: name },
});

const UNSET_VARIABLE = [
  /(\w+): (?:unbound variable|parameter (?:null or )?not set)/,
  /^\S+: (?:line )?\d+: ([A-Z][A-Z\d_]+): (?!(?:command )?not found|No such|Permission)/,
  /\b[Ee]nv(?:ironment)? var(?:iable)?:? \W?([A-Z][A-Z\d_]+)\b/,
  /\b([A-Z][A-Z\d_]+)\W? (?:env(?:ironment)? var|(?:is )?not set|must be set)/,
  /\b(?:[Ss]et|export) \W?([A-Z][A-Z\d]*_[A-Z\d_]+)\b(?!=)/,
];

function variableRemedy(failure: Failure): Remedy | undefined {
  const { message = "", lines = [] } = failure.error ?? {};
  const isEnviron = lines.some((line) => /(<frozen os>|\/os\.py)", line \d+, in __getitem__/.test(line));
  const name = [...(isEnviron ? [/^KeyError: '(\w+)'/] : []), ...UNSET_VARIABLE]
    .map((pattern) => pattern.exec(message)?.[1])
    .find(Boolean);
  if (name === undefined || /^\d/.test(name) || name in failure.spec.env) return undefined;
  const cause = `The task has no variable ${name}.`;
  if (/^((LOCAL_)?(RANK|WORLD_SIZE)|MASTER_(ADDR|PORT))$/.test(name))
    return { cause, step: "start the script with `torchrun` instead of `python`" };
  return RESERVED_ENV.test(name) || /^(PATH|HOME)$/.test(name)
    ? undefined
    : passVariable(name, cause, failure);
}

function answerRemedy({ again, isPython }: Failure): Remedy {
  const cause = "The command asks a question, and a run has no keyboard.";
  const command = plainCommandOf(again).join(" ");
  // Inside a pipeline, a bare script would lose its interpreter, and a secret's variable its value.
  const isPipeable = !isPython && /^[\w-]+(\.\d+)? [^$]+$/.test(command);
  return isPipeable
    ? { cause, step: "replace y with your answer", script: `echo y | ${command}` }
    : { cause, step: "replace `input()` in the code with your answer" };
}

function olderReleaseRemedy(message: string): Remedy | undefined {
  const [, title = "", version] =
    /\b(?:was|were|been) removed (?:in|from) (?:the )?([\w-]+) (?:v|version )?(\d+(?:\.\d+)*)/.exec(
      message,
    ) ?? [];
  const name = title.toLowerCase();
  if (!isWellKnownPackage(name)) return undefined;
  return {
    cause: `The code uses something that ${title} ${version} removed. Update the code, or try an older release, which may need an older Python.`,
    setting: { name: "with", value: `${distributionOf(name) ?? name}<${version}` },
  };
}

/** Looks for the causes that the SDK's diagnosis does not know. */
async function remedyFromError(failure: Failure): Promise<Remedy | undefined> {
  const { error, advice } = failure;
  const found = variableRemedy(failure) ?? permissionRemedy(failure) ?? (await programRemedy(failure));
  if (found !== undefined || error === undefined || advice?.kind === "module") return found;
  if (/^EOFError: EOF when reading a line/.test(error.message)) return answerRemedy(failure);
  if (
    /^AssertionError/.test(error.message) &&
    error.lines.some((line) => /^ +assert torch\.cuda\.is_available\(\)/.test(line))
  )
    return gpuRemedy(failure);
  return (
    olderReleaseRemedy(error.message) ??
    packageRemedy({ error: error.lines.join("\n") }, "A package is missing.", failure)
  );
}
