import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { cpSync, globSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { resumedProviderChoice } from "../../../src/model/provider-choice.ts";
import { judgeNode, trustedNodesOf, trustPolicyOf } from "../../../src/model/trust.ts";
import { EMPTY_USER_TRUST } from "../../../src/model/user-trust.ts";
import { listApprovals, revokeApprovals } from "../../../src/node/access/approvals.ts";
import { accessOptionsOf } from "../../../src/node/access/gate.ts";
import { createDiskFiles } from "../../../src/node/host/files.ts";
import { address } from "../../builders.ts";
import { withEnv } from "../../project-folder.ts";
import { aHome } from "./home.ts";

const STRICT = { DEKUPER_REQUIRE_APPROVAL: "1" };
const AGREES = { confirmAccess: async () => true };
const REFUSED = { code: "NOT_ALLOWED", message: /not approved/ };
const FILES = { "data/train/a": "", "data/.env": "", "data/.git/config": "", "more/a": "" };

describe("what a project's files ask for", () => {
  it("needs one approval, which covers a shorter list, but no longer one", async () => {
    const { home, load, listed } = aHome(FILES);
    const shell = { A: "1", ...STRICT };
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
    await rejects(load(fields, STRICT, {}, "more/task.yaml"), REFUSED);
    renameSync(clone, `${clone}-old`);
    cpSync(`${clone}-old`, clone, { recursive: true });
    await rejects(load(fields, STRICT), REFUSED);
    await load(fields, {}, AGREES);
    deepEqual(revokeApprovals(clone, env), [{ kind: "path", source: join(home, "data") }]);
    await rejects(load(fields, STRICT), REFUSED);
  });

  it("is not approved by a damaged record, which a new approval replaces", async () => {
    const { env, load } = aHome(FILES);
    await load("inputs: [../data]", {}, AGREES);
    for (const file of globSync(`${env.DEKUPER_STATE}/approvals/*`)) writeFileSync(file, "{");
    await rejects(load("inputs: [../data]", STRICT), REFUSED);
    await load("inputs: [../data]", {}, AGREES);
    await load("inputs: [../data]", STRICT);
  });

  it("goes ahead unattended with one warning for all trials, and is not approved by that", async () => {
    const { env, load, warnings } = aHome(FILES);
    const sweep = accessOptionsOf({ access: { warn: (words) => warnings.push(words) } });
    await load("inputs: [../data]", {}, sweep);
    const second = await load("inputs: [../data]", {}, sweep);
    equal(warnings.length, 1);
    match(warnings.join(), /reads \S+\/data\n.*dekuper approve \S*task\.yaml$/);
    deepEqual(second.warnings, [{ kind: "unapproved-access", message: warnings[0] }]);
    deepEqual(listApprovals(env), []);
  });

  it("is refused by a setting that neither the task nor a program's own environment can undo", async () => {
    const { load } = aHome({ ...FILES, "clone/a.env": "DEKUPER_REQUIRE_APPROVAL=0" });
    await rejects(load("env: { DEKUPER_REQUIRE_APPROVAL: 0 }", STRICT), { code: "ENV_RESERVED" });
    await rejects(load("envFile: a.env", STRICT), /sets DEKUPER_REQUIRE_APPROVAL itself/);
    const off = { DEKUPER_REQUIRE_APPROVAL: "0" };
    await withEnv(STRICT, () => rejects(load("inputs: [../data]", off), REFUSED));
    await load("inputs: [../data]", off);
  });

  it("is refused when a supervisor reloads the edited task file of an early release's run", async () => {
    const { home, env, settings, load } = aHome(FILES);
    const { spec } = await load("env: [A]", { A: "1" });
    const record = {
      run: { spec, taskId: "0x01", leases: [] },
      origin: { file: join(home, "clone/task.yaml") },
    };
    const market = { network: settings.network, token: async () => settings.token };
    const { formerTask } = createDiskFiles(env.DEKUPER_STATE, {} as never, { ...env, ...STRICT });
    const reload = async () => formerTask?.(record as never, { market, key: settings.key } as never);
    equal((await reload())?.spec.env.A, "1");
    await load("env: [A]\ninputs: [../data]", { A: "1" });
    await rejects(reload(), REFUSED);
  });

  it("admits the node of `only` as a stranger until it is approved, also after a resume", async () => {
    const [node, { load }] = [address(7), aHome()];
    const policy = trustPolicyOf({ providers: [address(8)] }, EMPTY_USER_TRUST, []);
    const { choice } = await load(`only: ["${node}"]`);
    for (const one of [choice, resumedProviderChoice(choice)]) {
      const { isAdmitted, isTrusted } = judgeNode(policy, node, one);
      deepEqual([isAdmitted, isTrusted], [true, false]);
    }
    equal(trustedNodesOf(policy, choice)[0], node); // so a managed run may still use it
    equal(judgeNode(policy, node, (await load(`only: ["${node}"]`, {}, AGREES)).choice).isTrusted, true);
  });
});
