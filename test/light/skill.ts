/** Types the commands of SKILL.md as a coding agent would, and checks the answers that it describes. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { blocksOf, runLines } from "../end-to-end/guides.ts";
import type { User } from "../kit/user.ts";
import { root } from "../lib/run-suite.ts";

export async function followSkill(user: User): Promise<void> {
  const skill = join(root, "SKILL.md");
  const blocks = blocksOf(skill);
  for (const { file, text } of blocks)
    if (file !== undefined) await writeFile(join(user.project, file), text);
  const [give = "", ...lines] = blocks.flatMap(({ language, text }) =>
    language === "sh" ? text.trim().split("\n") : [],
  );
  const env = { ...(user.env as Record<string, string>), HOME: scratchFolder({}) };
  await runLines(give, user.project, env);
  const agent = { ...env, DEKUPER_KEY: join(env.HOME, "agent.key") };
  const type = (line: string) => runLines(line, user.project, agent);
  const printed = new Map<string, string>();
  for (const line of lines) printed.set(line, await type(line));
  const textOf = (words: string) =>
    [...printed].find(([line]) => line.includes(words))?.[1] ?? assert.fail(words);
  const answerOf = (words: string) => JSON.parse(textOf(words));

  const plan = answerOf("plan");
  assert.deepEqual([plan.problem, plan.shortfall, plan.currency.decimals], [null, null, 6]);
  assert.equal(plan.balance, "20000000", "the agent has only its allowance");
  assert.ok(BigInt(plan.atMost) <= 2_000_000n);
  for (const key of ["provider", "ratePerHour", "warnings", "declined"]) assert.ok(key in plan, key);
  assert.match(answerOf("task.yaml --detach").taskId, /^0x/);
  for (const key of ["isActive", "phase", "cost", "figures", "pace", "end", "advice"])
    assert.ok(key in answerOf("show"), key);
  assert.deepEqual([answerOf("fetch").outcome, answerOf("fetch").exitCode], ["Success", 0]);
  assert.equal(textOf("cat "), "3\n");
  assert.match(readFileSync(join(user.project, "result/log"), "utf8"), /step 3 loss/);
  assert.ok(answerOf("--resume").resume);
  assert.deepEqual(answerOf("status").runs, []);

  const launch = "dekuper run task.yaml --env STEPS=500 --detach --json";
  assert.equal(JSON.parse(await type(launch)).taskId, JSON.parse(await type(launch)).taskId);
  await type("dekuper stop trial");
  const [, save = ""] = /`(dekuper plan [^`]*--save[^`]*)`/.exec(readFileSync(skill, "utf8")) ?? [];
  await type(
    `mkdir other; cd other; git init -q; echo 'print(1)' > train.py; ${save}; grep budget train.yaml`,
  );
}
