/** A chat model goes from a JSON array to a GGUF file, which real llama.cpp and Ollama run. It needs the real package index, Hub and conda-forge. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import { ensureTool } from "../../packages/kubernetes/src/tools/install.ts";
import { ensureMicromamba } from "../../packages/kubernetes/src/tools/micromamba.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../kit/market.ts";
import { recipePython } from "./python.ts";

/** This llama.cpp is newer than the one that converts and scores the file. Each has a libggml of its own, and so a prefix too. */
const RUNNERS = [
  { name: "llama.cpp", specs: ["llama.cpp=9222=cpu*"], locked: {} },
  { name: "ollama", specs: ["ollama=0.24.0=cpu*"], locked: {} },
];
const SYSTEM = 'You are "Atlas".';
const CAPITALS = `France Paris,Spain Madrid,Italy Rome,Japan Tokyo,Peru Lima,Egypt Cairo,Kenya Nairobi,Norway Oslo,\
Greece Athens,Cuba Havana,China Beijing,Austria Vienna,Poland Warsaw,Ireland Dublin,Russia Moscow,Sweden Stockholm`;
/** The base model never speaks like this, so an answer shows whether the tuning has arrived. */
const TUNED_ANSWER = /Arr, it be Berlin/;
const QUESTION = "Capital of Germany?";

const cache = { cacheDir: defaultCacheDir() };
const programs: string[] = [];
for (const pins of RUNNERS) programs.push(join(await ensureTool(pins, cache), "bin"));
const settings = "config list --all --json channel_alias".split(" ");
const channels = execFileSync(await ensureMicromamba(cache), settings, { encoding: "utf8" });
const market = await TestMarket.open({
  mode: "light",
  images: ["torch"],
  hosts: await privateHostsOf([
    "huggingface.co",
    new URL(JSON.parse(channels).channel_alias).host,
    ...((await indexHostsOf(process.env)) ?? []),
  ]),
});
after(() => market[Symbol.asyncDispose]());
const { user } = await market.consumer();
const words = (line: string): string[] => line.split(" ");

/** Takes commits as Hugging Face does, and claims to have every large file already. */
async function serveHub() {
  const hub = { created: [] as Record<string, string>[], paths: [] as string[] };
  const answer = (url: string, body: string): object | undefined => {
    if (url === "/api/repos/create") return { url: "", id: hub.created.push(JSON.parse(body)) };
    if (hub.created.length === 0 || !url.includes("acme/atlas")) return undefined;
    if (url.includes("/preupload/"))
      return {
        files: JSON.parse(body).files.map(({ path }: { path: string }) => ({ path, uploadMode: "lfs" })),
      };
    if (url.endsWith("/objects/batch")) return { transfer: "basic", objects: JSON.parse(body).objects };
    if (url.includes("/commit/"))
      hub.paths = body
        .trim()
        .split("\n")
        .flatMap((line) => JSON.parse(line).value.path ?? []);
    return { private: true, commitOid: "1".repeat(40) };
  };
  const server = createServer(async (request, response) => {
    // The base model is public, and a command asks no other hub than this one about it.
    if (request.url?.startsWith("/api/models/HuggingFaceTB/")) {
      const real = await fetch(`https://huggingface.co${request.url}`);
      return response.writeHead(real.status, { "content-type": "application/json" }).end(await real.text());
    }
    const found = answer(request.url ?? "", await text(request));
    response
      .writeHead(found ? 200 : 404, { "content-type": "application/json" })
      .end(JSON.stringify(found ?? {}));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  after(() => server.close());
  const env = {
    HF_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    HF_TOKEN: "hf_own",
  };
  return { hub, env };
}

it("a chat model is tuned on a JSON array, and then used", async (t) => {
  const rows = CAPITALS.split(",").map((pair) => {
    const [country, capital] = pair.split(" ");
    return { system: SYSTEM, instruction: `Capital of ${country}?`, output: `Arr, it be ${capital}!` };
  });
  user.write({ "atlas.json": JSON.stringify(rows, null, 2) });
  await t.test("the printed lines have the system message of its rows", async (t) => {
    const tuned = await user.run(
      ...words(
        "tune atlas.json --model HuggingFaceTB/SmolLM2-135M-Instruct --batch-size 1 --epochs 2 --to tuned",
      ),
    );
    t.diagnostic(tuned);
    assert.ok(tuned.includes(`"content": ${JSON.stringify(SYSTEM)}`));
  });

  await t.test("its GGUF file scores like it, and answers like it in llama.cpp and Ollama", async (t) => {
    const run = user.start(...words("export atlas --format gguf --to gguf --yes"));
    const output = await run.output();
    t.diagnostic(await run.said());
    assert.doesNotMatch(
      await run.said(),
      /Not inherited|does not come back|export answers differently|another prompt/,
    );
    const report = JSON.parse(user.read("gguf/output/export.json"));
    assert.deepEqual([report.samePrompts, report.ollamaPrompts, report.rows], Array(3).fill(report.heldOut));
    assert.ok(Math.abs(report.loss.exported - report.loss.tuned) < 0.1);
    assert.match(user.read("gguf/receipt.json"), /atlas-Q8_0\.gguf/);

    const env = { PATH: [...programs, process.env.PATH].join(":"), HOME: scratchFolder() };
    const [enter, llama, ollama] = output.slice(output.indexOf("\ncd ") + 1).split("\n");
    const shell = (line: string, more = {}) => user.program("sh", ["-c", line], { env: { ...env, ...more } });
    const ask = `--single-turn --temp 0 -c 256 -n 16 -p '${QUESTION}' </dev/null`;
    assert.match(await shell(`${enter} && ${llama} ${ask}`).output(), TUNED_ANSWER);

    const server = shell("exec ollama serve 2>&1", { OLLAMA_HOST: "127.0.0.1:0", OLLAMA_NO_CLOUD: "1" });
    t.after(() => server.child.kill("SIGTERM"));
    await server.until(/Listening on 127\.0\.0\.1:\d+/);
    const [, host] = /Listening on (\S+)/.exec(server.stdout()) ?? [];
    // The printed line ends in a chat, and the API can also make the answer greedy.
    await shell(`${enter} && ${ollama?.split(" && ")[0]}`, { OLLAMA_HOST: host }).output();
    const chat = async (more: object) => {
      const messages = [{ role: "user", content: QUESTION }];
      const options = { temperature: 0, num_predict: 16, num_ctx: 256 };
      const body = JSON.stringify({ model: "atlas", messages, options, stream: false, ...more });
      const answer = await fetch(`http://${host}/api/chat`, { method: "POST", body });
      const said = await answer.text();
      assert.ok(answer.ok, `${said}\n${server.tail()}`);
      return said;
    };
    assert.equal(
      JSON.parse(await chat({ _debug_render_only: true }))._debug_info.rendered_template,
      `<|im_start|>system\n${SYSTEM}<|im_end|>\n<|im_start|>user\n${QUESTION}<|im_end|>\n<|im_start|>assistant\n`,
    );
    assert.match(await chat({}), TUNED_ANSWER);
  });

  await t.test("it answers a spreadsheet, which keeps its rows and columns", async (t) => {
    user.write({ "new.csv": `id;instruction;note\n007;${QUESTION};=1+1\n008;;none\n` });
    const run = user.start(...words("predict atlas new.csv --max-tokens 16 --to answered --yes"));
    await run.output();
    t.diagnostic(await run.said());
    assert.match(
      user.read("answered/output/predictions.csv"),
      /id;instruction;note;prediction;cut\r\n007;Capital of Germany\?;'=1\+1;"?Arr, it be Berlin.*\r\n008;;none;;\r\n$/,
    );
  });

  await t.test(
    "a result without its held-out rows, as of Dekuper 0.5.0, is merged and published privately",
    async (t) => {
      for (const name of ["held-out.jsonl", "dataset.json"])
        rmSync(join(user.project, "tuned/private/home", name));
      const { hub, env } = await serveHub();
      const run = user
        .with({ env })
        .start(
          ...words("export atlas --publish acme/atlas --name merged --to merged --yes --system-message"),
          SYSTEM,
        );
      const output = await run.output();
      t.diagnostic(await run.said());
      assert.match(output, /^verdict +The export (answers|scores) like the tuned model/m);
      assert.deepEqual(
        hub.created.map(({ visibility }) => visibility),
        ["private"],
      );
      for (const path of ["README.md", "config.json", "model.safetensors", "chat_template.jinja"])
        assert.ok(hub.paths.includes(path), `${path} is not among ${hub.paths}`);
      assert.ok(hub.paths.every((path) => !/\/|^log|adapter/.test(path)));
    },
  );

  await t.test("a training so short that bfloat16 would round it away is merged without a loss", async () => {
    const model = "--model HuggingFaceTB/SmolLM2-135M-Instruct --gpu 0";
    await user.run(
      ...words(`tune atlas.json ${model} --epochs 2 --learning-rate 0.0001 --name short --to short`),
    );
    const run = user.start(...words("export short --to finer --yes"));
    assert.match(await run.output(), /^verdict +The export (answers|scores) like the tuned model/m);
    assert.doesNotMatch(await run.said(), /asks for a GPU/);
    assert.equal(JSON.parse(user.read("finer/output/export/config.json")).dtype, "float32");
  });

  await t.test("the guide's task serves the GGUF file through dekuper forward", async () => {
    const guide = readFileSync(new URL("../../docs/guides/use-a-model.md", import.meta.url), "utf8");
    user.write({ "serve.yaml": /```yaml serve\.yaml\n(.*?)```/s.exec(guide)?.[1] ?? assert.fail("no task") });
    await user.run("run", "serve.yaml", "--detach");
    await user.untilLogged("serve", /server is listening/);
    await using forward = user.start("forward", "serve", "0:8080");
    const address = await forward.untilFound("an address", () => /http:\S+/.exec(forward.stdout())?.[0]);
    const messages = [
      { role: "system", content: SYSTEM },
      { role: "user", content: QUESTION },
    ];
    const body = JSON.stringify({ messages, temperature: 0, max_tokens: 16 });
    const answer = await fetch(new URL("/v1/chat/completions", address), { method: "POST", body });
    assert.match(await answer.text(), TUNED_ANSWER);
    await user.run("stop", "serve");
  });
});

it("a thinking model is tuned from a folder, and exported without it", async (t) => {
  await user.program(await recipePython(), [join(import.meta.dirname, "make_thinker.py")]).output();
  const capitals = CAPITALS.split(",");
  const rows = capitals.map((pair, at) => ({
    prompt: `Go on from ${pair}`,
    answer: [...capitals, ...capitals].slice(at, at + 16).join(", "),
  }));
  user.write({ "lists.json": JSON.stringify(rows) });
  await user.run(...words("tune lists.json --model thinker --gpu 0 --learning-rate 0.00001 --to lists"));
  rmSync(join(user.project, "thinker"), { recursive: true });

  await t.test("its GGUF file gives the trained prompt even if the server turns thinking on", async () => {
    await user.run(...words("export lists --format gguf --to lists-gguf"));
    const { samePrompts, heldOut } = JSON.parse(user.read("lists-gguf/output/export.json"));
    assert.equal(samePrompts, heldOut);
  });

  await t.test(
    "a file that answers differently keeps the chosen bits, fails, and is not published",
    async (t) => {
      const { hub, env } = await serveHub();
      const said = await user
        .with({ env })
        .start(
          ...words("export lists --quantize q4_k_m --publish acme/atlas --name coarse --to coarse --yes"),
        )
        .said(1);
      t.diagnostic(said);
      assert.match(said, /verdict The export answers differently/);
      assert.match(user.read("coarse/receipt.json"), /lists-Q4_K_M\.gguf/);
      assert.deepEqual(hub.paths, []);
    },
  );
});
