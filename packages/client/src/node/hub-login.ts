import { readFile } from "node:fs/promises";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import type { TaskWarning } from "@dekuper/protocol";
import { decodeText, formatSeconds, HUGGING_FACE_URL } from "@dekuper/protocol";
import type { HubLogin } from "../task/sources/hub-files.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Env } from "./bucket/address.ts";

const readText = (path: string): Promise<string> =>
  readFile(path)
    .then(decodeText)
    .catch(() => "");

function tokenPathOf(env: Env): string {
  const home = env.HF_HOME || join(env.XDG_CACHE_HOME || "~/.cache", "huggingface");
  return (env.HF_TOKEN_PATH || join(home, "token"))
    .replace(/^~(?=[/\\])/, () => env.HOME || homedir())
    .replace(/\$(?:(\w+)|\{(\w+)\})/g, (whole, bare, braced) => env[bare ?? braced] ?? whole);
}

/** Returns the endpoint and the token that `huggingface_hub` uses on this machine. The token is empty if there is none. */
export async function readHubLogin(env: Env = process.env): Promise<HubLogin> {
  const token = (env.HF_TOKEN || env.HUGGING_FACE_HUB_TOKEN)?.trim() || (await readText(tokenPathOf(env)));
  return {
    endpoint: (env.HF_ENDPOINT || HUGGING_FACE_URL).replace(/\/+$/, ""),
    token: token.replace(/[\r\n]/g, "").trim(),
  };
}

/** Like `readHubLogin`, but without the token if the user has told Hugging Face's tools not to use it for reading. */
export async function readHubLoginForInputs(env: Env = process.env): Promise<HubLogin> {
  const login = await readHubLogin(env);
  return /^(1|on|yes|true)$/i.test(env.HF_HUB_DISABLE_IMPLICIT_TOKEN ?? "") ? { ...login, token: "" } : login;
}

/** Returns when a token expires, in Unix seconds. `hf auth login` notes that in an INI file, with a section for each token. */
async function expiryOf(token: string, env: Env): Promise<number> {
  const sections = (await readText(join(dirname(tokenPathOf(env)), "stored_tokens"))).split(/^\[/m);
  const own = sections.find((section) => /^hf_token *[=:] *(\S+)/m.exec(section)?.[1] === token);
  return Number(/^expires_at *[=:] *(\d+)\s*$/m.exec(own ?? "")?.[1] ?? Number.POSITIVE_INFINITY);
}

/** Warns if a task needs a login that expires before its time limit. Only Hugging Face's own tools renew one. `now` is in milliseconds. */
export async function expiringLoginWarnings(
  { spec, hubLogin, copyTo }: Pick<PreparedTask, "spec" | "hubLogin" | "copyTo">,
  env: Env = process.env,
  now: number = Date.now(),
): Promise<TaskWarning[]> {
  const uses = [
    [hubLogin?.token, "a new provider could not download the private inputs"],
    [spec.env.HF_TOKEN, "the task's HF_TOKEN would be refused"],
    [copyTo?.startsWith("hf://") && (await readHubLogin(env)).token, `the copy to ${copyTo} would fail`],
  ] as const;
  const failures: string[] = [];
  let left = spec.duration;
  for (const [token, failure] of uses) {
    const seconds = token ? Math.floor((await expiryOf(token, env)) - now / 1000) : Number.POSITIVE_INFINITY;
    if (seconds >= spec.duration) continue;
    left = Math.min(left, seconds);
    failures.push(failure);
  }
  if (failures.length === 0) return [];
  const when =
    left > 0
      ? `expires in ${formatSeconds(left)}, before the run's time limit. After that,`
      : "has expired, so";
  const message = `Your Hugging Face login ${when} ${new Intl.ListFormat("en").format(failures)}. Log in again with \`hf auth login --force\`, or set HF_TOKEN to an access token, which does not expire.`;
  return [{ kind: "hub-login-expires", message }];
}
