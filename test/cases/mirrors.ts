import { createWriteStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { pythonWheels } from "../../scripts/python-programs.ts";

const MODEL = "distilbert/distilgpt2";
/** What examples/fine-tune needs of it. The tests' hub lists the other files, and has none of them. */
const NEEDED = /^([^/]+\.(json|txt)|model\.safetensors)$/;

/** The package index of the tests' own Internet. */
export const INDEX = "http://files.example.org/simple/";

/** Downloads real packages and a real model, once. Returns the pages that serve them in the tests' own Internet. */
export async function mirroredPages(): Promise<object> {
  return { ...packagePages(), ...(await modelPages()) };
}

function packagePages() {
  const folder = pythonWheels("wheels", join(import.meta.dirname, "mirrors.requirements.txt"));
  return Object.fromEntries(
    readdirSync(folder).flatMap((wheel) => {
      const name = wheel.split("-")[0]?.toLowerCase().replaceAll(/[_.]/g, "-");
      return [
        [`files.example.org/simple/${name}/`, `<!doctype html><a href="/${wheel}">${wheel}</a>`],
        [`files.example.org/${wheel}`, { file: join(folder, wheel) }],
      ];
    }),
  );
}

async function modelPages() {
  const folder = join(defaultCacheDir(), "models", MODEL);
  const [api, about] = [`huggingface.co/api/models/${MODEL}`, join(folder, "about")];
  const get = async (address: string) => {
    const answer = await fetch(`https://${address}`);
    if (!answer.ok || answer.body === null) throw new Error(`${address} answers ${answer.status}`);
    return answer;
  };
  if (!existsSync(about)) {
    const { sha } = (await (await get(`${api}/revision/main`)).json()) as { sha: string };
    const tree = (await (await get(`${api}/tree/main?recursive=true`)).json()) as { path: string }[];
    mkdirSync(dirname(about), { recursive: true });
    for (const { path } of tree.filter(({ path }) => NEEDED.test(path)))
      await pipeline(
        (await get(`huggingface.co/${MODEL}/resolve/main/${path}`)).body ?? [],
        createWriteStream(join(folder, path)),
      );
    writeFileSync(about, JSON.stringify({ sha, tree }));
  }
  const { sha, tree } = JSON.parse(readFileSync(about, "utf8")) as { sha: string; tree: { path: string }[] };
  const files = tree.filter(({ path }) => NEEDED.test(path));
  return {
    [`${api}/revision/main`]: { sha, siblings: tree.map(({ path }) => ({ rfilename: path })) },
    [`${api}/tree/${sha}?recursive=true`]: tree,
    ...Object.fromEntries(
      files.map(({ path }) => [
        `huggingface.co/${MODEL}/resolve/${sha}/${path}`,
        { file: join(folder, path) },
      ]),
    ),
  };
}
