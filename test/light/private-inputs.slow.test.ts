/** What a run starts with on real pods: files with tokens, a script's arguments, and a volume that is gone. */
import assert from "node:assert/strict";
import { after, it } from "node:test";
import { TestMarket } from "../kit/market.ts";

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

const RUN = "dekuper run --wait --cpu 1 --memory 256Mi --storage 256Mi";
const TOKEN = "hf_NotRealQ7vKx2mTzLp9RbWc4YhJd8sFg3u";

it("uploads a file with a token only once it is named, and masks the token in the log", async () => {
  const { user } = await network.consumer();
  user.write({ "show.sh": 'echo "found [$(cat *.txt)] with [$*]"', "token.txt": TOKEN });
  await user.shell("git init -q").output();
  assert.match(
    await user.shell(`${RUN} show.sh -- --max-steps 2`).output(),
    /found \[\] with \[--max-steps 2\]/,
  );
  assert.match(await user.shell(`${RUN} show.sh --input token.txt`).output(), /found \[\*\*\*\] with \[\]/);
});

it("refuses to start with a volume that has vanished, but not with one that the user has removed", async () => {
  const { user } = await network.consumer();
  const fields = { volumes: { notes: "/notes" } };
  const task = user.task("visit", "echo x >>/notes/a; echo visit $(wc -l </notes/a)", fields);
  const remove = ["volume", "remove", "notes", "--yes"];
  await user.run("run", task, "--wait");
  await user
    .otherMachine()
    .with({ project: user.path() })
    .run(...remove);
  const refusal = await user.start("run", task, "--wait", "--yes").said(1);
  assert.match(refusal, /notes was saved on .*--allow\s+volume-missed/s);
  assert.match(await user.run("run", task, "--wait", "--allow", "volume-missed"), /visit 1/);
  await user.run(...remove);
  assert.match(await user.run("run", task, "--wait"), /visit 1/);
});
