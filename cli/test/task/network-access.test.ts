import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask } from "../../src/task/find-task.ts";
import { taskOptionsOf } from "../../src/task/launch-options.ts";
import { onScreen, overlongLines } from "../screen.ts";

const TASK = "command: python3 edited.py\nduration: 1h\ninputs: [.]";

function aProject(state = scratchFolder()) {
  const root = scratchFolder({ ".git/HEAD": "", "src/a.py": "", "edited.py": "", "edited.task.yaml": TASK });
  const launch = async (
    line: string,
    {
      folder = ".",
      isLaunch = true,
      ...user
    }: Parameters<typeof onScreen>[0] & { folder?: string; isLaunch?: boolean } = {},
  ) => {
    const { context, seen } = onScreen({ ...user, env: { DEKUPER_STATE: state } });
    const words = line.split(" ");
    const task = await findTask(words, { afterDashes: words.length }, resolve(root, folder));
    const { file } = await taskOptionsOf(context, task, { isLaunch });
    assert.deepEqual(overlongLines(seen()), []);
    return {
      outcome: `${seen().includes("[y/N]") ? "asked" : "silent"} ${file?.network?.includes("*") ? "open" : "closed"}`,
      warning: file?.inferred?.warnings.find(({ kind }) => kind === "network-closed")?.message ?? "",
      text: task.text,
      screen: seen(),
    };
  };
  return { root, state, launch };
}

describe("access to all public hosts", () => {
  it("is offered once for each project, and the answer stays out of the repository", async () => {
    const { root, state, launch } = aProject();
    const before = readdirSync(root, { recursive: true });
    assert.equal((await launch("trl sft", { isLaunch: false })).outcome, "silent closed");
    const first = await launch("src/a.py", { answer: "y" });
    assert.equal(first.outcome, "asked open");
    assert.match(first.screen, /^This project seems to need no Internet.*Allow all/s);
    assert.doesNotMatch(first.text ?? "*", /\*/);
    assert.partialDeepStrictEqual(await launch("trl sft", { folder: "src" }), {
      outcome: "silent open",
      warning: "",
    });
    assert.deepEqual(readdirSync(root, { recursive: true }), before);
    assert.equal((await aProject(state).launch("trl sft")).outcome, "asked closed");
  });

  it("stays closed after a no, until --ask-network", async () => {
    const { launch } = aProject();
    assert.equal((await launch("trl sft", { answer: "" })).outcome, "asked closed");
    assert.equal((await launch("trl sft", { answer: "y" })).outcome, "silent closed");
    assert.equal(
      (await launch("trl sft", { answer: "y", options: { askNetwork: true } })).outcome,
      "asked open",
    );
    await assert.rejects(launch("trl sft", { options: { askNetwork: true, yes: true } }), { code: "USAGE" });
  });

  it("never goes to unattended commands, task files or commands that list their hosts, even after a yes", async () => {
    const { launch } = aProject();
    for (const next of ["asked open", "silent open"]) {
      for (const user of [
        { options: { yes: true } },
        { options: { json: true } },
        { isTTY: false },
        { options: { allowHost: ["github"] } },
      ])
        assert.equal((await launch("trl sft", user)).outcome, "silent closed");
      for (const line of ["edited.task.yaml", "edited.py --lr 1"])
        assert.equal((await launch(line)).outcome, "silent closed");
      assert.equal((await launch("trl sft", { answer: "y" })).outcome, next);
    }
    assert.match((await launch("src/a.py", { isTTY: false })).warning, /^Unattended .*--allow-host/);
  });
});
