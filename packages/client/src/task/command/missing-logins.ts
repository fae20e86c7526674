/**
 * Finds services that a task uses without a login. Users log in once on their own machine, so their commands never mention
 * it. This only names the variable to pass: a login is never read or sent unless the user asks for it.
 */

import type { SourceFolder } from "@dekuper/protocol";
import { missingSecrets, msg } from "@dekuper/protocol/internal";
import { type TaskWarning, taskWarning } from "../../model/task-problems.ts";
import { readUnconditionalCode } from "./missing-network.ts";
import { unconditionalCommands } from "./network-signs.ts";
import { statementsOf, withoutStrings } from "./python-statements.ts";
import { readCommandSources } from "./sources.ts";
import type { TaskCommand } from "./task-command.ts";

type Variables = Readonly<Record<string, string>>;

interface Login {
  readonly service: string;
  readonly variable: string;
  /** Matches Python code that needs the login. `command` does the same for a command line. */
  readonly call: RegExp;
  readonly command: RegExp;
  /** Matches code or a variable that logs in by other means, or makes the login unnecessary. */
  readonly exemption: RegExp;
  /** Matches what the service's libraries print if they have no login. */
  readonly error: RegExp;
}

const LOGINS: readonly Login[] = [
  {
    service: "W&B",
    variable: "WANDB_API_KEY",
    call: /\b(?:wandb\.(?:init|login|sweep|agent|Api)|WandbLogger)(?=\((?!.*(?:\b(?:mode|offline|settings|anonymous)\b|\*\*)))|\breport_to *= *\[?["']wandb["']\]?/,
    command: /^wandb (?:agent|sweep|sync)\b|--report[-_]to[= ]wandb\b/,
    exemption:
      /\bWANDB_(?:API_KEY(?:["']\] *)?=|MODE\b(?!=online)|DISABLED(?!=false)|ANONYMOUS|IDENTITY_TOKEN_FILE)|\bwandb (?:offline|disabled|login +[^\s&;])|\bwandb\.(?:setup|login\((?!\)))/,
    error: /api_key not configured|No API key configured\. Use `wandb login`|KeyError: 'WANDB_API_KEY'/,
  },
  {
    service: "Hugging Face",
    variable: "HF_TOKEN",
    call: /\bpush_to_hub(?=\(| *= *True)|\bfrom_pretrained(?=\(.*\b(?:use_auth_)?token *= *True)/,
    command: /^(?:hf|huggingface-cli) upload\b|--push[-_]to[-_]hub(?![\w-]|[= ](?:false|no|0)\b)/i,
    exemption:
      /\b(?:HF|HUGGING_FACE_HUB)_TOKEN(?:_PATH)?(?:["']\] *)?=|(?<!wandb\.)\blogin\((?!\))|[(,]\s*(?:hub_|use_auth_)?token *=(?! *(?:True|None|os\.\S*HF_TOKEN))|--(?:hub[-_])?token\b/,
    error:
      /LocalTokenNotFoundError:|(?:GatedRepo|RepositoryNotFound|HfHubHTTP)Error: (?:Client error ')?401\b|\b401\b.* for url:? '?https:\/\/huggingface\.co\/|access (?:a )?gated repo|is a gated dataset on the Hub|KeyError: 'HF_TOKEN'/,
  },
];

export const LOGIN_VARIABLES: readonly string[] = LOGINS.map(({ variable }) => variable);

/** Files that may hold a login. They are uploaded only if the user names them. */
const LOGIN_FILE = /(^|\/)(\.env|\.netrc|token)$/;

/** Warns about each service that a task is certain to call without a login. */
export async function missingLoginWarnings(
  command: TaskCommand,
  setup: string,
  env: Variables,
  inputs: SourceFolder,
): Promise<TaskWarning[]> {
  const { texts } = await readUnconditionalCode(setup, command.text, inputs);
  const warnings: TaskWarning[] = [];
  for (const login of LOGINS) {
    const { service, variable, exemption } = login;
    const [use] = env[variable] ? [] : [...texts].flatMap(([name, text]) => usesOf(login, name, text));
    if (use === undefined || inputs.files.some(({ path }) => LOGIN_FILE.test(path))) continue;
    const variables = Object.entries(env).flatMap(([name, value]) => (value ? `${name}=${value}` : []));
    const settings = [...variables, ...texts.values(), ...(await readCommandSources(command, inputs))];
    if (settings.some((text) => exemption.test(text.replace(/^[ \t]*#.*/gm, "")))) continue;
    const secret = missingSecrets([variable], `\`--env ${variable}\`, or in the task's \`env\``);
    warnings.push(
      taskWarning(
        "login-missing",
        msg`\`${use}\` needs your ${service} login, which is not uploaded. Pass it with ${secret}. The provider can read it.`,
      ),
    );
  }
  return warnings;
}

function usesOf({ call, command }: Login, name: string, script: string): string[] {
  if (!name.endsWith(".py"))
    return unconditionalCommands(script)
      .filter(([program]) => program !== "echo")
      .flatMap((words) => command.exec(words.join(" "))?.[0] ?? []);
  return statementsOf(script).flatMap(({ text, isCertain }) => {
    const found = isCertain ? call.exec(text) : null;
    return found && withoutStrings(text)[found.index] !== " " ? found[0] : [];
  });
}

/** Returns the login that a log line asks for, unless the task already has its variable. */
export function missingLoginIn(
  line: string,
  env: Variables,
): Pick<Login, "service" | "variable"> | undefined {
  const login = LOGINS.find(({ error, variable }) => !env[variable] && error.test(line));
  return login && { service: login.service, variable: login.variable };
}
