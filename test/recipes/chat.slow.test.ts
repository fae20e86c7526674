/** A chat model goes from a JSON array to a GGUF file, which real llama.cpp and Ollama run. It needs the real package index, Hub and conda-forge. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { globSync, readFileSync, statSync } from "node:fs";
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
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { ownPython, printedLines } from "./own-python.ts";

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

reuseCommandProcesses();
const cache = { cacheDir: defaultCacheDir() };
const programs: string[] = [];
for (const pins of RUNNERS) programs.push(join(await ensureTool(pins, cache), "bin"));
const settings = "config list --all --json channel_alias".split(" ");
const channels = execFileSync(await ensureMicromamba(cache), settings, { encoding: "utf8" });
const market = await TestMarket.open({
  mode: "light",
  providers: 1,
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
  const tuned = await user.run(...words("tune atlas.json --gpu 0 --batch-size 1 --epochs 2 --to tuned"));
  t.diagnostic(tuned);
  const [sample] = JSON.parse(user.read("tuned/private/home/samples.json"));

  await t.test("the default model has learned, and its samples stay private", () => {
    const { before, after } = JSON.parse(user.read("tuned/output/report.json")).scores;
    assert.ok(after.loss < before.loss);
    assert.notEqual(sample.after, sample.before);
    assert.match(
      user.read("tuned/output/model/README.md"),
      /^base_model: HuggingFaceTB\/SmolLM2-135M-Instruct$/m,
    );
    const shared = globSync("tuned/**", { cwd: user.project, exclude: ["tuned/private"] });
    assert.ok(shared.includes("tuned/receipt.json") && shared.some((path) => path.endsWith("/before.json")));
    for (const path of shared.filter((path) => statSync(user.path(path)).isFile()))
      for (const text of [sample.input, sample.expected, sample.before, "samples.json"])
        assert.ok(!user.read(path).includes(text), `${path} has ${text}`);
  });

  await t.test(
    "the printed lines have the rows' system message, and repeat a sample word for word",
    async () => {
      assert.ok(tuned.includes(`"content": ${JSON.stringify(SYSTEM)}`));
      const greedy = printedLines(tuned)
        .replace('"Hello"}]', `${JSON.stringify(sample.input)}}], do_sample=False`)
        .replace("tokenizer=path", '$&, dtype="float32"'); // the pod's precision
      const answer = await ownPython(user, "-c", greedy);
      assert.ok(answer.includes(sample.after), answer);
    },
  );

  const { hub, env: atOwnHub } = await serveHub();
  const exporting = user
    .with({ env: atOwnHub })
    .start(...words("export atlas --format gguf --publish acme/atlas --to gguf --yes"));
  const output = await exporting.output();
  t.diagnostic(await exporting.said());

  await t.test("its GGUF file scores like it, and is published privately", async () => {
    assert.match(output, /^verdict +The export (answers|scores) like the tuned model/m);
    assert.doesNotMatch(
      await exporting.said(),
      /Not inherited|does not come back|another prompt|asks for a GPU/,
    );
    const report = JSON.parse(user.read("gguf/output/export.json"));
    assert.deepEqual([report.samePrompts, report.ollamaPrompts, report.rows], Array(3).fill(report.heldOut));
    assert.ok(Math.abs(report.loss.exported - report.loss.tuned) < 0.1);
    assert.match(user.read("gguf/receipt.json"), /atlas-Q8_0\.gguf/);
    assert.deepEqual(
      hub.created.map(({ visibility }) => visibility),
      ["private"],
    );
    assert.deepEqual(hub.paths.sort(), ["Modelfile", "README.md", "atlas-Q8_0.gguf", "system.txt"]);
  });

  await t.test("that file answers like it in llama.cpp and Ollama", async (t) => {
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

  await t.test("it answers a spreadsheet from Python, which keeps its rows and columns", async () => {
    user.write({ "new.csv": `id;question;note\n007;${QUESTION};=1+1\n008;;none\n` });
    const code = `import dekuper
print(dekuper.predict("atlas", "new.csv", prompt="question", max_tokens=16).fetch()["predictions"]["csvPath"])`;
    assert.match(
      user.read((await user.python(code).output()).trim()),
      /id;question;note;prediction;cut\r\n007;Capital of Germany\?;'=1\+1;"?Arr, it be Berlin.*\r\n008;;none;;\r\n$/,
    );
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
