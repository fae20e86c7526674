/**
 * Finds what cures a failure. A wrong remedy costs the user another paid run, so each is checked against the user's machine and
 * the market, and one that the run already had is never offered again.
 */
import { distributionOf, isStdlibModule, isWellKnownPackage } from "@dekuper/project/packages";
import { anyPackage, formatAmount, formatSeconds, msg, onCommandLine, RESERVED_ENV } from "@dekuper/protocol";
import { formatUnits } from "viem";
import { durationArgument } from "../../base/duration-text.ts";
import { observationsOf } from "../read/observations.ts";
import { closedHostRemedy, unreachableHostRemedy } from "./hosts.ts";
import type { Failure, Remedy } from "./remedy.ts";
import { gpuMemoryRemedy, gpuRemedy, sharedMemoryRemedy, sizeRemedy } from "./resources.ts";
import { skippedLineRemedy } from "./skipped-lines.ts";

/** Shorter names of modules are often one letter apart. */
const MIN_MISSPELLED_LENGTH = 5;

/** After any other end, the command was cut off, so the lines that it could not run are not the cause. */
const OWN_ENDS: readonly Failure["kind"][] = ["failed", "succeeded", "incomplete"];

export async function findRemedy(known: Failure): Promise<Remedy | undefined> {
  const failure = OWN_ENDS.includes(known.kind) ? known : { ...known, incidents: [] };
  const wasTried = ({ setting }: Remedy): boolean => setting !== undefined && failure.hadSetting(setting);
  const remedy = (await diagnosedRemedy(failure)) ?? (await remedyFromError(failure));
  if (remedy !== undefined && !wasTried(remedy)) return remedy;
  const guess = remedy === undefined ? failure.clues?.excludedPath(failure) : undefined;
  return skippedLineRemedy(failure) ?? (guess && !wasTried(guess) ? guess : unseenFileRemedy(failure));
}

/** Without a look at the user's files, nothing tells a misspelled path from one that was not uploaded. */
const unseenFileRemedy = ({ advice, clues }: Failure): Remedy | undefined =>
  advice?.kind === "file" && clues === undefined
    ? {
        cause: "The task did not find a file or a program.",
        step: "check its name, and add the file by itself if git ignores it",
      }
    : undefined;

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
          : msg`add money ${onCommandLine("with `dekuper account deposit AMOUNT`", "to your account")}`,
      };
    case "host":
      return closedHostRemedy(advice);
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
      return gpuMemoryRemedy(failure);
    case "setup":
      return setupRemedy(failure);
    case "module":
      return moduleRemedy(advice.module, failure);
    case "file":
      return (await programRemedy(failure)) ?? failure.clues?.missingFile(advice.words, failure);
  }
}

const CONNECTION_FAILURE =
  /unable to access|resolve host|tunnel|dns error|timed out|Connection (refused|reset)/i;

async function setupRemedy(failure: Failure): Promise<Remedy> {
  const { file, spec, error, setupFlags = [], reusedMachine } = failure;
  const cause = "The setup has failed, so the command did not start.";
  const found =
    (await programRemedy(failure)) ??
    (error && (await packageRemedy({ error: error.lines.join("\n") }, cause, failure)));
  // One more Python package does not help an installation that fails.
  if (found?.setting?.name === "apt") return found;
  const { refused } = observationsOf(failure.incidents);
  const privateHost = refused.find(({ reason }) => reason === "private");
  if (privateHost !== undefined) return unreachableHostRemedy("The setup", privateHost, true, failure.isLab);
  if (CONNECTION_FAILURE.test(error?.message ?? "") || refused.some(({ reason }) => reason !== "unlisted"))
    return {
      cause: "The setup could not reach a host, so the command did not start.",
      step: "look up the host in the log, and correct it or choose another provider",
    };
  if (reusedMachine !== undefined && /\b(already|File) exists\b/.test(error?.lines.join("\n") ?? ""))
    return {
      cause: "The setup ran again on the kept machine, and found its own earlier files there.",
      command: `dekuper stop ${reusedMachine.slice(0, 10)}`,
    };
  const [listed] =
    /\b(requirements\S*\.txt|pyproject\.toml|environment\.ya?ml|setup\.py)\b/.exec(
      spec.setup?.match(/^# Installs .*/m)?.[0] ?? "",
    ) ?? [];
  const places = [listed ?? (file && `\`setup\` in ${file}`) ?? [], setupFlags].flat();
  return { cause, step: `correct ${places.join(" or ") || "the project's package files"}` };
}

async function moduleRemedy(module: string, failure: Failure): Promise<Remedy | undefined> {
  if (module === "dekuper")
    return {
      cause: "Python finds dekuper by PYTHONPATH.",
      step: "end the command's PYTHONPATH with `:$PYTHONPATH`",
    };
  const cause = `Python lacks ${module}.`;
  return (
    failure.clues?.projectModule(module, failure) ??
    misspellingRemedy(module, failure) ??
    (await packageRemedy({ module }, cause, failure)) ??
    // A library may name the package of its optional dependency.
    (await packageRemedy({ error: failure.error?.lines.join("\n") ?? "" }, cause, failure)) ??
    (isStdlibModule(module)
      ? { cause, step: "use a Python that has this module, or update the code" }
      : {
          cause,
          step: msg`name the package that provides it, in your requirements or with ${anyPackage()}`,
          isStepEnough: true,
        })
  );
}

/** Notices swapped, doubled and dropped letters. On a public index, such a name is missing or a typosquatter's. */
function misspellingRemedy(module: string, { clues }: Failure): Remedy | undefined {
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
    .find((name) => name !== module && (isWellKnownPackage(name) || clues?.hasModule(name)));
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
  const isInstalledHere = failure.clues?.hasProgram(program) === true;
  return packageRemedy({ program, isInstalledHere }, `The image has no \`${program}\`.`, failure);
}

const passVariable = (name: string, cause: string, { clues }: Failure): Remedy => ({
  cause,
  step: clues?.hasVariable(name) === false ? `export ${name}` : undefined,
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

function answerRemedy({ typedCommand: command = "" }: Failure): Remedy {
  const cause = "The command asks a question, and a run has no keyboard.";
  // Inside a pipeline, a bare script would lose its interpreter, and a secret's variable its value.
  const isPipeable = /^[\w-]+(\.\d+)? [^$]+$/.test(command);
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

/** Looks for the causes that `diagnose` does not know. */
async function remedyFromError(failure: Failure): Promise<Remedy | undefined> {
  const { error, advice } = failure;
  const found =
    variableRemedy(failure) ?? failure.clues?.permission(failure) ?? (await programRemedy(failure));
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
