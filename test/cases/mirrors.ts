import { createWriteStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { pythonWheels } from "../../scripts/python-programs.ts";

const MODEL = "distilbert/distilgpt2";
const API = `huggingface.co/api/models/${MODEL}`;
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

/** Downloads the real model, once. Returns its folder. */
export async function downloadModel(): Promise<string> {
  const folder = join(defaultCacheDir(), "models", MODEL);
  const about = join(folder, "about");
  const get = async (address: string) => {
    const answer = await fetch(`https://${address}`);
    if (!answer.ok || answer.body === null) throw new Error(`${address} answers ${answer.status}`);
    return answer;
  };
  if (!existsSync(about)) {
    const { sha } = (await (await get(`${API}/revision/main`)).json()) as { sha: string };
    const tree = (await (await get(`${API}/tree/main?recursive=true`)).json()) as { path: string }[];
    mkdirSync(dirname(about), { recursive: true });
    for (const { path } of tree.filter(({ path }) => NEEDED.test(path)))
      await pipeline(
        (await get(`huggingface.co/${MODEL}/resolve/main/${path}`)).body ?? [],
        createWriteStream(join(folder, path)),
      );
    writeFileSync(about, JSON.stringify({ sha, tree }));
  }
  return folder;
}

async function modelPages() {
  const folder = await downloadModel();
  const { sha, tree } = JSON.parse(readFileSync(join(folder, "about"), "utf8")) as {
    sha: string;
    tree: { path: string; size: number }[];
  };
  const files = tree.filter(({ path }) => NEEDED.test(path));
  return {
    [`${API}/revision/main`]: { sha, siblings: tree.map(({ path }) => ({ rfilename: path })) },
    [`${API}/revision/main?blobs=true`]: {
      sha,
      siblings: tree.map(({ path, size }) => ({ rfilename: path, size })),
    },
    [`${API}/tree/${sha}?recursive=true`]: tree,
    ...Object.fromEntries(
      files.map(({ path }) => [
        `huggingface.co/${MODEL}/resolve/${sha}/${path}`,
        { file: join(folder, path) },
      ]),
    ),
  };
}
