import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { describe, it, type TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type HubLink,
  MAX_HUB_LINKS_BYTES,
  MAX_HUB_UPLOAD_BYTES,
  parseTaskFile,
  type WantedHubLink,
} from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { HubLinkSupplier } from "../../../src/lease/upload/hub-links.ts";
import { readHubLoginForInputs } from "../../../src/node/hub-login.ts";
import { pinRemoteInputs } from "../../../src/node/sources/table.ts";
import { hubSource } from "../../../src/task/sources/hub.ts";
import { mayNeedHubToken, withholdHubToken } from "../../../src/task/sources/hub-token.ts";
import { HUB_COMMIT, MockHub, SIGNATURE_MARK } from "../../mock-hub.ts";

const FILES = {
  "a b#.json": "{}",
  "en/1.bin": "one",
  "en/2.txt": "two",
  "vocab.txt": "word ".repeat(80_000),
};
const fileOf = (text: string) => parseTaskFile(`name: a\nduration: 1h\n${text}\n`);

async function aHub(t: TestContext, files: ConstructorParameters<typeof MockHub>[0] = FILES) {
  const hub = new MockHub(files);
  const listen = async (): Promise<string> => {
    const server = createServer(hub.listener).listen(0, "127.0.0.1");
    t.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const [endpoint, cdn] = [await listen(), await listen()];
  hub.cdn = cdn;
  const login = { endpoint, token: hub.token };
  /** The headers of the requests for huggingface.co, which are answered here. */
  const direct: unknown[] = [];
  const request = (async (url: string, init: RequestInit) => {
    if (url.startsWith("http://127.0.0.1:")) return fetch(url, init);
    direct.push(init.headers);
    return Response.json({ sha: HUB_COMMIT }, { status: url.includes("unmirrored") ? 200 : 401 });
  }) as typeof fetch;
  const env = { HF_ENDPOINT: `${endpoint}/`, HF_TOKEN: hub.token, HF_HOME: scratchFolder() };
  const pin = (inputs: string, more = {}) =>
    pinRemoteInputs({ file: fileOf(`inputs: ${inputs}`), env: { ...env, ...more }, request });
  /** Returns a function that asks for a file of these inputs, as a node does. */
  const supply = async (inputs: string, newerToken?: string) => {
    const { remoteInputs } = await pin(inputs);
    const supplier = new HubLinkSupplier(
      remoteInputs,
      { ...login, newerToken },
      { request, retryDelays: [0] },
    );
    return async (wanted: Partial<WantedHubLink> = {}): Promise<HubLink> => {
      for (supplier.want([{ input: 0, offset: 0, ...wanted }]); !supplier.failure; await nextTurn())
        for (const link of supplier.take()) return link;
      throw supplier.failure;
    };
  };
  return { hub, login, cdn, direct, request, pin, supply };
}

const textOf = (link: HubLink): string => ("bytes" in link ? atob(link.bytes) : assert.fail("no upload"));
const urlOf = (link: HubLink): string => ("url" in link ? link.url : assert.fail("no link"));

describe("this machine's login for Hugging Face", () => {
  it("is found where huggingface_hub looks", async () => {
    const HOME = scratchFolder({ ".cache/huggingface/token": "saved\r\n", "other/token": "other" });
    for (const [env, token] of [
      [{}, "saved"],
      [{ HF_HOME: "~/other" }, "other"],
      [{ HF_TOKEN_PATH: "$HOME/other/token" }, "other"],
      [{ HUGGING_FACE_HUB_TOKEN: "old" }, "old"],
      [{ HUGGING_FACE_HUB_TOKEN: "old", HF_TOKEN: " new\n" }, "new"],
      [{ HF_HUB_DISABLE_IMPLICIT_TOKEN: "True" }, ""],
    ] as const)
      assert.deepEqual(await readHubLoginForInputs({ HOME, ...env }), {
        endpoint: "https://huggingface.co",
        token,
      });
  });

  it("opens gated, private and renamed repositories, and is not used for public ones", async (t) => {
    const { hub, login, pin } = await aHub(t);
    assert.equal((await pin("[hf://org/open]")).hubLogin, undefined);
    assert.ok(hub.visits.every(({ token }) => token === undefined));
    for (const name of ["org/gated", "datasets/org/private", "org/renamed", `org/gated@${HUB_COMMIT}`])
      assert.deepEqual((await pin(`[hf://${name}]`)).hubLogin, login);
  });

  it("is named in the error if it is missing or wrong, and goes to no other hub", async (t) => {
    const { pin, direct } = await aHub(t);
    await assert.rejects(pin("[hf://org/gated]", { HF_TOKEN: "" }), {
      message: /is gated/,
      hint: /hf auth login/,
    });
    await assert.rejects(pin("[hf://org/gated]", { HF_TOKEN: "old" }), /invalid or has expired/);
    await assert.rejects(pin("[hf://org/none]"), /404: it does not exist, or is private/);
    await assert.rejects(pin("[hf://org/gated]", { HF_ENDPOINT: "hub" }), /HF_ENDPOINT is not valid/);
    await assert.rejects(pin("[hf://org/unmirrored]\nenv: [HF_TOKEN]"), /404/);
    assert.deepEqual(direct, []);
  });

  it("follows neither a task's HF_ENDPOINT, nor a redirect or a next page at another origin", async (t) => {
    const { hub, cdn, pin, supply } = await aHub(t);
    const ask = await supply(`[hf://org/gated]\nenv: { HF_ENDPOINT: "${cdn}" }`);
    hub.intercept = ({ url = "", headers }, response) => {
      if (cdn.endsWith(`${headers.host}`)) return false;
      if (url.endsWith("recursive=true"))
        response.writeHead(200, { link: `<${cdn}${url}&cursor=1>; rel=next` });
      else response.writeHead(308, { location: cdn + url });
      return Boolean(response.end("[]"));
    };
    await assert.rejects(ask(), /its listing leads to 127/);
    await assert.rejects(pin("[hf://org/private]"), /401/);
    const tokens = hub.visits.filter(({ host }) => cdn.endsWith(host)).map(({ token }) => token);
    assert.deepEqual(tokens, [undefined, undefined]);
  });
});

describe("the links to a private repository", () => {
  it("are new at each request, and need no token", async (t) => {
    const ask = await (await aHub(t)).supply("[hf://org/renamed]");
    const url = urlOf(await ask({ file: 1 }));
    assert.notEqual(urlOf(await ask({ file: 1 })), url);
    assert.equal(await (await fetch(url)).text(), "one");
  });

  it("are replaced by uploads for small files, in pieces that fit a request", async (t) => {
    const { hub, supply } = await aHub(t);
    const ask = await supply("[hf://org/gated]");
    assert.equal(textOf(await ask({ file: 0 })), "{}");
    let text = "";
    while (text.length < FILES["vocab.txt"].length) {
      const link = await ask({ file: 3, offset: text.length });
      assert.ok(JSON.stringify([link]).length <= MAX_HUB_LINKS_BYTES);
      text += textOf(link);
    }
    assert.equal(text, FILES["vocab.txt"]);
    assert.equal(hub.visits.filter(({ path }) => path.endsWith("vocab.txt")).length, 1);
  });

  it("cover only the selected files", async (t) => {
    const ask = await (await aHub(t)).supply('["hf://datasets/org/private/en/*.txt"]');
    assert.deepEqual(textOf(await ask()).match(/(?<="path":")[^"]+/g), ["en/2.txt"]);
    await assert.rejects(ask({ file: 1 }), { code: "MESSAGE_INVALID" });
  });

  it("continue after a server error and a rate limit, without repeating pages", async (t) => {
    const { hub, supply } = await aHub(t);
    const ask = await supply("[hf://org/gated]");
    const statuses = [503, 429];
    hub.intercept = ({ url }, response) => {
      const status = url?.includes("cursor") && statuses.shift();
      return Boolean(status && response.writeHead(status, { ratelimit: '"api";r=0;t=55' }).end());
    };
    assert.deepEqual(await ask(), { input: 0, offset: 0, waitSeconds: 55 });
    assert.equal(JSON.parse(textOf(await ask())).length, 4);
    assert.equal(hub.visits.filter(({ path }) => path.includes("/tree/")).length, 4);
  });

  it("are made with the machine's newer token once the first is revoked", async (t) => {
    const { hub, supply } = await aHub(t);
    const [stale, renewed] = [await supply("[hf://org/gated]"), await supply("[hf://org/gated]", "rotated")];
    hub.token = "rotated";
    await assert.rejects(stale({ file: 1 }), { message: /has expired/, hint: /hf auth login/ });
    assert.match(urlOf(await renewed({ file: 1 })), /xet-bridge/);
  });

  it("are withheld, and not quoted, if they hold the token or lead to other content", async (t) => {
    const { hub, cdn, supply } = await aHub(t);
    const location = `${cdn}/${SIGNATURE_MARK}`;
    for (const headers of [
      { location: `${location}?token=${hub.token}` },
      { location, "x-linked-etag": `"${"0".repeat(64)}"` },
      { location, "x-linked-size": 4 },
    ]) {
      hub.intercept = ({ url }, response) =>
        Boolean(url?.endsWith(".bin") && response.writeHead(302, headers).end());
      await assert.rejects((await supply("[hf://org/gated]"))({ file: 1 }), {
        message: /^inputs: hf:\/\/org\/gated: [\w ']+ "en\/1.bin"[\w ]*\.$/,
      });
    }
  });
});

describe("where links cannot work, only a task that lists HF_TOKEN is accepted", () => {
  it("at a mirror that serves large files itself", async (t) => {
    const { hub, pin } = await aHub(t, { "large.bin": Buffer.alloc(MAX_HUB_UPLOAD_BYTES + 1) });
    hub.cdn = undefined;
    await assert.rejects(pin("[hf://org/gated]"), { message: /no signed link/, hint: /env: \[HF_TOKEN\]/ });
    const { hubLogin, remoteInputs } = await pin("[hf://org/gated]\nenv: [HF_TOKEN]");
    assert.deepEqual([hubLogin, remoteInputs[0]?.privateBytes], [undefined, MAX_HUB_UPLOAD_BYTES + 1]);
  });

  it("in a browser", async () => {
    const request = async () => Response.json({ sha: HUB_COMMIT, gated: "auto" });
    const pin = (text: string) => hubSource.pin({ from: "hf://org/gated" }, { file: fileOf(text), request });
    for (const text of ["", "env: { HF_TOKEN: t }\nsendHubToken: false"])
      await assert.rejects(pin(text), { hint: /A browser cannot make links/ });
    assert.partialDeepStrictEqual(await pin("env: { HF_TOKEN: t }"), {
      remote: { privateBytes: 0 },
      hubLogin: undefined,
    });
  });
});

it("a private input needs the token of an envFile only if links cannot reach it", () => {
  const task = { file: {}, remoteInputs: [{ from: "hf://org/gated@1", to: "gated", privateBytes: 1 }] };
  assert.deepEqual(
    [mayNeedHubToken(task, []), mayNeedHubToken({ ...task, hubLogin: {} }, [])],
    [true, false],
  );
});

describe("sendHubToken: false", () => {
  it("withholds the token of an envFile, and refuses variables that would send it", () => {
    const values = { HF_TOKEN: "hf_own", LR: "3" };
    assert.deepEqual(withholdHubToken({}, { values }, true), { values });
    assert.deepEqual(withholdHubToken({ sendHubToken: false }, { values }, true), { values: { LR: "3" } });
    for (const env of [["HF_TOKEN"], ["HF_TOKEN=a"], { HF_TOKEN: "a" }])
      assert.throws(
        () => withholdHubToken({ sendHubToken: false, env }, undefined, true),
        /HF_TOKEN would send/,
      );
    const derived = { values: { ...values, AUTH: "Bearer hf_own" } };
    assert.throws(() => withholdHubToken({ sendHubToken: false }, derived, true), /AUTH would send/);
  });
});
