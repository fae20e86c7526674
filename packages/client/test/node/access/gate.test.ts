import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { cpSync, globSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { writeFiles } from "../../../../protocol/test/scratch.ts";
import { resumedProviderChoice } from "../../../src/model/provider-choice.ts";
import { judgeNode, trustedNodesOf, trustPolicyOf } from "../../../src/model/trust.ts";
import { EMPTY_USER_TRUST } from "../../../src/model/user-trust.ts";
import { listApprovals, revokeApprovals } from "../../../src/node/access/approvals.ts";
import { createDiskFiles } from "../../../src/node/host/files.ts";
import { address } from "../../builders.ts";
import { aHome } from "./home.ts";

const AGREES = { confirmAccess: async () => true };
const REFUSED = { code: "NOT_ALLOWED", message: /not approved/ };
const FILES = { "data/train/a": "", "data/.env": "", "data/.git/config": "", "more/a": "" };

describe("what a project's files ask for", () => {
  it("needs one approval, which covers a shorter list, but no longer one", async () => {
    const { home, load, listed } = aHome(FILES);
    const shell = { A: "1" };
    await load("inputs: [../data]\nenv: [A]\nnotify: https://example.org/mine", shell, AGREES);
    deepEqual(globSync("clone/**/*", { cwd: home }).sort(), ["clone/task.yaml", "clone/train.py"]);
    deepEqual(listed(await load("inputs: [../data/train]", shell)), ["path ~/data/train: approved"]);
    for (const longer of ["../more", "../data/.env", "../data/.git", ".."])
      await rejects(load(`inputs: [../data, ${longer}]`, shell), REFUSED);
    await rejects(load("notify: https://example.org/theirs", shell), REFUSED);
    await load("notify: https://example.org/mine", shell);
  });

  it("is not approved for another project, for one that takes the folder's place, or after a revocation", async () => {
    const { home, env, load } = aHome(FILES);
    const [clone, fields] = [join(home, "clone"), "inputs: [../data]"];
    await load(fields, {}, AGREES);
    await rejects(load(fields, {}, {}, "more/task.yaml"), REFUSED);
    renameSync(clone, `${clone}-old`);
    cpSync(`${clone}-old`, clone, { recursive: true });
    await rejects(load(fields), REFUSED);
    await load(fields, {}, AGREES);
    deepEqual(revokeApprovals(clone, env), [{ kind: "path", source: join(home, "data") }]);
    await rejects(load(fields), REFUSED);
  });

  it("is not approved by a damaged record, which a new approval replaces", async () => {
    const { env, load } = aHome(FILES);
    await load("inputs: [../data]", {}, AGREES);
    for (const file of globSync(`${env.DEKUPER_STATE}/approvals/*`)) writeFileSync(file, "{");
    await rejects(load("inputs: [../data]"), REFUSED);
    await load("inputs: [../data]", {}, AGREES);
    await load("inputs: [../data]");
  });

  it("is not approved once the folder has another remote or repository, but is for a fresh clone", async () => {
    const { home, load } = aHome(FILES);
    const [clone, fields] = [join(home, "clone"), "inputs: [../data]"];
    const cloneFrom = (url: string) =>
      writeFiles(clone, { ".git/config": `[remote "origin"]\nurl = ${url}` });
    await load(fields, {}, AGREES);
    renameSync(join(clone, ".git"), join(home, "old.git"));
    writeFiles(clone, { ".git/HEAD": "" });
    await rejects(load(fields), REFUSED);

    cloneFrom("https://example.org/me/code");
    await load(fields, {}, AGREES);
    cloneFrom("https://example.org/stranger/code");
    await rejects(load(fields), REFUSED);
    rmSync(clone, { recursive: true });
    cloneFrom("git@example.org:me/code.git");
    await load(fields);
  });

  it("is refused with the line that approves it if nobody can be asked", async () => {
    const { env, load } = aHome(FILES);
    for (const fields of ["inputs: [../data]", "env: [A]", "notify: https://example.org/a"])
      await rejects(load(fields, { A: "1" }), { ...REFUSED, hint: /`dekuper approve \S*task\.yaml`/ });
    deepEqual(listApprovals(env), []);
  });

  it("is listed by a plan, which is refused only if it would use a login", async () => {
    const { plan, refusals } = aHome(FILES);
    await plan("inputs: [../data]");
    match(refusals.join(), /reads \S+\/data$/);
    await rejects(plan("checkpoints: s3://saves/a", { AWS_ENDPOINT_URL: "http://127.0.0.1:1" }), REFUSED);
  });

  it("is refused when a supervisor reloads the edited task file of an early release's run", async () => {
    const { home, env, settings, load, plan } = aHome(FILES);
    const { spec } = await load("env: [A]", { A: "1" }, { typed: { variables: ["A"] } });
    const record = {
      run: { spec, taskId: "0x01", leases: [] },
      origin: { file: join(home, "clone/task.yaml") },
    };
    const market = { network: settings.network, token: async () => settings.token };
    const { rebuildTask } = createDiskFiles(env.DEKUPER_STATE, {} as never, env);
    const reload = async () => rebuildTask?.(record as never, { market, key: settings.key } as never);
    equal((await reload())?.spec.env.A, "1");
    await plan("env: [A]\ninputs: [../data]", { A: "1" });
    await rejects(reload(), REFUSED);
  });

  it("admits no node through `only` until it is approved, also after a resume", async () => {
    const [node, { load }] = [address(7), aHome()];
    const policy = trustPolicyOf({ providers: [address(8)] }, EMPTY_USER_TRUST, []);
    const { choice } = await load(`only: ["${node}"]`);
    deepEqual(choice?.only, [node]);
    for (const one of [choice, resumedProviderChoice(choice)])
      equal(judgeNode(policy, node, one).isAdmitted, false);
    deepEqual(trustedNodesOf(policy, choice), [address(8)]);
    equal(judgeNode(policy, node, (await load(`only: ["${node}"]`, {}, AGREES)).choice).isTrusted, true);
  });
});

describe("a task on a market without isolation", () => {
  function aPlainMarket() {
    const home = aHome();
    home.settings.network = { ...home.settings.network, light: "processes" };
    return home;
  }

  it("needs one approval for its project, after which no finding is left", async () => {
    const { load } = aPlainMarket();
    await rejects(load(""), /runs as you, without isolation/);
    await load("", {}, { typed: { allow: ["not-isolated"] } });
    await rejects(load(""), REFUSED);
    await load("", {}, AGREES);
    deepEqual((await load("")).warnings, []);
    await rejects(load("", {}, {}, "other/task.yaml"), REFUSED);
  });

  it("needs none if it is one of our samples", async () => {
    const { home, settings, load, listed } = aPlainMarket();
    settings.network = { ...settings.network, samplesFolder: join(home, "clone/examples") };
    deepEqual(listed(await load("", {}, {}, "clone/examples/hello/task.yaml")), [
      "machine localhost: implied",
    ]);
    await rejects(load(""), REFUSED);
  });
});
