import { readFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { decodeText, HUGGING_FACE_URL } from "@dekuper/protocol/internal";
import type { HubLogin } from "../task/sources/hub-files.ts";
import type { Env } from "./bucket/address.ts";

/** Returns the endpoint and the token that `huggingface_hub` uses on this machine. The token is empty if there is none. */
export async function readHubLogin(env: Env = process.env): Promise<HubLogin> {
  const home = env.HF_HOME || join(env.XDG_CACHE_HOME || "~/.cache", "huggingface");
  const path = (env.HF_TOKEN_PATH || join(home, "token"))
    .replace(/^~(?=[/\\])/, () => env.HOME || homedir())
    .replace(/\$(?:(\w+)|\{(\w+)\})/g, (whole, bare, braced) => env[bare ?? braced] ?? whole);
  const token =
    (env.HF_TOKEN || env.HUGGING_FACE_HUB_TOKEN)?.trim() ||
    (await readFile(path)
      .then(decodeText)
      .catch(() => ""));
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
