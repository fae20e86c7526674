import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { V1Secret } from "@kubernetes/client-node";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { applyAgentPullSecret } from "../../src/cluster/agent-login.ts";
import { renderGateway } from "../../src/cluster/objects/gateway.ts";
import { anOrder, jobOf, node } from "./builders.ts";

const DIGEST = `@sha256:${"ab".repeat(32)}`;
const agentImage = `ghcr.io/north/agent${DIGEST}`;
const login = { username: "me", password: "a:secret" };
const auth = Buffer.from("me:a:secret").toString("base64");

/** Returns the logins of the secrets that a namespace gets. */
async function applied(content: object | string | undefined, image = agentImage): Promise<unknown[]> {
  const text = typeof content === "object" ? JSON.stringify({ auths: content }) : content;
  const pullSecretFile = join(scratchFolder(text === undefined ? {} : { config: text }), "config");
  const secrets: V1Secret[] = [];
  const api = { apply: async (secret: V1Secret) => void secrets.push(secret) };
  await applyAgentPullSecret(
    api as never,
    "dkp-1",
    { agentImage: image, pullSecretFile },
    new AbortController().signal,
  );
  return secrets.map(({ data }) => JSON.parse(atob(data?.[".dockerconfigjson"] ?? "")).auths);
}

describe("the provider's login for the agent's image", () => {
  it("goes into a namespace alone, and for the agent's repository only", async () => {
    const other = { username: "other", password: "other" };
    for (const auths of [
      { "ghcr.io": { auth }, "quay.io": other },
      { "https://ghcr.io/v2/": login },
      { "ghcr.io": other, "ghcr.io/north": login, "ghcr.io/north/a": other },
    ])
      assert.deepEqual(await applied(auths), [{ "ghcr.io/north/agent": login }]);
    assert.deepEqual(
      await applied({ "https://index.docker.io/v1/": login }, `docker.io/me/agent:1${DIGEST}`),
      [{ "docker.io/me/agent": login }],
    );
    assert.deepEqual(await applied({ "a.io:5000": login }, `a.io:5000/agent${DIGEST}`), [
      { "a.io:5000/agent": login },
    ]);
  });

  it("is named as the cause if its file is of no use", async () => {
    for (const [content, message] of [
      [undefined, /cannot be read \(ENOENT\)/],
      ["a:secret", /is not in the format of Docker's config\.json\.$/],
      [{ "quay.io": login, "ghcr.i": login }, /has no user and password for ghcr\.io\/north\/agent/],
      [{ "ghcr.io": {} }, /has no user and password/],
    ] as const)
      await assert.rejects(applied(content), { code: "CONFIG_INVALID", message });
  });

  const secretsOf = (image: string, more = {}, agent = agentImage) => {
    const order = anOrder();
    const wanted = { ...order, envelope: { ...order.envelope, image, ...more } };
    const { spec } = jobOf(wanted, { agentImage: agent, pullSecretFile: "config" });
    return spec.imagePullSecrets?.map(({ name }) => name);
  };

  it("is given to workers, test pods and gateways, beside a consumer's own", () => {
    assert.deepEqual(secretsOf(`ghcr.io/north/node${DIGEST}`), ["agent-login"]);
    assert.deepEqual(secretsOf(`ghcr.io/me/app${DIGEST}`, { isPrivate: true }), ["login", "agent-login"]);
    assert.deepEqual(secretsOf(agentImage), ["agent-login"]);
    const options = { agentImage, pullSecretFile: "config", userNamespaces: true, machines: [], token: "" };
    const { spec } = renderGateway(node, anOrder(), options);
    assert.deepEqual(spec?.template.spec?.imagePullSecrets, [{ name: "agent-login" }]);
  });

  it("is kept from a pod whose task's image it would open", () => {
    const other = `@sha256:${"cd".repeat(32)}`;
    for (const name of ["agent", "agent-secret", "agent/secret"]) {
      assert.equal(secretsOf(`ghcr.io/north/${name}${other}`), undefined);
      assert.deepEqual(secretsOf(`ghcr.io/north/${name}${other}`, { isPrivate: true }), ["login"]);
    }
    assert.equal(
      secretsOf(`index.docker.io/me/agent2${other}`, {}, `docker.io/me/agent${DIGEST}`),
      undefined,
    );
  });
});
